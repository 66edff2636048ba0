//! `replicas` in the profile and `mqctl restart`, with queues of every type. Each
//! run is killed one step later than the previous one.

use std::time::Duration;

use lapin::options::QueueDeclareOptions;
use lapin::types::{AMQPValue, FieldTable};
use serde_json::Value;

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::kills::kill_after;
use crate::harness::messages::MESSAGES;
use crate::harness::operator;
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::lifecycle::stop_start::stop_and_start;

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const RESTART: [&str; 3] = ["restart", NAME, "--yes"];

/// Each replicated queue's name, type and initial member count. The leaders start on `mq-2`.
const REPLICATED: [(&str, &str, i32); 4] = [
    ("quorum-of-1", "quorum", 1),
    ("quorum-of-3", "quorum", 3),
    ("stream-of-1", "stream", 1),
    ("stream-of-3", "stream", 3),
];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::operator(Helm::Four, KHEPRI, 3)
            .test("scale, restart, stop and start: operator", down_up_and_restart)
            .long(),
        Setup::builtin(Helm::Three, MNESIA, 1)
            .test("scale: by replicas in the profile", replicas_in_the_profile)
            .long(),
    ]
}

/// Queues created when there was only one broker get members on all brokers, and keep their
/// messages when brokers leave.
fn replicas_in_the_profile(world: &mut World) {
    const QUEUES: [&str; 2] = ["orders", "events"];
    world.install();
    let password = world.credentials().agree().password().to_owned();
    let broker = Broker::of(&world.namespace, world.pod(0), &password);
    broker.fill("orders", Kind::Quorum, MESSAGES, None);
    broker.fill_stream("events", MESSAGES);

    world.set_field("/replicas", 3.into());
    world.mqctl(&UPGRADE).expect(0).assert_stderr(&["Placed queue members on 3 brokers"]);
    assert_members(world, &QUEUES, 3);
    let coordinator =
        "rabbitmqctl -q eval '{ok, All, _} = ra:members(rabbit_stream_coordinator), length(All).'";
    assert_eq!(world.namespace.shell(world.pod(0), coordinator).trim(), "3");

    world.set_field("/replicas", 1.into());
    world
        .mqctl(&["install", NAME, "--yes"])
        .expect(0)
        .assert_stderr(&["Removed mq-2 from the cluster", "Removed mq-1 from the cluster"]);
    assert_members(world, &QUEUES, 1);

    // Without its last step, the upgrade leaves all messages on the first volume.
    world.set_field("/replicas", 3.into());
    kill_after(world, &UPGRADE, "Upgraded the Helm release");
    world.namespace.until("the new brokers are ready", 2 * BOOT, |namespace| {
        namespace.object("statefulset", NAME)["status"]["readyReplicas"] == 3
    });
    let status = world.mqctl(&["status", NAME, "-o", "json"]).json();
    assert_eq!(status["problems"][0]["code"], "UNFINISHED", "{status}");
    let warning = &status["warnings"][0];
    let loss = "1 quorum queue and 1 stream have too few running members: losing the volume of mq-0 \
         would lose messages";
    assert_eq!(warning["message"], loss);
    assert!(world.mqctl(&["doctor", NAME, "--fail-on", "warning"]).expect(4).stdout.contains(loss));

    let fix: Vec<&str> =
        warning["fix"].as_str().expect("a fix").split(' ').skip(1).chain(["--yes"]).collect();
    world.mqctl(&fix).expect(0);
    assert_members(world, &QUEUES, 3);

    // An upgrade adds missing members too.
    world
        .namespace
        .shell(world.pod(2), "rabbitmq-queues delete_member orders \"$RABBITMQ_NODENAME\"");
    world.mqctl(&UPGRADE).expect(0).assert_stderr(&["All queues have enough members"]);
    assert_members(world, &QUEUES, 3);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert_eq!(world.assert_healthy()["warnings"], serde_json::json!([]));

    let broker = Broker::of(&world.namespace, world.pod(2), &password);
    assert_eq!(broker.empty("orders"), messages(Kind::Quorum, MESSAGES));
    assert_eq!(broker.read_stream("events", MESSAGES), messages(Kind::Quorum, MESSAGES));
}

