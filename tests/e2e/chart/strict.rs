//! The built-in chart and helper pods with every rule in `strict_rules.yaml` enforced.

use serde_json::json;

use crate::chart::strict_rules::{ASSIGNED_ID, REGISTRY, StrictRules};
use crate::harness::environment::{Helm, OLD};
use crate::harness::messages::with_messages;
use crate::harness::outage::deadlock;
use crate::harness::outage::{BOOT, assert_back};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    let name = "restricted, assigned ids, quota, private registry";
    vec![Test::new(name, under_all_rules).long().alone().on_test_cluster("ipv4")]
}

fn under_all_rules() {
    let mut world = World::new("strict", Helm::Four, OLD, 2);
    let _rules = StrictRules::enforce(&world.namespace);
    follow_hints_of_plan(&mut world);
    add_pull_secret_after_failed_pull(&world);
    let password = with_messages(&world);
    assert_eq!(
        world.namespace.shell("mq-0", "echo $(id -u):$(id -g)").trim(),
        format!("{ASSIGNED_ID}:0")
    );
    world.helm(&["test", NAME]).expect(0);
    assert_doctor_finds_no_problem(&world);

    // An upgrade's preview has no hard-coded IDs either.
    world.set_field("/values/annotations", json!({"e2e/changed": "yes"}));
    let ran = world.mqctl(&["upgrade", NAME, "--yes", "--diff"]).expect(0);
    assert!(!ran.everything().contains("securityContext"), "{}", ran.summary());

    // Helper pods read the volumes, and one writes the `force_load` file.
    deadlock_two_brokers(&world);
    world
        .mqctl(&[
            "force-boot",
            NAME,
            "--broker",
            "mq-1",
            "--method",
            "file",
            "--confirm",
            NAME,
            "-v",
        ])
        .expect(0)
        .assert_stderr(&["helper pod"]);
    assert_back(&world, &password);

    // Now there's no StatefulSet for the helper pods to copy settings from.
    world.delete();
    let found =
        world.mqctl(&["recover", NAME, "--evidence-only", "--yes", "-o", "json"]).expect(0).json();
    assert_eq!(found["helperPods"].as_array().map(Vec::len), Some(2), "{found:#}");
    assert_eq!(found["evidence"]["winner"], "mq-0", "{found:#}");
}

fn follow_hints_of_plan(world: &mut World) {
    let repository = format!("{REGISTRY}/rabbitmq");
    for (hint, field, value) in [
        ("`image.repository`", "/image/repository", json!(repository)),
        (
            "`values.image.pullPolicy`",
            "/values/image",
            json!({"pullPolicy": "Always", "pullSecrets": ["registry"]}),
        ),
        ("`values.livenessProbe`", "/values/livenessProbe", json!({"enabled": true})),
        ("`values.resources`", "/values/resources/limits/cpu", json!(1)),
    ] {
        let ran = world.mqctl(&["plan", NAME]).expect(65);
        assert!(ran.everything().contains(hint), "no hint `{hint}`: {}", ran.summary());
        world.set_field(field, value);
    }
    world.mqctl(&["plan", NAME]).expect(0);
}

fn add_pull_secret_after_failed_pull(world: &World) {
    world
        .mqctl(&["install", NAME, "--yes", "--timeout", "10s"])
        .assert_stderr(&["Installed the Helm release"]);
    wait_for_finding(world, "IMG");
    let server = format!("--docker-server={REGISTRY}");
    world.namespace.kubectl(&[
        "create",
        "secret",
        "docker-registry",
        "registry",
        &server,
        "--docker-username=e2e",
        "--docker-password=pull",
    ]);
    world.namespace.kubectl(&["delete", "pods", "--all"]);
}

#[track_caller]
fn wait_for_finding(world: &World, code: &str) {
    world.namespace.until(code, BOOT, |_| {
        let found = world.mqctl(&["doctor", NAME, "-o", "json"]).json();
        found["findings"]
            .as_array()
            .expect("findings")
            .iter()
            .any(|finding| finding["code"] == code)
    });
}

/// Checks that `doctor` reports nothing but the broker count, which is two to save time.
#[track_caller]
pub(crate) fn assert_doctor_finds_no_problem(world: &World) {
    let ran = world.mqctl(&["doctor", NAME, "-o", "json"]);
    let found = ran.json();
    let findings = found["findings"].as_array().expect("findings");
    assert!(findings.iter().all(|finding| finding["code"] == "TWO-NODES"), "{found:#}");
    ran.expect(0);
}

/// Kills both brokers, `mq-1` last. Then only `mq-0` gets a pod, so mqctl needs a helper pod for
/// the other volume.
pub(crate) fn deadlock_two_brokers(world: &World) {
    deadlock(world, &[&["mq-0"], &["mq-1"]]);
    wait_for_finding(world, if world.is_on_khepri() { "KHEPRI-LEADER" } else { "BOOT-MNESIA" });
}
