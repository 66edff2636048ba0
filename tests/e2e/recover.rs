//! `mqctl recover` and `mqctl force-boot` after real outages. Counts all messages and queues before and after.

use std::time::Duration;

use serde_json::{Value, json};

use crate::amqp::{Broker, Kind, messages};
use crate::doctor::assert_cause;
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::evidence::{cut, hold, release};
use crate::killed::{MESSAGES, with_messages};
use crate::objects;
use crate::operator;
use crate::recover_killed::deadlocked;
use crate::runner::Test;
use crate::world::{NAME, World};

pub(crate) const AUTO: [&str; 6] = ["recover", NAME, "--strategy", "auto", "--yes", "-v"];
pub(crate) const CONFIRMED: [&str; 7] = ["recover", NAME, "--strategy", "auto", "--confirm", NAME, "-v"];
pub(crate) const NEWEST_FIRST: [&str; 6] = ["recover", NAME, "--strategy", "newest-first", "--yes", "-v"];
pub(crate) const BOOT: Duration = Duration::from_secs(240);
/// Long enough to flush the last declarations to disk.
const FLUSHED: Duration = Duration::from_secs(15);
pub(crate) const PODS: [&str; 3] = ["mq-0", "mq-1", "mq-2"];

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("recover: deadlock of ordered pods, 3.10", OLD, deadlock).long(),
        migrated("recover: deadlock of ordered pods, 4.0 on Khepri", deadlock).long(),
        test("recover: full shutdown, ordered pods, Khepri", KHEPRI, deadlock),
        test("recover: first pod is not the newest", MNESIA, trap),
        test("recover: first pod is not the newest, ordered, after minutes", MNESIA, trap_in_order).long(),
        test("recover: first pod is not the newest, alone, after minutes, 3.10", OLD, trap_alone).long(),
        migrated("recover: first pod is not the newest, 4.0 on Khepri", no_trap).long(),
        test("recover: evidence names the data at risk", MNESIA, trap_without).long(),
        test("force-boot: live", MNESIA, |world| forced(world, "live")),
        test("force-boot: statefulset", MNESIA, |world| forced(world, "statefulset")).long(),
        operator::test("recover: first pod is not the newest, operator", Helm::Four, MNESIA, 3, |world| trap(world))
            .long(),
        operator::test("force-boot: statefulset, operator", Helm::Four, MNESIA, 3, |world| {
            forced(world, "statefulset");
        })
        .long(),
        test("force-boot: file, 3.10", OLD, |world| forced(world, "file")).long(),
    ]
}

pub(crate) fn test(name: &'static str, tag: &'static str, body: fn(&World)) -> Test {
    Test::new(name, move || body(&World::new(name, Helm::Four, tag, 3)))
}

/// Tests RabbitMQ 4.0 with Khepri.
pub(crate) fn migrated(name: &'static str, body: fn(&World)) -> Test {
    Test::new(name, move || {
        let mut world = World::new(name, Helm::Four, MNESIA, 3);
        world.migrates = true;
        body(&world);
    })
}

/// Returns the StatefulSet of the release with ordered pods.
pub(crate) fn in_order(world: &World) -> Value {
    in_order_of(world, NAME)
}

/// Returns such a StatefulSet for a release of any name.
pub(crate) fn in_order_of(world: &World, name: &str) -> Value {
    let mut set = world.namespace.object("statefulset", name);
    set.as_object_mut().expect("an object").remove("status");
    let metadata = set["metadata"].as_object_mut().expect("metadata");
    metadata.retain(|key, _| ["name", "labels", "annotations"].contains(&key.as_str()));
    set["spec"]["podManagementPolicy"] = json!("OrderedReady");
    set
}

/// Checks that no pod and no controller for pods exists, and opens the start gate.
pub(crate) fn no_pod_is_left(world: &World) {
    world.namespace.kubectl(&["delete", "statefulset", world.stateful_set(), "--cascade=orphan"]);
    world.namespace.kubectl(&[&["delete", "pods", "--force", "--grace-period", "0"], &PODS[..]].concat());
    world.namespace.kubectl(&["delete", "configmap", "mq-hold"]);
}

/// Checks that all messages and objects exist, and that nothing of the recovery is left.
#[track_caller]
pub(crate) fn assert_back(world: &World, password: &str) {
    drain(world, password, &Kind::BOTH);
    assert_settled(world);
}

/// Checks that the cluster is healthy, has all saved objects, and that nothing of the recovery is left.
#[track_caller]
pub(crate) fn assert_settled(world: &World) {
    world.assert_healthy();
    objects::assert_there(world);
    assert!(world.namespace.object("configmap", "mq-hold").is_null(), "nobody is held back");
    let set = world.namespace.object("statefulset", world.stateful_set());
    assert_eq!(set["spec"]["podManagementPolicy"], "Parallel");
    assert!(set["metadata"]["annotations"]["mqctl/recovery"].is_null() && set["spec"]["ordinals"].is_null(), "{set:#}");
    let evidence = world.namespace.object("configmap", "mq-mqctl-evidence");
    assert!(evidence["data"]["recovery.json"].is_null(), "{evidence:#}");
    operator::assert_in_charge(world);
    // helm meets no foreign field, and has nothing to do.
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
}

#[track_caller]
pub(crate) fn drain(world: &World, password: &str, kinds: &[Kind]) {
    let broker = Broker::of(&world.namespace, world.pod(0), password);
    for &kind in kinds {
        assert_eq!(broker.drain(kind), messages(kind, MESSAGES), "{kind:?}");
    }
}

