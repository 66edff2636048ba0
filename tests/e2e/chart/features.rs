//! The built-in chart with real MQTT and stream clients, and with plain Helm.

use std::process::Command;
use std::time::Duration;

use lapin::options::QueueDeclareOptions;
use lapin::types::FieldTable;
use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::runner::Test;
use crate::harness::running::Running;
use crate::harness::world::{NAME, World};
use crate::program::REPOSITORY;

const LIMIT: Duration = Duration::from_secs(120);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("MQTT and streams from outside, leaders move", protocols).long(),
        Test::new("Helm alone, with sidecars", helm_alone).long(),
        Test::new("volumes keep their default queue type", queue_type).long(),
    ]
}

fn protocols() {
    let mut world = World::new("protocols", Helm::Four, KHEPRI, 3);
    world.set_field("/plugins", json!(["rabbitmq_stream"]));
    world.set_field(
        "/values/service",
        json!({"type": "LoadBalancer", "spec": {"loadBalancerSourceRanges": ["0.0.0.0/0"]}}),
    );
    world.set_field(
        "/values/stream",
        json!({"brokers": [{}, {}, {}], "sourceRanges": ["0.0.0.0/0"]}),
    );
    world.install();
    let credentials = world.credentials();
    assert_eq!(declare_untyped(&world, credentials.password()), "classic");

    let addresses =
        ["mq", "mq-stream-0", "mq-stream-1", "mq-stream-2"].map(|name| load_balancer(&world, name));
    create_certificate(&world, &addresses);
    world.set_field("/plugins", json!(["rabbitmq_web_mqtt", "rabbitmq_stream"]));
    world.set_field("/tls", json!({"secret": "certificate"}));
    world.set_field(
        "/values/stream/brokers",
        addresses[1..].iter().map(|host| json!({"host": host})).collect(),
    );
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert_eq!(declare_untyped(&world, credentials.password()), "classic");
    let mut clients = client("protocols");
    clients
        .arg(world.work().join("tls.crt"))
        .args(&addresses)
        .env("PASSWORD", credentials.password());
    assert_eq!(World::run(&mut clients).expect(0).stdout, "1883\n8883\n15675\n15676\n5552\n5551\n");

    // The pod of a running or failed `helm test` must not count as a broker.
    shell(&world, "helm get hooks mq -n $NS | kubectl create -n $NS -f -");
    world.namespace.until("the test pod passes", LIMIT, |ns| {
        ns.object("pod", "mq-test")["status"]["phase"] == "Succeeded"
    });
    world.assert_healthy();
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert_leaders_move(&world, credentials.password());
}

fn assert_leaders_move(world: &World, password: &str) {
    Broker::of(&world.namespace, "mq-0", password).fill(
        "led",
        Kind::Quorum,
        5,
        Some("client-local"),
    );
    let leaders =
        || world.namespace.shell("mq-1", "rabbitmqctl -q list_queues type leader | grep quorum");
    assert!(leaders().contains("@mq-0"), "{}", leaders());
    world.namespace.shell("mq-0", "sh /mqctl/scripts/pre-stop.sh 60");
    assert!(!leaders().contains("@mq-0"), "{}", leaders());
    assert_eq!(Broker::of(&world.namespace, "mq-1", password).empty("led").len(), 5);
}

fn load_balancer(world: &World, service: &str) -> String {
    let path = "--output=jsonpath={.status.loadBalancer.ingress[0].ip}";
    let address = || world.namespace.kubectl(&["get", "service", service, path]);
    world.namespace.until("the load balancer has an address", LIMIT, |_| !address().is_empty());
    address()
}

fn create_certificate(world: &World, addresses: &[String]) {
    let names =
        format!("DNS:mq.$NS.svc,DNS:mq.$NS.svc.cluster.local,IP:{}", addresses.join(",IP:"));
    let request = "openssl req -x509 -days 365 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=mq";
    shell(world, &format!("{request} -addext subjectAltName={names}"));
    shell(world, "kubectl -n $NS create secret tls certificate --cert tls.crt --key tls.key");
}

