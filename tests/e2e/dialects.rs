//! External charts of each family and an unknown chart: a deadlock of ordered pods, and each method of a force boot.

use std::time::Duration;

use serde_json::{Value, json};

use crate::amqp::{Broker, Kind};
use crate::doctor::assert_error;
use crate::environment::{Helm, MNESIA, OLD};
use crate::evidence::halt;
use crate::family::{BY_VALUE, Family, custom_chart};
use crate::killed::{MESSAGES, with_messages};
use crate::lost::assert_members_of_the_quorum_queue;
use crate::recover::{AUTO, CONFIRMED, NEWEST_FIRST, PODS, drain, in_order, users};
use crate::runner::Test;
use crate::world::{NAME, World};

const BOOT: Duration = Duration::from_secs(240);
/// Long enough to flush the last declarations to disk.
const FLUSHED: Duration = Duration::from_secs(15);

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("deadlock of ordered pods", Helm::Four, Family::CloudPirates, deadlock).long(),
        test("8: deadlock of ordered pods", Helm::Four, Family::Bitnami8, deadlock).long(),
        by_values("secrets in values", Helm::Four).long(),
        test("force-boot: live", Helm::Four, Family::Bitnami, |w, family| forced(w, family, "live")).long(),
        test("force-boot: statefulset", Helm::Four, Family::CloudPirates, |w, family| forced(w, family, "statefulset"))
            .long(),
        test("force-boot: file", Helm::Four, Family::Groundhog2k, |w, family| forced(w, family, "file")).long(),
        test("8: force-boot: file", Helm::Three, Family::Bitnami8, |w, family| forced(w, family, "file")).long(),
        test("force-boot: chart", Helm::Three, Family::Custom, |w, family| forced(w, family, "chart")).long(),
        test("force-boot: chart, rejected", Helm::Four, Family::CloudPirates, refused).long(),
        of(OLD, "force-boot: chart, 3.10", Helm::Four, Family::Stable, |w, family| forced(w, family, "chart")).long(),
        test("newest-first", Helm::Four, Family::Bitnami, newest_first).long(),
        test("forget", Helm::Four, Family::Stable, forgotten).long(),
    ]
}

pub(crate) fn test(what: &str, helm: Helm, family: Family, body: fn(&mut World, Family)) -> Test {
    of(MNESIA, what, helm, family, body)
}

fn of(tag: &'static str, what: &str, helm: Helm, family: Family, body: fn(&mut World, Family)) -> Test {
    sized(3, tag, what, helm, family, body)
}

pub(crate) fn sized(
    nodes: u32,
    tag: &'static str,
    what: &str,
    helm: Helm,
    family: Family,
    body: fn(&mut World, Family),
) -> Test {
    let name = format!("dialects: {}: {what}", family.word());
    Test::new(name.clone(), move || {
        let mut world = World::new(&name, helm, tag, nodes);
        family.set_chart(&mut world);
        body(&mut world, family);
    })
}

/// Tests a chart of no known family that accepts no existing Secret.
fn by_values(how: &str, helm: Helm) -> Test {
    test(how, helm, Family::Custom, |world, _| {
        world.set_field("/chart", custom_chart(&BY_VALUE));
        lives_on(world);
    })
}

/// Runs an upgrade without changes, one that restarts all pods, a delete and an install.
fn lives_on(world: &mut World) {
    let password = with_messages(world);
    world.assert_healthy();
    let again = world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert!(again.stdout.contains("nothing to change"), "{}", again.summary());
    world.set_field("/values/configuration", json!("vm_memory_high_watermark.relative = 0.5"));
    world.mqctl(&["upgrade", NAME, "--yes", "-vv"]).expect(0);
    world.assert_healthy();
    world.delete();
    world.mqctl(&["install", NAME, "--yes", "-vv"]).expect(0);
    assert_eq!(world.credentials().agree().password(), password);
    drain(world, &password, &Kind::BOTH);
}

/// Declares queues, messages and a user while `mq-0` is down, and then stops the other brokers at once. Deletes the
/// StatefulSet, so that no pod restarts, and returns it.
pub(crate) fn prepared(world: &World) -> (String, Value) {
    world.install();
    let password = world.credentials().agree().password().to_owned();
    let set = in_order(world);
    world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=orphan"]);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    let broker = Broker::of(&world.namespace, "mq-2", &password);
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }
    world.namespace.shell("mq-2", "rabbitmqctl add_user late late-password");
    std::thread::sleep(FLUSHED);
    halt(world, &["mq-1", "mq-2"].map(str::to_owned));
    (password, set)
}

#[track_caller]
pub(crate) fn assert_back(world: &mut World, family: Family, password: &str) {
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    assert_whole(world, family, password);
}

