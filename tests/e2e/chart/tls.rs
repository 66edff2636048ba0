//! TLS with the built-in chart, tested with clients that verify the certificate.

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI, OLD};
use crate::harness::outage::BOOT;
use crate::harness::outage::assert_back;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::program::REPOSITORY;

const PROTOCOLS: [&str; 7] =
    ["amqp", "management", "mqtt", "web_mqtt", "stomp", "web_stomp", "stream"];
const PLUGINS: [&str; 3] = ["rabbitmq_web_mqtt", "rabbitmq_web_stomp", "rabbitmq_stream"];
const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const LOGIN: &str = "Logged in as user over TLS";

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::operator(Helm::Four, KHEPRI, 1)
            .test("TLS only, generated and renewed, operator", generated)
            .long(),
        Setup::builtin(Helm::Four, OLD, 1)
            .test("TLS with Secrets as from cert-manager", own_secret)
            .long(),
        Setup::builtin(Helm::Three, KHEPRI, 2)
            .test("TLS between brokers is turned off and on", switched)
            .long(),
    ]
}

fn generated(world: &mut World) {
    world.set_field("/plugins", json!(PLUGINS));
    world.set_field(
        "/tls",
        json!({"generate": true, "plainListeners": false, "names": ["192.0.2.1", "fd00::1"]}),
    );
    world.install().assert_stderr(&[LOGIN]);
    trust_generated_authority(world);
    assert_clients_work(world, &PROTOCOLS);
    assert_only_tls(world);
    assert!(world.mqctl(&UPGRADE).expect(0).stdout.contains("nothing to change"));
    assert!(
        world
            .mqctl(&["expose", NAME, "--source-range", "0.0.0.0/0", "--yes"])
            .expect(0)
            .stdout
            .contains("amqps://")
    );
    assert_eq!(findings(world), [""; 0]);

    let (before, pods) = (certificates(world), world.namespace.pods());
    world
        .mqctl(&["credentials", "rotate", NAME, "--certificate", "--yes"])
        .expect(0)
        .assert_stderr(&[LOGIN]);
    assert_ne!(certificates(world)["certificate"], before["certificate"]);
    assert!(serves_the_secret(world));
    assert_eq!(world.namespace.pods(), pods);

    world.purge();
    world.install();
    assert_eq!(certificates(world)["authority"], before["authority"]);
    assert_clients_work(world, &["amqp"]);

    // With both Secrets gone, as in a new namespace, the CA comes from the file next to the
    // profile.
    world.namespace.kubectl(&["delete", "secret", "mq-mqctl-ca", "mq-mqctl-tls"]);
    world.install().assert_stderr(&[LOGIN]);
    assert_eq!(certificates(world)["authority"], before["authority"]);
    assert_clients_work(world, &["amqp"]);
}

fn own_secret(world: &mut World) {
    let authority = "-1 900 basicConstraints=critical,CA:true keyUsage=keyCertSign";
    shell(
        world,
        &format!(
            "kubectl create namespace $0; $1 root root {authority}; $1 middle root {authority}"
        ),
    );
    write_secret(world, "-80 10 subjectAltName=DNS:other", "own.crt", "");
    world.set_field("/plugins", json!(PLUGINS));
    world.set_field("/tls", json!({"secret": "own"}));
    world.install().assert_stderr(&[LOGIN]);
    let found = findings(world).join("\n");
    assert!(
        ["expires soon", "does not match", "has no chain"].iter().all(|text| found.contains(text)),
        "{found}"
    );

    let (valid, pods) =
        ("-1 90 subjectAltName=DNS:localhost,DNS:mq.$0.svc", world.namespace.pods());
    write_secret(world, valid, "own.crt middle.crt", "");
    world.namespace.until("the broker has the new certificate", BOOT, |_| serves_the_secret(world));
    assert_clients_work(world, &PROTOCOLS);
    assert_eq!(findings(world), [""; 0]);
    assert_eq!(world.namespace.pods(), pods);

    world
        .set_field("/tls", json!({"secret": "own", "betweenNodes": true, "plainListeners": false}));
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&["`ca.crt`"]);
    write_secret(world, valid, "own.crt middle.crt", "--from-file ca.crt=root.crt");
    world.mqctl(&UPGRADE).expect(0).assert_stderr(&[LOGIN]);
    assert_only_tls(world);
    let replication =
        world.namespace.shell(world.pod(0), "rabbitmqctl eval 'application:get_all_env(osiris).'");
    assert!(
        replication.contains("{replication_transport,ssl}") && replication.contains("match_fun"),
        "{replication}"
    );
}

