//! `mqctl recover --evidence-only` after real outages names the broker that stopped last, or
//! reports that it is unknown.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, MNESIA, OLD};
use crate::harness::messages::drain;
use crate::harness::messages::with_messages;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const RECOVER: [&str; 6] = ["recover", NAME, "--evidence-only", "--yes", "-o", "json"];
const BOOT: Duration = Duration::from_secs(180);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, MNESIA, 3)
            .test("evidence: stopped by delete, one volume lost", |world| stopped_by_delete(world))
            .long(),
        Setup::builtin(Helm::Three, OLD, 3)
            .test("evidence: a client forges log lines, 3.10", |world| forged_log_lines(world))
            .long(),
    ]
}

/// Returns the evidence, and checks that no helper pod and no secret is left behind.
#[track_caller]
fn evidence(world: &World) -> Value {
    let secrets = world.credentials();
    let before = world.namespace.pods();
    let ran = world.mqctl(&RECOVER).expect(0);
    assert_eq!(world.namespace.pods(), before, "it starts and stops nothing: {}", ran.summary());
    let kept = world.namespace.object("configmap", "mq-mqctl-evidence");
    for text in [ran.everything(), kept.to_string()] {
        assert!(!text.contains(secrets.password()), "the password was shown or kept");
    }
    ran.json()
}

/// Checks that the cluster is healthy and has all messages.
#[track_caller]
fn assert_nothing_lost(world: &World, password: &str) {
    world.assert_healthy();
    drain(world, password);
}

/// Logs in as a user that does not exist, so that the broker writes its name into the log. The
/// message stands once within a line, once on a line of its own, and once after a carriage return.
fn forge(world: &World, pod: &str, message: &str) {
    for user in [message.to_owned(), format!("\n{message}\n"), format!("\r\n{message}\r\n")] {
        let encoded: Vec<String> = user.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let stranger = Broker::of(&world.namespace, pod, "wrong").with_user(&encoded.concat());
        assert!(stranger.try_session(async |_| Ok(())).is_err(), "the login is refused");
    }

    world.namespace.until("the log has the forged lines", BOOT, |namespace| {
        let log = namespace.kubectl(&["logs", pod, "--container", "rabbitmq"]);
        let forged: Vec<&str> = log.lines().filter(|line| line.contains(message)).collect();
        assert!(
            forged.iter().all(|line| line.contains("[error] <")),
            "RabbitMQ stamps each line: {forged:#?}"
        );
        forged.len() >= 3
    });
}

/// A client without an account claims in the log of the oldest broker that it has outlived the
/// others.
fn forged_log_lines(world: &World) {
    world.install();
    forge(world, "mq-0", "Forcing node to start...");
    let refusal = "operation basic.consume caused a connection exception not_implemented: \
        a queue does not support global qos";
    forge(world, "mq-0", refusal);
    let findings = world.mqctl(&["doctor", NAME, "-o", "json"]).json()["findings"].to_string();

    for peer in ["mq-1", "mq-2"] {
        forge(world, "mq-0", &format!("rabbit on node 'rabbit@{peer}' down"));
    }
    // The containers go on, so that their logs are kept.
    for pod in world.pods() {
        world.namespace.shell(pod, "rabbitmqctl -q stop_app");
    }

    let found = world.mqctl(&RECOVER).expect(0).json();
    let verdict = (&found["evidence"]["winner"], &found["evidence"]["confidence"]);
    let has_forged_finding =
        findings.contains("FORCEBOOT-ON") || findings.contains("global prefetch");
    assert_eq!(
        (verdict, has_forged_finding),
        ((&json!("mq-2"), &json!("certain")), false),
        "{findings}\n{found:#}"
    );
}

/// `delete` stops the highest ordinal first and leaves no pod, so mqctl reads the volumes through
/// helper pods.
fn stopped_by_delete(world: &World) {
    let password = with_messages(world);
    world.delete();
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!(
        (&verdict["winner"], &verdict["confidence"]),
        (&json!("mq-0"), &json!("certain")),
        "{found:#}"
    );
    assert_eq!(found["helperPods"].as_array().map(Vec::len), Some(3), "{found:#}");
    assert_eq!(verdict["togetherIsSafe"], true, "{found:#}");
    world.install();
    assert_nothing_lost(world, &password);

    // The next stop takes the place of the one that is kept, where somebody agrees; then the
    // winner's volume is lost.
    world.delete();
    let page = world.mqctl(&["recover", NAME, "--evidence-only"]).expect(3).stdout;
    assert!(page.contains("pass --yes"), "{page}");
    world.mqctl(&RECOVER).expect(0);
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-0"]);
    let found = evidence(world);
    let verdict = &found["evidence"];
    assert_eq!(found["nodes"][0]["reading"]["store"], "blank", "{found:#}");
    assert_eq!(
        (&verdict["winner"], &verdict["confidence"]),
        (&json!("mq-1"), &json!("likely")),
        "{found:#}"
    );
}
