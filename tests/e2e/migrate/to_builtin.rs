//! Moves a release and all of its messages from an old chart to the built-in one, including after a
//! kill at each step.

use std::time::Duration;

use futures_lite::StreamExt as _;
use lapin::options::{BasicConsumeOptions, BasicGetOptions, BasicRejectOptions};
use lapin::types::FieldTable;
use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind, messages, queue};
use crate::harness::environment::{Helm, MNESIA};
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::running::becomes;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::migrate::load::{
    Move, SETTING, accepts_tls, assert_configured, create_certificate, under_load,
};

pub(crate) const NEW: &str = "mq-next";
/// The number of messages in each of two queues.
const HALF: usize = 500;
const MOVE: [&str; 8] = ["migrate", NAME, "--chart", "builtin", "--as", NEW, "--yes", "-v"];
/// Resumes the migration. mqctl already knows the chart.
const GO_ON: [&str; 4] = ["migrate", NAME, "--yes", "-v"];
pub(crate) const RETIRE: [&str; 5] = ["migrate", NAME, "--retire", "--yes", "-v"];
/// A broker removes closed connections immediately, but queue leaders keep counting them for a few
/// seconds.
const FORGOTTEN: Duration = Duration::from_secs(30);

const STEP: Duration = Duration::from_secs(300);

/// The output at the end of each step. Bookkeeping steps are only reported with `-v`.
const STEPS: [&str; 11] = [
    "Wrote profiles/.gitignore",
    "Created profiles/mq-next.yaml",
    "Created Secret mq-next-mqctl-credentials",
    "Wrote mq-next.secrets.yaml",
    "Installed the Helm release",
    "1 broker is ready",
    "Marked mq",
    "Imported and verified the definitions",
    "Created 2 shovels",
    "mq has no messages left",
    "Deleted the shovels",
];
const RETIRE_STEPS: [&str; 4] = [
    "Marked mq as retired",
    "Announced the shutdown",
    "Stopped mq-0",
    "Uninstalled the Helm release",
];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("bitnami to the built-in chart", moved).long(),
        Setup::builtin(Helm::Four, MNESIA, 1).test("a stream stays behind", stream).long(),
        Setup::builtin(Helm::Four, MNESIA, 1).test("requeues and links", requeues_and_links).long(),
        Test::new("mirrored queues of stable become quorum queues, killed after each step", killed)
            .long(),
    ]
}

/// Only the old volume has the stream's messages.
fn stream(world: &mut World) {
    let password = install_and_fill(world, 100);
    Broker::of(&world.namespace, "mq-0", &password).fill_stream("events", 100);

    let migrated = world.mqctl(&MOVE).expect(3);
    let output =
        migrated.assert_stderr(&["still has 100 messages in the stream `events`"]).everything();
    assert!(!output.contains("All messages") && !output.contains("no messages left"), "{output}");

    world.mqctl(&["migrate", NAME, "--retire", "--yes"]).expect(64);
    let retired = world.mqctl(&["migrate", NAME, "--retire", "--confirm", NAME]).expect(0).stdout;
    assert!(
        retired.contains("still hold its streams") && !retired.contains("--purge"),
        "{retired}"
    );
    assert_eq!(world.namespace.object("pvc", &world.claim(0))["status"]["phase"], "Bound");
}

