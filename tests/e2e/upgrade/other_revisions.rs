//! Somebody runs Helm by hand between mqctl's changes.

use serde_json::{Value, json};

use super::pacing::{assert_nothing_is_paused, until_heartbeat};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, problems};
use crate::harness::kills::kill_after;
use crate::harness::messages::{drain, with_messages};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const CONFIRM: [&str; 4] = ["upgrade", NAME, "--confirm", NAME];
const PLAN: [&str; 3] = ["plan", NAME, "--detailed-exitcode"];

pub(super) fn tests() -> Vec<Test> {
    let mut tests = vec![
        Setup::builtin(Helm::Four, KHEPRI, 2)
            .test("Helm by hand: during a paused rollout", during_a_pause)
            .long(),
    ];
    for helm in [Helm::Three, Helm::Four] {
        for (chart, setup) in [
            ("built-in", Setup::builtin(helm, KHEPRI, 1)),
            ("bitnami", Setup::family(Family::Bitnami, helm, 1)),
        ] {
            let name = format!("Helm by hand: hotfixes and failures, {chart}, {}", helm.word());
            tests.push(setup.test(&name, hotfixes_and_failures).long().on_test_cluster("ipv4"));
        }
    }
    tests
}

fn hotfixes_and_failures(world: &mut World) {
    let password = with_messages(world);
    let pods = world.namespace.pods();

    undo_a_hotfix(world);
    keep_a_hotfix(world);
    fail_halfway(world);

    world.mqctl(&PLAN).expect(0);
    assert_eq!(world.namespace.pods(), pods, "none of this needs a restart");
    drain(world, &password);
}

fn undo_a_hotfix(world: &World) {
    helm_upgrade(world, "service.type=NodePort").expect(0);
    let plan = world.mqctl(&PLAN).expect(2).stdout;
    println!("{plan}");
    assert!(plan.contains("spec.type: NodePort -> ClusterIP"), "{plan}");

    world.mqctl(&UPGRADE).expect(64).assert_stderr(&["Will undo revision 2", "service.type"]);
    assert_eq!(service(world)["spec"]["type"], "NodePort");

    world.mqctl(&CONFIRM).expect(0);
    assert_eq!(service(world)["spec"]["type"], "ClusterIP");

    // A rollback is a hotfix too.
    world.helm(&["rollback", NAME, "2"]).expect(0);
    world.mqctl(&UPGRADE).expect(64).assert_stderr(&["Will undo revision 4"]);
    world.mqctl(&CONFIRM).expect(0);
}

fn keep_a_hotfix(world: &mut World) {
    helm_upgrade(world, "service.annotations.team=ops").expect(0);
    let refused = world.mqctl(&UPGRADE).expect(64).stderr;
    let (_, hint) = refused.split_once("; see ").expect("a command");
    let hint = hint.lines().next().expect("a line");
    let values = World::run(world.command("/bin/sh").args(["-c", hint])).expect(0).stdout;
    assert!(values.contains("team: ops"), "{hint}");

    world.set_field("/values/service", json!({"annotations": {"team": "ops", "tier": "one"}}));
    world.mqctl(&UPGRADE).expect(0);
    assert_eq!(service_annotation(world, "team"), "ops");
}

/// Helm adds the annotation `stray` to the Service, and then fails on the StatefulSet. Returns
/// `doctor`'s finding.
pub(crate) fn fail_revision(world: &World) -> Value {
    let size = if world.profile["chart"].is_object() { "persistence.size" } else { "storage.size" };
    helm_upgrade(world, &format!("service.annotations.stray=yes,{size}=2Gi")).expect(1);
    assert_eq!(service_annotation(world, "stray"), "yes");

    let report = world.mqctl(&DOCTOR).json();
    let failed = problems(&report).into_iter().find(|it| it["code"] == "HELM-FAILED");
    let failed = failed.filter(|it| it.to_string().contains("StatefulSet"));
    failed.unwrap_or_else(|| panic!("{report:#}")).clone()
}

fn fail_halfway(world: &mut World) {
    fail_revision(world);

    world.set_field("/storage/size", json!("2Gi"));
    println!("{}", world.mqctl(&UPGRADE).expect(0).everything());
    let claim = world.namespace.object("persistentvolumeclaim", &world.claim(0));
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "2Gi");
    assert_eq!(service_annotation(world, "stray"), Value::Null);
}

fn during_a_pause(world: &mut World) {
    let password = with_messages(world);
    world.set_field("/configuration", json!("heartbeat = 45"));
    kill_after(world, &UPGRADE, "Restarted mq-1");
    helm_upgrade(world, "configuration=heartbeat = 50").expect(0);

    world.mqctl(&UPGRADE).expect(64).assert_stderr(&["Will undo revision 3"]);
    println!("{}", world.mqctl(&CONFIRM).expect(0).everything());
    for pod in world.brokers() {
        until_heartbeat(world, pod, 45);
    }
    assert_nothing_is_paused(world);
    drain(world, &password);
}

pub(crate) fn helm_upgrade(world: &World, values: &str) -> RunResult {
    let chart = world.profile["chart"]["ref"].as_str().map(str::to_owned);
    let chart = chart.unwrap_or_else(|| world.chart().display().to_string());
    world.helm(&["upgrade", NAME, &chart, "--reuse-values", "--set-string", values])
}

fn service(world: &World) -> Value {
    world.namespace.object("service", NAME)
}

pub(crate) fn service_annotation(world: &World, key: &str) -> Value {
    service(world)["metadata"]["annotations"][key].clone()
}