fn down_up_and_restart(world: &mut World) {
    let password = with_queues(world);
    let pods = world.namespace.pods();
    world.mqctl(&RESTART).expect(78).assert_stderr(&["-2`: `quorum-of-1`, `stream-of-1`"]);
    world.set_field("/replicas", 1.into());
    world.mqctl(&UPGRADE).expect(64).assert_stderr(&["classic-on-2", "Clients are kept out"]);
    assert_eq!(world.namespace.pods(), pods, "a refusal stops no broker");

    let volumes = world.namespace.list("persistentvolumeclaims");
    let down = [
        "Saved the definitions",
        "clients were kept out",
        "Placed queue members on",
        &format!("Removed {} from the cluster", world.pod(2)),
        &format!("Stopped {}", world.pod(2)),
        &format!("Removed {} from the cluster", world.pod(1)),
        &format!("Stopped {}", world.pod(1)),
    ];
    scale(world, 1, &[&down[..], &["Upgraded the Helm release"]].concat());
    scale(world, 3, &["Upgraded the Helm release", "3 brokers are ready"]);
    let uids = |claims: &[Value]| {
        claims.iter().map(|claim| claim["metadata"]["uid"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(uids(&world.namespace.list("persistentvolumeclaims")), uids(&volumes));
    world.namespace.shell(
        world.pod(2),
        "find /var/lib/rabbitmq /opt/bitnami -path '*/mqctl-removed-*/msg_stores' | grep .",
    );

    restart(world);
    stop_and_start(world);
    let broker = Broker::of(&world.namespace, world.pod(2), &password);
    for (queue, kind) in [
        ("quorum-of-1", Kind::Quorum),
        ("quorum-of-3", Kind::Quorum),
        ("classic-on-0", Kind::Classic),
        ("classic-on-2", Kind::Classic),
    ] {
        assert_eq!(broker.empty(queue), messages(kind, MESSAGES), "{queue}");
    }
}

/// Installs the release, fills the queues and returns the password.
fn with_queues(world: &World) -> String {
    world.install();
    let password = world.credentials().agree().password().to_owned();
    let broker = Broker::of(&world.namespace, world.pod(2), &password);
    for (queue, kind, members) in REPLICATED {
        let size =
            if kind == "quorum" { "x-quorum-initial-group-size" } else { "x-initial-cluster-size" };
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString(kind.into()));
        arguments
            .insert("x-queue-leader-locator".into(), AMQPValue::LongString("client-local".into()));
        arguments.insert(size.into(), AMQPValue::LongInt(members));
        broker.session(async |channel| {
            channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments).await
        });
        broker.send(queue, Kind::Quorum, MESSAGES);
    }
    let locator = Some("client-local");
    broker.fill("classic-on-2", Kind::Classic, MESSAGES, locator);
    Broker::of(&world.namespace, world.pod(0), &password).fill(
        "classic-on-0",
        Kind::Classic,
        MESSAGES,
        locator,
    );
    password
}

/// Kills the command after each of these steps, finishes it, and checks the cluster and queues.
fn scale(world: &mut World, brokers: usize, steps: &[&str]) {
    world.set_field("/replicas", brokers.into());
    let args = ["upgrade", NAME, "--confirm", NAME];
    for words in steps {
        kill_after(world, &args, words);
    }
    world.mqctl(&args).expect(0);

    world.assert_healthy();
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert!(world.mqctl(&args).expect(0).stdout.contains("nothing to change"));
    assert_queues(world, brokers);
    operator::assert_in_charge(world);
}

fn assert_queues(world: &World, members: usize) {
    assert_members(world, &REPLICATED.map(|(queue, ..)| queue), members);
}

/// Waits until each of these queues has all its messages, and this number of members.
fn assert_members(world: &World, queues: &[&str], members: usize) {
    world.namespace.until("all members and messages", Duration::from_secs(120), |namespace| {
        let listed =
            namespace.shell(world.pod(0), "rabbitmqctl -q list_queues name messages members");
        queues.iter().all(|queue| {
            let row = listed.lines().find(|row| row.starts_with(&format!("{queue}\t{MESSAGES}\t")));
            row.is_some_and(|row| row.matches("rabbit@").count() == members)
        })
    });
}

fn restart(world: &World) {
    let uid = |pod: &str| world.namespace.object("pod", pod)["metadata"]["uid"].clone();
    let mut uids = world.pods().map(uid);
    kill_after(world, &[&RESTART[..], &["-v"]].concat(), "Recorded the restart");
    for ordinal in [2, 1, 0] {
        let pod = world.pods()[ordinal];
        kill_after(world, &RESTART, &format!("Restarted {pod}"));
        assert_ne!(uid(pod), uids[ordinal], "{pod} has restarted");
        uids[ordinal] = uid(pod);
        assert_eq!(world.pods().map(uid), uids, "no other broker has restarted");
    }
    world.mqctl(&RESTART).expect(0);
    assert_eq!(world.pods().map(uid), uids, "the last run only completes the restart");
    world.assert_healthy();
    assert_queues(world, 3);
}