/// One queue has a policy, and the other has none.
fn requeues_and_links(world: &mut World) {
    world.set_field("/plugins", json!(["rabbitmq_shovel"]));
    world.install();
    let password = world.credentials().password().to_owned();
    let old = Broker::of(&world.namespace, "mq-0", &password);
    for queue in ["jobs", "capped"] {
        old.fill(queue, Kind::Classic, 1, None);
    }
    let shovel = json!({"src-uri": "amqp://", "src-queue": "in", "dest-uri": "amqp://", "dest-queue": "out"});
    let set_up = format!(
        r#"rabbitmqctl set_policy cap ^capped '{{"max-length": 7}}' && rabbitmqctl set_parameter shovel relay '{shovel}'"#
    );
    world.namespace.shell("mq-0", &set_up);

    world.mqctl(&[&MOVE[..], &["--queues", "quorum"]].concat()).expect(0);
    let pod = "mq-next-0";
    assert!(!world.namespace.shell(pod, "rabbitmqctl list_parameters").contains("relay"));

    let new = Broker::of(&world.namespace, pod, &password);
    for queue in ["jobs", "capped"] {
        new.session(async |channel| {
            for _ in 0..30 {
                let message = channel.basic_get(queue.into(), BasicGetOptions::default()).await?;
                let tag = message.expect("the requeued message").delivery.delivery_tag;
                channel.basic_reject(tag, BasicRejectOptions { requeue: true }).await?;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        });
        assert_eq!(new.empty(queue).len(), 1);
    }
    let policies =
        world.namespace.shell(pod, "rabbitmqctl list_queues name type effective_policy_definition");
    let capped = policies.lines().find(|line| line.starts_with("capped\tquorum"));
    assert!(capped.is_some_and(|line| line.contains("max-length")), "{policies}");

    world.mqctl(&RETIRE).expect(0);
    assert!(world.namespace.shell(pod, "rabbitmqctl list_parameters").contains("relay"));
}

/// Installs the release, publishes messages to both kinds of queues, and returns the password.
pub(crate) fn install_and_fill(world: &World, count: usize) -> String {
    world.install();
    let password = world.credentials().agree().password().to_owned();
    let broker = Broker::of(&world.namespace, world.pod(0), &password);
    for kind in Kind::BOTH {
        broker.publish(kind, count);
    }
    world.namespace.shell(
        world.pod(0),
        "rabbitmqctl add_user shop shop-password && rabbitmqctl set_permissions shop '.*' '.*' '.*'",
    );
    password
}

/// Checks that the new cluster has all messages in order.
#[track_caller]
pub(crate) fn drained(world: &World, pod: &str, password: &str, count: usize) {
    let broker = Broker::of(&world.namespace, pod, password);
    for kind in Kind::BOTH {
        let taken = broker.drain_many(kind);
        assert_eq!(taken.len(), count, "{kind:?}");
        assert_eq!(taken, messages(kind, count), "{kind:?}");
    }
}

/// Checks that every queue in the old cluster is empty.
#[track_caller]
pub(crate) fn assert_empty(world: &World) {
    let listed = world.namespace.shell(world.pod(0), "rabbitmqctl -q list_queues name messages");
    for kind in Kind::BOTH {
        assert!(listed.lines().any(|line| line == format!("{}\t0", queue(kind))), "{listed}");
    }
}

pub(crate) fn shovels(world: &World, pod: &str) -> String {
    world
        .namespace
        .shell(pod, "rabbitmqctl -q list_parameters")
        .lines()
        .filter(|l| l.contains("shovel"))
        .collect()
}

/// Checks that neither cluster has shovels or their user.
#[track_caller]
pub(crate) fn assert_nothing_of_a_move(world: &World, pod: &str) {
    assert_eq!(shovels(world, pod), "");
    for pod in ["mq-0", pod] {
        let users = world.namespace.shell(pod, "rabbitmqctl -q list_users");
        assert!(!users.contains("mqctl-migrate"), "{pod}: {users}");
    }
}

#[track_caller]
pub(crate) fn assert_healthy(world: &World) {
    let status = world.mqctl(&["status", NEW, "-o", "json"]).expect(0).json();
    assert_eq!(
        (&status["verdict"], &status["credentialsAgree"]),
        (&json!("healthy"), &json!(true)),
        "{status:#}"
    );
}

fn add_settings(world: &mut World) {
    create_certificate(world, NEW);
    world.set_field("/values/auth", json!({"tls": {"enabled": true, "existingSecret": "mq-tls"}}));
    world.set_field("/values/extraConfiguration", json!(SETTING));
}

fn assert_settings(world: &World) {
    assert_configured(world, "mq-next-0");
    assert!(accepts_tls(world, NEW, "-cert tls.crt -key tls.key"));
    assert!(!accepts_tls(world, NEW, ""), "clients still need a certificate");
}

fn moved() {
    let mut world = Setup::family(Family::Bitnami, Helm::Four, 1).world("migrate");
    add_settings(&mut world);
    let password = install_and_fill(&world, HALF);
    let plan =
        world.mqctl(&["migrate", NAME, "--chart", "builtin", "--as", NEW, "--dry-run"]).expect(0);
    for words in ["1,000 messages", "2 shovels"] {
        assert!(plan.stdout.contains(words), "`{words}`: {}", plan.summary());
    }
    let ran = world.mqctl(&[&MOVE[..], &["-o", "json"]].concat()).expect(0);
    assert!(!ran.everything().contains(&password), "the password is shown");
    let report = ran.json();
    let side = |queues: u64, messages: u64| json!({"queues": queues, "messages": messages});
    let expected = json!({
        "before": {"old": side(2, 1000), "new": side(0, 0)}, "after": {"old": side(2, 0), "new": side(2, 1000)},
        "missing": [], "warnings": [],
    });
    assert_eq!(report["moved"], expected, "{report:#}");
    assert_nothing_of_a_move(&world, "mq-next-0");
    assert_empty(&world);
    assert_healthy(&world);
    let users = world.namespace.shell("mq-next-0", "rabbitmqctl -q list_users");
    assert!(users.contains("shop"), "{users}");
    let image =
        world.namespace.object("pod", "mq-next-0").pointer("/spec/containers/0/image").cloned();
    assert!(
        image.as_ref().and_then(Value::as_str).is_some_and(|image| image.ends_with(MNESIA)),
        "{image:?}"
    );
    assert_settings(&world);
    under_load(
        &world,
        &password,
        &Move { command: &MOVE, old_pod: "mq-0", new_pod: "mq-next-0", kind: Kind::Classic },
    );
    held_by_a_client(&world, &password);
    drained(&world, "mq-next-0", &password, HALF);
    retired(&world);
    assert_healthy(&world);
}

/// Checks that the shovel user is read-only, and that its password isn't one of the release's
/// secrets.
#[track_caller]
fn assert_harmless(world: &World, password: &str) {
    let shovels = shovels(world, "mq-next-0");
    assert!(
        shovels.contains("mqctl-migrate-e2e.followed") && shovels.contains("amqp://mqctl-migrate:"),
        "{shovels}"
    );
    let encoded = password.bytes().map(|byte| format!("%{byte:02X}")).collect::<Vec<_>>().concat();
    assert!(
        ![password, &encoded].iter().any(|secret| shovels.contains(*secret)),
        "the password is in the parameters"
    );
    let may = world.namespace.shell(
        world.pod(0),
        "rabbitmqctl -q list_user_permissions mqctl-migrate --no-table-headers",
    );
    assert_eq!(may.split_whitespace().collect::<Vec<_>>(), ["/", ".*"], "{may}");
    let users = world.namespace.shell("mq-next-0", "rabbitmqctl -q list_users");
    assert!(!users.contains("mqctl-migrate"), "the shovel user was migrated: {users}");
}

/// While the old cluster has clients, a queue only moves once it has a consumer in the new one.
fn follows_its_consumer(world: &World, old: &Broker, password: &str) {
    old.fill("e2e.followed", Kind::Quorum, 1, None);
    world.mqctl(&MOVE).expect(75);
    assert_eq!(shovels(world, "mq-next-0"), "");

    Broker::of(&world.namespace, "mq-next-0", password).session(async |channel| {
        let options = BasicConsumeOptions::default();
        let mut consumer = channel
            .basic_consume("e2e.followed".into(), "".into(), options, FieldTable::default())
            .await?;
        world.mqctl(&GO_ON).expect(75).assert_stderr(&["keep forwarding 1 queue"]);
        consumer.next().await.expect("the message follows").map(drop)
    });
    assert_harmless(world, password);

    let ended = world.mqctl(&["abandon", NAME, "--yes"]).expect(0);
    assert!(ended.stdout.contains("mq-next has 1,001 messages"), "{}", ended.summary());
    assert_nothing_of_a_move(world, "mq-next-0");
}

/// The migration can't finish while a client is connected to the old cluster.
fn held_by_a_client(world: &World, password: &str) {
    let broker = Broker::of(&world.namespace, world.pod(0), password);
    broker.held_while(|| {
        follows_its_consumer(world, &broker, password);
        world.mqctl(&MOVE).expect(75).assert_stderr(&[
            "1 client is still connected",
            "127.0.0.1",
            "mq-next",
            "mqctl explain MIGRATION",
        ]);
        world
            .mqctl(&RETIRE)
            .expect(78)
            .assert_stderr(&["1 client is still connected", "nothing was changed"]);
    });
    broker.fill("e2e.late", Kind::Quorum, 7, None);
    world.mqctl(&["delete", NAME, "--yes"]).expect(78).assert_stderr(&["still has 7 messages"]);
    drop(broker);
    world.namespace.until("the client is forgotten", FORGOTTEN, |namespace| {
        namespace
            .shell(
                world.pod(0),
                "rabbitmqctl -q list_connections client_properties --no-table-headers",
            )
            .lines()
            .all(|l| l.contains("mqctl-migrate"))
    });
    world
        .mqctl(&["delete", NAME, "--purge", "--confirm", NAME])
        .expect(78)
        .assert_stderr(&["mqctl migrate mq --retire"]);

    // The shovels have to reach the old broker even if its Service no longer does.
    let selector = format!("app.kubernetes.io/instance={NEW}");
    world.namespace.kubectl(&["set", "selector", "service", NAME, &selector]);
    let again = world.mqctl(&GO_ON).expect(0);
    assert!(again.stderr.contains("Created 5 shovels"), "{}", again.summary());
    assert_nothing_of_a_move(world, "mq-next-0");
    assert_eq!(Broker::of(&world.namespace, "mq-next-0", password).empty("e2e.late").len(), 7);
    let done = world.mqctl(&MOVE).expect(0);
    assert!(done.stdout.contains("nothing to move"), "{}", done.summary());
}

/// Checks that the old release is deleted, and that its volumes and its address remain.
#[track_caller]
pub(crate) fn retired(world: &World) {
    world.mqctl(&RETIRE).expect(0);
    let service = world.namespace.object("service", NAME);
    assert_eq!(service["spec"]["selector"]["app.kubernetes.io/instance"], NEW, "{service:#}");
    assert!(world.namespace.object("statefulset", world.stateful_set()).is_null());
    assert!(!world.namespace.object("persistentvolumeclaim", "data-mq-0").is_null());
    assert!(!world.namespace.object("secret", "mq-mqctl-credentials").is_null());
    assert!(world.work().join("profiles/mq.yaml").is_file() && world.secrets_file().is_file());
    let again = world.mqctl(&RETIRE).expect(0);
    assert!(again.stdout.contains("nothing to delete"), "{}", again.summary());
}

/// Kills mqctl as soon as it prints one of these strings. A run may complete one more step before
/// the signal arrives.
#[track_caller]
fn kill_after_next(world: &World, args: &[&str], words: &[&str]) {
    let mut run = world.start(args);
    let mut said = false;
    becomes(STEP, || {
        said = words.iter().any(|words| run.stderr().contains(words));
        said || run.status().is_some()
    });
    run.signal("KILL");
    let ran = run.wait(Duration::from_secs(20));
    assert!(
        ran.code == Some(0) || (said && ran.signal == Some(9)),
        "none of {words:?}: {}",
        ran.summary()
    );
}

/// Converts RabbitMQ 3.10 mirrored queues to quorum queues. Each run gets at least one step further
/// than the previous one.
fn killed() {
    let mut world = Setup::family(Family::Stable, Helm::Three, 1).world("migrate: killed");
    world.set_field("/values/rabbitmq/extraConfiguration", json!(SETTING));
    let password = install_and_fill(&world, HALF);
    world.namespace.shell(
        world.pod(0),
        r#"rabbitmqctl set_policy mirror ^e2e '{"ha-mode":"all","ha-sync-mode":"automatic"}'"#,
    );
    let convert = [&MOVE[..], &["--queues", "quorum", "--image-tag", MNESIA]].concat();
    for n in 0..STEPS.len() {
        kill_after_next(&world, &convert, &STEPS[n..]);
    }
    world.mqctl(&convert).expect(0);
    assert_configured(&world, "mq-next-0");
    under_load(
        &world,
        &password,
        &Move { command: &GO_ON, old_pod: "mq-0", new_pod: "mq-next-0", kind: Kind::Quorum },
    );
    let done = world.mqctl(&MOVE).expect(0);
    assert!(done.stdout.contains("nothing to move"), "{}", done.summary());
    assert_nothing_of_a_move(&world, "mq-next-0");
    assert_empty(&world);
    for n in 0..RETIRE_STEPS.len() {
        kill_after_next(&world, &RETIRE, &RETIRE_STEPS[n..]);
    }
    retired(&world);
    assert_healthy(&world);
    drained(&world, "mq-next-0", &password, HALF);
}