pub(crate) fn ready(pod: &Value) -> bool {
    pod.pointer("/status/containerStatuses/0/ready") == Some(&json!(true))
}

fn deadlock(world: &World) {
    let password = with_messages(world);
    objects::make(world, world.pod(0), &password);
    deadlocked(world, &[&[0, 1, 2]]);
    assert_cause(world, if world.is_on_khepri() { "KHEPRI-LEADER" } else { "BOOT-MNESIA" });
    world.mqctl(&AUTO).expect(0).assert_stderr(&["recover (together)"]);
    assert_back(world, &password);
}

/// Declares queues, messages and other objects while `mq-0` is down. Then stops the other brokers at once, and restarts
/// all together.
pub(crate) fn prepared(world: &World) -> String {
    world.install();
    let password = world.credentials().agree().password().to_owned();
    hold(world);
    world.namespace.kubectl(&["delete", "pod", world.pod(0)]);
    let broker = Broker::of(&world.namespace, world.pod(2), &password);
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }
    world.namespace.shell(world.pod(2), "rabbitmqctl add_user late late-password");
    objects::make(world, world.pod(2), &password);
    std::thread::sleep(FLUSHED);
    cut(world, &[1, 2]);
    password
}

pub(crate) fn users(world: &World) -> String {
    world.namespace.shell(world.pod(0), "rabbitmqctl list_users --formatter json")
}

fn trap(world: &World) {
    let password = prepared(world);
    let page = world.mqctl(&["recover", NAME]).expect(64);
    assert!(page.stderr.contains("recovery strategies"), "{}", page.summary());
    world.mqctl(&AUTO).expect(0).assert_stderr(&["recover (newest-first)", "a leader"]);
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    assert_back(world, &password);
}

/// With Khepri, any majority can start, so the order does not matter.
fn no_trap(world: &World) {
    let password = prepared(world);
    let page = world.mqctl(&["recover", NAME]).expect(64);
    let row = page.stderr.lines().find(|line| line.trim_end().ends_with("recommended")).unwrap_or_default();
    assert!(row.contains("start all together") && row.contains("loses nothing"), "{}", page.summary());
    world.mqctl(&AUTO).expect(0).assert_stderr(&["recover (together)", "a leader"]);
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    assert_back(world, &password);
}

/// Waits until the broker has used several retries. Each one changes its files.
fn waits_for_minutes(world: &World) {
    world.namespace.until("mq-0 has waited for two minutes", BOOT, |namespace| {
        let log =
            namespace.command(&["logs", world.pod(0), "--container", "rabbitmq"]).output().expect("kubectl starts");
        String::from_utf8_lossy(&log.stdout).contains("Waiting for Mnesia tables for 30000 ms, 5 retries left")
    });
}

/// Ordered pods: only `mq-0` exists, and waits.
fn trap_in_order(world: &World) {
    let password = prepared(world);
    let set = in_order(world);
    no_pod_is_left(world);
    world.namespace.apply(&[set]);
    waits_for_minutes(world);
    late_trap(world, &password);
}

/// Parallel pods, of which only `mq-0` has started its broker.
fn trap_alone(world: &World) {
    let password = prepared(world);
    world.namespace.kubectl(&["exec", "mq-0", "--container", "start-gate", "--", "touch", "/tmp/go"]);
    waits_for_minutes(world);
    late_trap(world, &password);
}

fn late_trap(world: &World, password: &str) {
    world.mqctl(&AUTO).expect(0).assert_stderr(&["recover (newest-first)", "a leader"]);
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    assert_back(world, password);
}

/// Without mqctl, the same outage loses everything that `mq-0` did not have.
fn trap_without(world: &World) {
    prepared(world);
    let found = world.mqctl(&["recover", NAME, "--evidence-only", "-o", "json"]).expect(0).json();
    assert_eq!(found["evidence"]["togetherIsSafe"], false, "{found:#}");
    release(world);
    assert!(!users(world).contains("late"), "the late user is gone");
    let queues = world.namespace.shell(world.pod(0), "rabbitmqctl -q list_queues name messages");
    assert!(!queues.contains("e2e."), "the late queues are gone, with their messages: {queues}");
    let gone = objects::gone(world);
    for kind in ["users", "vhosts", "permissions", "policies", "exchanges", "queues", "bindings"] {
        assert!(gone.iter().any(|object| object.starts_with(kind)), "late {kind} are gone: {gone:#?}");
    }
}

fn forced(world: &World, via: &str) {
    let password = prepared(world);
    // With consent it would start the newest brokers first, which loses nothing.
    world.mqctl(&["force-boot", NAME]).expect(78).assert_stderr(&[&format!(
        "{} and {} tie",
        world.pod(1),
        world.pod(2)
    )]);
    let args = ["force-boot", NAME, "--node", world.pod(2), "--via", via, "--confirm", NAME, "-v"];
    world.mqctl(&args).expect(0);
    for pod in world.pods() {
        let left = world.namespace.shell(pod, "find /var/lib/rabbitmq/mnesia -name force_load");
        assert_eq!(left.trim(), "", "no switch is left on {pod}");
        let copy = world.namespace.shell(pod, "ls -d /var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@*/schema.DAT");
        assert!(copy.contains(pod), "two tie, so its folder was copied: {copy}");
    }
    let set = world.namespace.object("statefulset", world.stateful_set());
    assert_eq!(set["spec"]["updateStrategy"]["type"], "RollingUpdate");
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    assert_back(world, &password);
    world.mqctl(&["force-boot", NAME, "--confirm", NAME]).expect(78).assert_stderr(&["nothing to recover"]);
}
