//! `chart: operator` with the real RabbitMQ Cluster Operator.

use serde_json::json;

use crate::diagnosis::bundle::same_findings;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, UUTILS, VIA_4_2};
use crate::harness::kills::kill_after;
use crate::harness::messages::drain;
use crate::harness::messages::{MESSAGES, with_messages};
use crate::harness::operator::assert_in_charge;
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::migrate::load::{Move, under_load};
use crate::migrate::to_builtin::{NEW, drained};
use crate::pipelines::export::add_user;

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::operator(Helm::Three, MNESIA, 1)
            .test("install, upgrade, delete, install", life)
            .long(),
        Setup::operator(Helm::Four, UUTILS, 1).test("whole life, uutils", life).long(),
        Setup::operator(Helm::Four, KHEPRI, 1)
            .test("adopts an existing RabbitmqCluster", adopted)
            .long(),
        Setup::operator(Helm::Four, MNESIA, 1)
            .test("definitions, users, volume, version", changed)
            .long(),
        Setup::operator(Helm::Four, KHEPRI, 1)
            .test("migrate from the built-in chart and back", there_and_back)
            .long(),
    ]
}

#[track_caller]
fn assert_settled(world: &World) {
    world.assert_healthy();
    assert_in_charge(world);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert_eq!(codes(world), [""; 0]);
}

/// Returns the codes of the doctor's findings about the operator and the volumes.
fn codes(world: &World) -> Vec<String> {
    let page = world.mqctl(&["doctor", NAME, "-o", "json"]).json();
    let codes = page["findings"]
        .as_array()
        .expect("findings")
        .iter()
        .filter_map(|finding| finding["code"].as_str());
    codes.filter(|code| ["OPERATOR", "RETENTION"].contains(code)).map(str::to_owned).collect()
}

fn refuses_a_misspelt_field(world: &mut World, command: &str) {
    world.set_field("/values/rabbitmqCluster", json!({"spec": {"skipPostDeployStep": true}}));
    let error = "spec.skipPostDeployStep: field not declared in schema";
    world.mqctl(&[command, NAME, "--yes"]).expect(65).assert_stderr(&[error]);
    world.set_field("/values/rabbitmqCluster", json!({}));
}

fn life(world: &mut World) {
    refuses_a_misspelt_field(world, "install");
    // The operator rewrites both numbers, which must not count as a change.
    world.set_field(
        "/values/resources",
        json!({"requests": {"cpu": 0.05}, "limits": {"memory": "0.5Gi"}}),
    );
    kill_after(world, &["install", NAME, "--yes"], "Installed the Helm release");
    let password = with_messages(world);
    let credentials = world.credentials().agree();
    assert_settled(world);
    let exposed = world
        .mqctl(&["expose", NAME, "--type", "NodePort", "--yes", "-o", "json"])
        .expect(0)
        .json();
    assert_eq!(exposed["exposed"]["reachable"], true, "{exposed:#}");
    world.mqctl(&["expose", NAME, "--remove", "--yes"]).expect(0);

    refuses_a_misspelt_field(world, "upgrade");
    world.set_field("/configuration", json!("consumer_timeout = 123456"));
    world.mqctl(&UPGRADE).expect(0).assert_stderr(&["Saved the definitions"]);
    for pod in world.namespace.pods() {
        let timeout = world
            .namespace
            .shell(&pod.0, "rabbitmqctl eval 'application:get_env(rabbit, consumer_timeout).'");
        assert_eq!(timeout.trim(), "{ok,123456}", "the upgrade did not restart {}", pod.0);
    }

    refuse_with_builtin_chart(world, "delete", "which does not match the profile");
    world.delete();
    assert_eq!(world.namespace.names("rabbitmqclusters,statefulsets,pods"), [""; 0]);
    refuse_with_builtin_chart(world, "install", "their data is in `persistence-mq-server-0`");
    world.install();
    assert_eq!(world.credentials().agree(), credentials);
    assert_settled(world);
    drain(world, &password);
    world.purge();
    assert_eq!(world.namespace.names("rabbitmqclusters,persistentvolumeclaims"), [""; 0]);
}

fn refuse_with_builtin_chart(world: &mut World, command: &str, words: &str) {
    world.set_field("/chart", json!("builtin"));
    world
        .mqctl(&[command, NAME, "--yes"])
        .expect(78)
        .assert_stderr(&[words, "nothing was changed"]);
    world.set_field("/chart", json!("operator"));
}

