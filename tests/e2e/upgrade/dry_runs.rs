//! What a plan makes of the API server's real answers: invalid fields, warnings, and a webhook that's
//! down.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const PLAN: [&str; 2] = ["plan", NAME];
const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(super) fn tests() -> Vec<Test> {
    let run = |world: &mut World| {
        world.install();
        let pods = world.namespace.pods();

        invalid_fields(world);
        warning(world);
        webhook_is_down(world);
        assert_eq!(world.namespace.pods(), pods);
        if world.helm_word() == Helm::Three.word() {
            dropped_field(world);
        }
    };

    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1).test("dry runs: Helm 4", run),
        Setup::builtin(Helm::Three, KHEPRI, 1).test("dry runs: Helm 3", run).long(),
    ]
}

#[track_caller]
fn assert_plan_says(world: &World, words: &str) {
    let plan = world.mqctl(&PLAN).expect(0);
    assert!(plan.stdout.contains(words), "{}", plan.summary());
}

fn set_toleration(world: &mut World, field: &str, value: Value) {
    let mut toleration = json!({"key": "dedicated", "operator": "Exists", "effect": "NoExecute"});
    toleration[field] = value;
    world.set_field("/values/tolerations", json!([toleration]));
}

fn invalid_fields(world: &mut World) {
    for (field, value) in [("tolerationSeconds", json!("soon")), ("tolerationSecond", json!(60))] {
        set_toleration(world, field, value);
        let path = format!("spec.template.spec.tolerations[0].{field}:");

        for command in [&PLAN[..], &UPGRADE] {
            world.mqctl(command).expect(65).assert_stderr(&["StatefulSet \"mq\"", &path]);
        }
    }
    world.set_field("/values/tolerations", json!([]));
}

fn warning(world: &mut World) {
    let selector = json!({"beta.kubernetes.io/os": "linux"});
    world.set_field("/values/nodeSelector", selector);
    assert_plan_says(world, "warns about StatefulSet/mq: spec.template.spec.nodeSelector");
    world.set_field("/values/nodeSelector", json!({}));
}

fn webhook_is_down(world: &mut World) {
    let name = world.namespace.0.clone();
    let uid = world.namespace.object("namespace", &name)["metadata"]["uid"].clone();
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": name, "uid": uid});
    world.namespace.apply(&[json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": name, "ownerReferences": [owner]},
        "webhooks": [{
            "name": "down.example.com",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "clientConfig": {"service": {"namespace": name, "name": "gone"}},
            "rules": [{
                "apiGroups": ["", "apps"],
                "apiVersions": ["v1"],
                "operations": ["CREATE", "UPDATE"],
                "resources": ["pods", "statefulsets"],
            }],
        }],
    })]);
    until_pods_are_admitted(world, false);

    world.mqctl(&["restart", NAME, "--yes"]).expect(64).assert_stderr(&["down.example.com"]);

    world.set_field("/values/podLabels", json!({"team": "shop"}));
    let refused = world.mqctl(&UPGRADE).expect(75);
    refused.assert_stderr(&["is down", "down.example.com", "get validatingwebhookconfigurations,"]);
    let kinds = "validatingwebhookconfigurations,mutatingwebhookconfigurations";
    assert!(world.namespace.kubectl(&["get", kinds]).contains(&name));

    world.namespace.kubectl(&["delete", "validatingwebhookconfiguration", &name]);
    until_pods_are_admitted(world, true);
    world.mqctl(&PLAN).expect(0);
    world.set_field("/values/podLabels", json!({}));
}

fn until_pods_are_admitted(world: &World, are_admitted: bool) {
    world.namespace.until(
        "the change to the webhook applies",
        Duration::from_secs(60),
        |namespace| {
            let mut run = namespace.command(&["run", "test", "--image=none", "--dry-run=server"]);
            let stderr = run.output().expect("kubectl starts").stderr;
            String::from_utf8_lossy(&stderr).contains("down.example.com") != are_admitted
        },
    );
}

/// Helm 3 deploys a misspelled field without complaint.
fn dropped_field(world: &mut World) {
    set_toleration(world, "tolerationSecond", json!(60));
    let tolerations = format!("tolerations={}", world.profile["values"]["tolerations"]);
    let chart = world.chart().display().to_string();
    world
        .helm(&["upgrade", NAME, &chart, "--reuse-values", "--set-json", &tolerations, "--wait"])
        .expect(0);

    assert_plan_says(world, "tolerationSecond` has no effect");
}