fn switched(world: &mut World) {
    world.set_field("/tls", json!({"generate": true, "betweenNodes": true}));
    let password = crate::harness::messages::with_messages(world);
    trust_generated_authority(world);
    assert_clients_work(world, &["amqp"]);
    for is_on in [false, true] {
        world.set_field("/tls/betweenNodes", json!(is_on));
        world.mqctl(&UPGRADE).expect(0).assert_stderr(&["restarts all of them together", LOGIN]);
        assert_eq!(encrypted_peers(world), if is_on { "1" } else { "0" });
    }
    assert_eq!(findings(world), [""; 0]);

    // This comes after `doctor`, which would report the failed handshake.
    let without_certificate =
        "timeout 60 openssl s_client -tls1_2 -connect localhost:25672 </dev/null 2>&1 || true";
    let refused = world.namespace.shell(world.pod(0), without_certificate);
    assert!(refused.contains("alert handshake failure"), "{refused}");

    world.namespace.shell(world.pod(1), "sh /mqctl/scripts/pre-stop.sh 60");
    world.namespace.until("the hook has reached the broker", BOOT, |namespace| {
        namespace.kubectl(&["logs", world.pod(1), "--container", "rabbitmq"]).contains("pre-stop: ")
    });
    assert_back(world, &password);
}

/// Runs a script with the namespace as `$0`, and `tests/tls/issue` as `$1`.
fn shell(world: &World, script: &str) -> String {
    let issue = format!("{REPOSITORY}/tests/tls/issue");
    World::run(world.admin_command("sh").args(["-ec", script, &world.namespace.0, &issue]))
        .expect(0)
        .stdout
}

fn write_secret(world: &World, certificate: &str, chain: &str, more_files: &str) {
    let create = "create secret generic own --type kubernetes.io/tls --from-file tls.crt --from-file tls.key=own.key";
    shell(world, &format!("$1 own middle {certificate}; cat {chain} >tls.crt"));
    shell(
        world,
        &format!(
            "kubectl {create} {more_files} --dry-run=client -o json | kubectl -n $0 apply -f -"
        ),
    );
}

fn trust_generated_authority(world: &World) {
    shell(
        world,
        r"kubectl -n $0 get secret mq-mqctl-tls -o 'jsonpath={.data.ca\.crt}' | base64 -d >root.crt",
    );
}

fn certificates(world: &World) -> Value {
    world.mqctl(&["credentials", "show", NAME, "-o", "json"]).expect(0).json()["tls"].take()
}

/// Returns what `doctor` says about the certificate. It must not report an error.
fn findings(world: &World) -> Vec<String> {
    let page = world.mqctl(&["doctor", NAME, "-o", "json"]).expect(0).json();
    let all = page["findings"].as_array().expect("findings").iter();
    all.filter(|finding| finding["code"] == "CERTIFICATE")
        .map(|finding| finding["message"].to_string())
        .collect()
}

/// Returns whether every TLS port serves the certificate that's currently in the Secret.
fn serves_the_secret(world: &World) -> bool {
    let script = "for port in 5671 15671 8883 61614 5551 15676 15673; do
        openssl s_client -connect localhost:$port </dev/null 2>/dev/null | openssl x509 -outform der | sha256sum; done | uniq";
    let shown = world.namespace.shell(world.pod(0), script);
    certificates(world)["certificate"]["fingerprint"]
        == format!("sha256:{}", shown.trim_end_matches([' ', '-', '\n']))
}

fn encrypted_peers(world: &World) -> String {
    let code = "length([N || N <- nodes(), {ok, {net_address, _, _, tls, _}} <- [net_kernel:node_info(N, address)]]).";
    world.namespace.shell(world.pod(0), &format!("rabbitmqctl eval '{code}'")).trim().to_owned()
}

fn assert_only_tls(world: &World) {
    let sockets = world.namespace.shell(world.pod(0), "cat /proc/net/tcp* | grep ' 0A '");
    let service = world.namespace.object("service", NAME)["spec"]["ports"].to_string();
    for port in [5671, 5672, 15672, 1883, 61613, 5552, 15675, 15674] {
        assert_eq!(sockets.contains(&format!(":{port:04X} ")), port == 5671, "{port}: {sockets}");
        assert_eq!(
            service.contains(&format!("\"port\":{port}")),
            port == 5671,
            "{port}: {service}"
        );
    }
}

fn assert_clients_work(world: &World, protocols: &[&str]) {
    let dir = format!("{REPOSITORY}/tests/tls");
    if !world.work().join("libraries").exists() {
        // pip needs the user's own configuration.
        let mut pip = world.command("python3");
        pip.env("HOME", std::env::var("HOME").expect("HOME")).args([
            "-m",
            "pip",
            "install",
            "--no-compile",
        ]);
        World::run(pip.args([
            "--target",
            "libraries",
            "--requirement",
            &format!("{dir}/requirements.txt"),
        ]))
        .expect(0);
    }
    let script = format!("{dir}/clients.py");
    let python = [
        "connect",
        NAME,
        "--",
        "env",
        "PYTHONPATH=libraries",
        "timeout",
        "180",
        "python3",
        &script,
    ];
    let ran = world.mqctl(&[&python, protocols].concat()).expect(0);
    assert_eq!(ran.stdout.lines().collect::<Vec<_>>(), protocols);
}
