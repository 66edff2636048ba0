//! A release of plain Helm was imported but not upgraded yet, and its brokers are down. Each command works or suggests
//! another one, and no message is lost.

use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::environment::{Helm, MNESIA};
use crate::evidence::halt;
use crate::family::{BY_SECRET, Family, custom_chart};
use crate::from_release::{COOKIE, PASSWORD, plain_helm, secrets, values};
use crate::recover::{AUTO, drain, in_order};
use crate::runner::Test;
use crate::world::{NAME, World};
use crate::{amqp::Kind, recover::BOOT};

/// Long enough to flush the last messages to disk.
const FLUSHED: Duration = Duration::from_secs(5);

pub(crate) fn tests() -> Vec<Test> {
    let mut tests = vec![test("force-boot", Helm::Four, Family::Stable, 2, forced)];
    tests.push(test("force-boot", Helm::Three, Family::Bitnami, 3, forced).long());
    for family in [Family::Stable, Family::Bitnami, Family::CloudPirates, Family::Groundhog2k, Family::Custom] {
        tests.push(test("every command", Helm::Four, family, 3, every_command).long());
    }
    for family in [Family::Stable, Family::CloudPirates] {
        tests.push(test("delete", Helm::Four, family, 3, deleted).long());
    }
    tests
}

fn test(what: &str, helm: Helm, family: Family, brokers: u32, body: fn(&World)) -> Test {
    let name = format!("external release, down: {}: {what}", family.word());
    Test::new(name.clone(), move || {
        let mut world = World::new(&name, helm, MNESIA, brokers);
        let chart = family.chart(&world);
        let mut values = values(family);
        for key in ["replicas", "replicaCount", "nodes"] {
            if !values[key].is_null() {
                values[key] = brokers.into();
            }
        }
        plain_helm(&world, &chart, &values, &secrets(family));
        stop(&world, brokers);
        take_over(&mut world, family, &chart);
        body(&world);
        assert_whole(&world);
    })
}

/// The first broker stops before the others. Kubernetes creates the other pods only after the first one is ready.
pub(crate) fn stop(world: &World, brokers: u32) {
    std::thread::sleep(FLUSHED);
    let set = in_order(world);
    world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=orphan"]);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    halt(world, &(1..brokers).map(|n| format!("mq-{n}")).collect::<Vec<_>>());
    world.namespace.apply(&[set]);
    world.namespace.until("mq-0 waits alone", BOOT, |namespace| {
        let log = namespace.command(&["logs", "mq-0"]).output().expect("kubectl starts");
        String::from_utf8_lossy(&log.stdout).contains("Waiting for Mnesia tables")
    });
}

fn take_over(world: &mut World, family: Family, chart: &str) {
    if family == Family::Custom {
        world.set_field("/chart", custom_chart(&BY_SECRET));
        world.set_field("/values", family.values());
        world.mqctl(&["credentials", "adopt", NAME, "--yes"]).expect(0);
        return;
    }
    std::fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the world's profile");
    let namespace = world.namespace.0.clone();
    world.mqctl(&["init", NAME, "--from-release", NAME, "-n", &namespace, "--chart", chart, "--yes"]).expect(0);
}

fn forced(world: &World) {
    let last = world.namespace.object("statefulset", NAME)["spec"]["replicas"].as_u64().expect("replicas") - 1;
    let node = format!("mq-{last}");
    world.mqctl(&["force-boot", NAME, "--node", &node, "--via", "chart", "--confirm", NAME, "-v"]).expect(0);
}

/// Runs read-only commands and commands that fail. None of them makes the outage worse.
fn every_command(world: &World) {
    let looks: [&[&str]; 6] = [
        &["status", NAME],
        &["plan", NAME],
        &["doctor", NAME],
        &["credentials", "verify", NAME],
        &["recover", NAME, "--evidence-only", "--yes"],
        &["unlock", NAME, "--yes"],
    ];
    let changes: [&[&str]; 3] = [
        &["install", NAME, "--yes", "--timeout", "20s"],
        &["upgrade", NAME, "--yes", "--timeout", "20s"],
        &["credentials", "rotate", NAME, "--yes", "--timeout", "20s"],
    ];
    for args in looks.iter().chain(&changes) {
        let ran = world.mqctl(args);
        let text = ran.everything();
        assert!(![COOKIE, PASSWORD].iter().any(|secret| text.contains(secret)), "{args:?} shows a secret");
        assert!(ran.code == Some(0) || text.contains("mqctl "), "{args:?} names no way out: {}", ran.summary());
    }
    world.mqctl(&AUTO).expect(0);
}

fn deleted(world: &World) {
    world.delete().assert_stderr(&["`mq-0` is down", "mqctl recover mq"]);
    let installed = world.mqctl(&["install", NAME, "--yes", "--timeout", "90s"]);
    // A new installation does not end the deadlock of ordered pods.
    if world.namespace.object("statefulset", NAME)["spec"]["podManagementPolicy"] == "OrderedReady" {
        installed.expect(75).assert_stderr(&["hint: mqctl recover mq"]);
        world.mqctl(&AUTO).expect(0);
    } else if installed.code != Some(0) {
        world.install();
    }
}

/// Checks that all messages exist, and that the first upgrade makes the pods use the Secret of mqctl.
fn assert_whole(world: &World) {
    let password = world.credentials().agree().password().to_owned();
    drain(world, &password, &Kind::BOTH);
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["spec"]["ordinals"], json!(null), "{set:#}");
    add_hinted_values(world);
    // `stop` has applied the StatefulSet with kubectl, as a runbook would. Helm 4 cannot remove its fields afterwards.
    world.mqctl(&["upgrade", NAME, "--yes", "--recreate-statefulset", "-v"]).expect(0);
    world.mqctl(&["credentials", "verify", NAME]).expect(0);
}

/// A recovery leaves the StatefulSet `Parallel`. If the chart needs a value for that, `plan` names it.
fn add_hinted_values(world: &World) {
    let plan = world.mqctl(&["plan", NAME]);
    let Some(hint) = plan.stderr.lines().find_map(|line| line.strip_prefix("hint: values: ")) else { return };
    let path = world.work().join("profiles/mq.yaml");
    let mut profile: Value = serde_yaml::from_slice(&std::fs::read(&path).expect("the profile")).expect("YAML");
    for (key, value) in serde_yaml::from_str::<Map<String, Value>>(hint).expect("the hint is YAML") {
        profile["values"][key] = value;
    }
    std::fs::write(path, profile.to_string()).expect("the profile");
}