fn changed(world: &mut World) {
    for (fields, words) in [
        (json!({"metadata": {"namespace": "other"}}), "namespace"),
        (
            json!({"metadata": {"labels": {"rabbitmq.com/pauseReconciliation": "true"}}}),
            "pauses and resumes",
        ),
        (
            json!({"spec": {"rabbitmq": {"additionalConfig": "heartbeat = 5"}}}),
            "spec.rabbitmq.additionalConfig",
        ),
        (
            json!({"spec": {"override": {"statefulSet": {"spec": {"replicas": 0}}}}}),
            "statefulSet.spec.replicas",
        ),
    ] {
        world.set_field("/values/rabbitmqCluster", fields);
        world.mqctl(&["install", NAME, "--yes"]).expect(65).assert_stderr(&[words]);
    }
    world.set_field("/values/rabbitmqCluster", json!({"spec": {"skipPostDeploySteps": true}}));
    let queue = json!({"vhost": "/", "name": "declared", "durable": true, "auto_delete": false, "arguments": {}});
    std::fs::write(world.work().join("profiles/d.json"), json!({"queues": [queue]}).to_string())
        .expect("a file");
    world.set_field("/definitions", json!("d.json"));
    let password = with_messages(world);
    add_user(world);
    world.mqctl(&UPGRADE).expect(0).assert_stderr(&["Configured 1 user: app"]);
    world.mqctl(&["definitions", "export", NAME, "--file", "saved.json"]).expect(0);
    assert!(
        std::fs::read_to_string(world.work().join("saved.json"))
            .expect("a file")
            .contains("declared")
    );

    world.set_field("/storage/size", json!("2Gi"));
    kill_after(world, &UPGRADE, "but kept its pods");
    world.mqctl(&UPGRADE).expect(0);
    let claim = world.namespace.object("persistentvolumeclaim", &world.claim(0));
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "2Gi");
    assert_settled(world);

    let upgrade = ["upgrade", NAME, "--to", KHEPRI, VIA_4_2, "--yes"];
    kill_after(world, &upgrade, "Upgraded the Helm release");
    world.mqctl(&upgrade).expect(0).assert_stderr(&["Enabled the 4.2 feature flags"]);
    assert!(world.mqctl(&["status", NAME]).expect(0).stdout.contains("RabbitMQ 4.3.6 (Khepri)"));
    assert_settled(world);
    assert_eq!(same_findings(world)["verdict"], "healthy");
    drain(world, &password);
}

/// The operator generated the user, password and cookie, and would delete them with the cluster.
fn adopted(world: &mut World) {
    let image = format!("{}:{KHEPRI}", crate::harness::environment::image());
    let spec = json!({
        "image": image, "persistence": {"storage": "1Gi"}, "delayStartSeconds": 5,
        "resources": {"requests": {"cpu": "50m", "memory": "512Mi"}, "limits": {"memory": "512Mi"}},
        "rabbitmq": {"additionalConfig": "disk_free_limit.absolute = 50MB"},
    });
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    let cluster = json!({"apiVersion": "rabbitmq.com/v1beta1", "kind": "RabbitmqCluster", "metadata": {"name": NAME}, "spec": spec});
    world.namespace.apply(&[cluster]);
    world.namespace.until("the broker is ready", BOOT, |namespace| {
        namespace.object("statefulset", "mq-server")["status"]["readyReplicas"] == 1
    });
    let [user, password] = ["username", "password"].map(|key| {
        let template = format!("go-template={{{{.data.{key} | base64decode}}}}");
        world.namespace.kubectl(&["get", "secret", "mq-default-user", "--output", &template])
    });
    let broker =
        |world: &World| Broker::of(&world.namespace, world.pod(0), &password).with_user(&user);
    broker(world).publish(Kind::Classic, MESSAGES);

    std::fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the profile");
    let init = world.mqctl(&["init", NAME, "-n", &world.namespace.0, "--yes"]).expect(0);
    assert!(init.stdout.contains("mqctl install mq --adopt-objects"), "{}", init.summary());
    world.read_profile();

    world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&["--adopt-objects"]);
    world.mqctl(&["delete", NAME, "--yes"]).expect(78).assert_stderr(&["--adopt-objects"]);
    let adopt = ["install", NAME, "--yes", "--adopt-objects"];
    world.set_field("/storage/size", json!("500Mi"));
    world.mqctl(&adopt).expect(78).assert_stderr(&["volumes cannot shrink", "nothing was changed"]);
    world.set_field("/storage/size", json!("1Gi"));
    kill_after(world, &adopt, "Adopted 1 object");
    assert_in_charge(world);
    let upgrade = world.mqctl(&adopt).expect(0);
    println!("{}", upgrade.everything());
    upgrade.assert_stderr(&["Roll out the change", "No loss: "]);
    assert_settled(world);
    // Bypass mqctl to show that the volumes and credentials survive no matter who deletes the
    // release.
    world.helm(&["uninstall", NAME, "--wait"]).expect(0);
    world.namespace.until("the pod is gone", BOOT, |namespace| {
        namespace.names("pods,rabbitmqclusters").is_empty()
    });
    world.install();
    assert_eq!(broker(world).drain(Kind::Classic).len(), MESSAGES);
}

fn there_and_back(world: &mut World) {
    world.set_field("/chart", json!("builtin"));
    world.set_field("/configuration", json!("consumer_timeout = 123456"));
    world.set_field("/defaultQueueType", json!("classic"));
    let password = with_messages(world);
    world.mqctl(&["migrate", NAME, "--chart", "operator", "--yes"]).expect(0);
    world.mqctl(&["migrate", NAME, "--retire", "--yes"]).expect(0);
    drained(world, "mq-next-server-0", &password, MESSAGES);

    let command = ["migrate", NEW, "--chart", "builtin", "--as", "last", "--yes"];
    under_load(
        world,
        &password,
        &Move {
            command: &command,
            old_pod: "mq-next-server-0",
            new_pod: "last-0",
            kind: Kind::Classic,
        },
    );
    let timeout = world
        .namespace
        .shell("last-0", "rabbitmqctl eval 'application:get_env(rabbit, consumer_timeout).'");
    assert_eq!(timeout.trim(), "{ok,123456}", "the setting should survive both migrations");
    world.mqctl(&["migrate", NEW, "--retire", "--yes"]).expect(0);
    assert_eq!(world.namespace.names("rabbitmqclusters"), [""; 0]);
    assert!(
        !world.namespace.object("persistentvolumeclaim", "persistence-mq-next-server-0").is_null()
    );
}