fn helm_alone() {
    let world = World::new("helm alone", Helm::Three, KHEPRI, 1);
    world.mqctl(&["export", "chart", "chart"]).expect(0);
    shell(&world, "kubectl label ns $NS pod-security.kubernetes.io/enforce=restricted");
    store_password(&world, "correct-horse");
    world.namespace.kubectl(&["create", "configmap", "variables", "--from-literal=SECOND=envFrom"]);
    std::fs::write(world.work().join("values.json"), extended_values(&world).to_string())
        .expect("a file");
    world.helm(&["lint", "chart", "--strict", "--values", "values.json"]).expect(0);
    world.helm(&["install", NAME, "chart", "--values", "values.json", "--wait"]).expect(0);
    let seen = world.namespace.shell("mq-0", "echo $FIRST $SECOND $(ls /shared)");
    assert_eq!(seen.trim(), "env envFrom init sidecar");
    assert_eq!(world.namespace.list("ingresses,networkpolicies").len(), 2);
    assert_eq!(declare_untyped(&world, "correct-horse"), "quorum");

    world.helm(&["test", NAME]).expect(0);
    store_password(&world, "wrong-horse");
    world.helm(&["test", NAME]).expect(1);
    let log = world.namespace.kubectl(&["logs", "mq-test"]);
    assert!(log.contains("login_refused") && !log.contains("horse"), "{log}");

    // A broker that's recovering or waiting for peers is in this state too: the VM is running, but
    // RabbitMQ isn't.
    world.namespace.shell("mq-0", "rabbitmqctl stop_app");
    let probe = &world.namespace.object("pod", "mq-0")["spec"]["containers"][0]["livenessProbe"];
    world.namespace.shell("mq-0", probe["exec"]["command"][2].as_str().expect("a script"));
}

fn store_password(world: &World, password: &str) {
    let data = json!({"username": "user", "password": password, "erlang-cookie": "CookieOfTheTest0123456789"});
    world
        .namespace
        .apply(&[json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, "stringData": data})]);
}

fn extended_values(world: &World) -> Value {
    let mounts = json!([{"name": "shared", "mountPath": "/shared"}]);
    let sidecar = "touch /shared/sidecar; trap exit TERM; sleep infinity & wait";
    json!({
        "replicas": 1, "image": world.profile["image"], "credentials": {"existingSecret": "login"},
        "storage": world.profile["storage"], "erlangArguments": world.profile["values"]["erlangArguments"],
        "extraVolumes": [{"name": "shared", "emptyDir": {}}], "extraVolumeMounts": mounts,
        "extraEnv": [{"name": "FIRST", "value": "env"}], "extraEnvFrom": [{"configMapRef": {"name": "variables"}}],
        "initContainers": [{"name": "init", "command": ["touch", "/shared/init"], "volumeMounts": mounts}],
        "sidecars": [{"name": "sidecar", "command": ["sh", "-c", sidecar], "volumeMounts": mounts}],
        "ingress": {"enabled": true, "host": "mq.example.com", "tlsSecret": "web"},
        "networkPolicy": {"clients": [{"podSelector": {}}]},
        "livenessProbe": {"enabled": true}, "defaultQueueType": "quorum",
    })
}

/// Uses RabbitMQ 4.0.5, because it applies a new default to existing virtual hosts.
fn queue_type() {
    let mut world = World::new("queue type", Helm::Four, MNESIA, 1);
    world.set_field("/defaultQueueType", json!("quorum"));
    world.install();
    let credentials = world.credentials();
    assert_eq!(declare_untyped(&world, credentials.password()), "quorum");

    world.set_field("/defaultQueueType", json!("classic"));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(64);

    world.profile.as_object_mut().expect("a profile").remove("defaultQueueType");
    world.set_field("/values/defaultQueueType", json!(""));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    world.delete();
    world.install();
    assert_eq!(declare_untyped(&world, credentials.password()), "quorum");

    world.mqctl(&["export", "chart", "chart"]).expect(0);
    world
        .helm(&["upgrade", NAME, "chart", "--reuse-values", "--set", "initialQueueType=", "--wait"])
        .expect(0);
    assert_eq!(declare_untyped(&world, credentials.password()), "quorum");
}

/// Declares a durable queue without a type, and returns the type it gets.
fn declare_untyped(world: &World, password: &str) -> String {
    Broker::of(&world.namespace, "mq-0", password).session(async |channel| {
        channel
            .queue_declare("untyped".into(), QueueDeclareOptions::durable(), FieldTable::default())
            .await
    });
    world
        .namespace
        .shell("mq-0", "rabbitmqctl -q list_queues type --no-table-headers")
        .trim()
        .to_owned()
}

/// Prepares a program from `tests/clients`. It inherits the user's environment, which configures
/// the package managers.
pub(crate) fn client(name: &str) -> Command {
    let mut command = Command::new(format!("{REPOSITORY}/tests/clients/run"));
    command.arg(name);
    command
}

/// Runs a script in the working directory, with the namespace in `$NS`.
pub(super) fn shell(world: &World, script: &str) -> String {
    let mut command = world.admin_command("bash");
    command.args(["-o", "pipefail", "-c", script]).env("NS", &world.namespace.0);
    Running::start(&mut command).wait(LIMIT).expect(0).stdout
}