/// Checks that all messages exist, that nothing of the recovery is left, and that Helm can upgrade with the suggested
/// setting.
#[track_caller]
fn assert_whole(world: &mut World, family: Family, password: &str) {
    world.assert_healthy();
    drain(world, password, &Kind::BOTH);
    let set = world.namespace.object("statefulset", NAME);
    let spec = &set["spec"];
    assert_eq!((&spec["podManagementPolicy"], &spec["replicas"]), (&json!("Parallel"), &json!(3)));
    assert_eq!(spec["updateStrategy"]["type"], "RollingUpdate");
    assert!(set["metadata"]["annotations"]["mqctl/recovery"].is_null() && spec["ordinals"].is_null(), "{set:#}");
    if let Some((line, pointer, value)) = family.line() {
        let status = world.mqctl(&["status", NAME]).expect(0);
        assert!(status.stdout.contains("the profile wants OrderedReady"), "{}", status.summary());
        world.mqctl(&["upgrade", NAME, "--yes"]).expect(78).assert_stderr(&[line]);
        world.set_field(pointer, value);
    }
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    let status = world.mqctl(&["status", NAME]).expect(0);
    assert!(!status.stdout.contains("OrderedReady"), "{}", status.summary());
    world.assert_healthy();
    world.mqctl(&["doctor", NAME]).expect(0);
}

/// `mq-0` stopped first, and now waits for pods that are created only after it is ready.
fn deadlock(world: &mut World, family: Family) {
    let (password, set) = prepared(world);
    world.namespace.apply(&[set]);
    world.namespace.until("mq-0 waits alone", BOOT, |namespace| {
        let log = namespace.command(&["logs", "mq-0"]).output().expect("kubectl starts");
        String::from_utf8_lossy(&log.stdout).contains("Waiting for Mnesia tables")
    });
    std::thread::sleep(FLUSHED);
    assert_eq!(world.namespace.list("pods").len(), 1, "the others are not created");
    assert_error(world, "BOOT-MNESIA");
    let ran = world.mqctl(&["recover", NAME, "--strategy", "auto", "--yes", "-v"]).expect(0);
    match family.line() {
        Some((line, ..)) => assert!(ran.stdout.contains(&format!("    {line}")), "{}", ran.summary()),
        None => assert!(!ran.stdout.contains("    values: "), "{}", ran.summary()),
    }
    assert_back(world, family, &password);
}

/// mqctl explains the reason and does not change the release.
fn refused(world: &mut World, family: Family) {
    world.install();
    let before = world.releases();
    let args = ["force-boot", NAME, "--node", "mq-2", "--via", "chart", "--confirm", NAME];
    world.mqctl(&args).expect(64).assert_stderr(&[family.word(), "nothing was changed", "--via live"]);
    assert_eq!(world.releases(), before);
    world.assert_healthy();
}

fn forced(world: &mut World, family: Family, via: &str) {
    let (password, mut set) = prepared(world);
    set["spec"]["replicas"] = json!(0);
    world.namespace.apply(&[set]);
    world.mqctl(&["force-boot", NAME, "--node", "mq-2", "--via", via, "--confirm", NAME, "-v"]).expect(0);
    assert_forced(world, family, &password);
}

/// Checks that all force boot settings are disabled again.
#[track_caller]
pub(crate) fn assert_forced(world: &mut World, family: Family, password: &str) {
    for pod in PODS {
        let left = world.namespace.shell(pod, &format!("find {} -name force_load", family.base()));
        assert_eq!(left.trim(), "", "no switch is left on {pod}");
    }
    let set = world.namespace.object("statefulset", NAME).to_string();
    let variable = |name: &str, value: &str| format!("\"name\":\"{name}\",\"value\":\"{value}\"");
    let on = ["mqctl-forced".to_owned(), variable("RABBITMQ_FORCE_BOOT", "yes"), variable("FORCE", "true")];
    assert!(!on.iter().any(|switch| set.contains(switch.as_str())), "{set}");
    let values = world.helm(&["get", "values", NAME, "--output", "json"]).expect(0).json();
    let sections = ["forceBoot", "clustering", "recovery"];
    assert!(sections.iter().all(|section| values[*section].is_null()), "{values:#}");
    assert_back(world, family, password);
}

/// Without a start gate, mqctl excludes the held brokers from the StatefulSet.
fn newest_first(world: &mut World, family: Family) {
    let (password, mut set) = prepared(world);
    set["spec"]["replicas"] = json!(0);
    world.namespace.apply(&[set]);
    world.mqctl(&NEWEST_FIRST).expect(0).assert_stderr(&["from ordinal 1 on"]);
    assert_back(world, family, &password);
}

/// `mq-1` stopped last, and `mq-2` has lost its volume.
fn forgotten(world: &mut World, family: Family) {
    let password = with_messages(world);
    let mut set = in_order(world);
    world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=orphan"]);
    for pod in ["mq-2", "mq-0", "mq-1"] {
        halt(world, &[pod.to_owned()]);
    }
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", "data-mq-2"]);
    set["spec"]["replicas"] = json!(0);
    world.namespace.apply(&[set]);
    world.mqctl(&AUTO).expect(64).assert_stderr(&["this deletes data", "classic queues of mq-2"]);
    world.mqctl(&CONFIRMED).expect(0).assert_stderr(&["from ordinal 1 on"]);
    assert_members_of_the_quorum_queue(world);
    assert_whole(world, family, &password);
}
