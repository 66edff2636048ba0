//! An interrupted Helm operation on an external chart, and fields that were changed outside Helm.

use serde_json::json;

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::releases::DEPLOYED_MANIFEST;
use crate::harness::world::World;

const STATUSES: [(&str, &str); 4] = [
    ("pending-install", "uninstall"),
    ("uninstalling", "uninstall"),
    ("pending-upgrade", "rollback"),
    ("pending-rollback", "rollback"),
];

fn cut_short(chart: &str, version: &str, status: &str) -> World {
    let world = World::installed();
    use_external_chart(&world, chart, "");
    let mut listed = external_release(version);
    listed["status"] = status.into();
    world.object("release", &listed);
    world
}

#[test]
fn clears_a_pending_release_of_an_external_chart() {
    for (chart, version) in [("stable", "6.18.2"), ("bitnami", "16.0.16")] {
        for (status, clears) in STATUSES {
            let run = cut_short(chart, version, status)
                .run(&["install", "prodmq", "--yes"])
                .assert_exit(0);
            let verbs = run.changing_verbs();
            assert_eq!(
                (verbs[0], verbs.contains(&"upgrade")),
                (clears, true),
                "{chart} {status}: {run}"
            );
            let unlock = cut_short(chart, version, status)
                .run(&["abandon", "prodmq", "--yes"])
                .assert_exit(0);
            assert_eq!(unlock.changing_verbs(), [clears], "{chart} {status}: {unlock}");
        }
    }
}

#[test]
fn takes_ownership_of_changed_fields_in_external_charts() {
    for (chart, version) in [("stable", "6.18.2"), ("bitnami", "16.0.16")] {
        let world = World::installed();
        use_external_chart(&world, chart, "");
        world.object("release", &external_release(version));
        world.write("cluster/manifest", DEPLOYED_MANIFEST);
        world.object("next", &json!({"manifest": DEPLOYED_MANIFEST}));
        let patched = "Apply failed with 1 conflict: conflict with \"kubectl-patch\" using policy/v1: .spec.maxUnavailable";
        world.write("cluster/dry-run.PodDisruptionBudget", patched);
        let scaled = "Apply failed with 1 conflict: conflicts with \"kubectl\" with subresource \"scale\" using apps/v1:\n- .spec.replicas";
        world.write("cluster/dry-run.StatefulSet", scaled);
        let plan = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
        for words in [
            "Reset 2 fields",
            ".spec.maxUnavailable  (changed by kubectl-patch)",
            ".spec.replicas  (changed by kubectl)",
        ] {
            assert!(plan.contains(words), "{chart}: {plan}");
        }
        let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
        assert_eq!(run.changing_verbs(), ["apply", "upgrade"], "{chart}: {run}");
    }
}

/// The chart is old. mqctl rejects it before it sends anything.
#[test]
fn rejects_a_removed_api_in_a_new_revision() {
    let world = World::installed();
    use_external_chart(&world, "stable", "");
    world.object("release", &external_release("6.18.2"));
    let manifest = DEPLOYED_MANIFEST.replace("kind: Pod", "apiVersion: policy/v1beta1\nkind: Pod");
    world.object("next", &json!({"manifest": manifest}));
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    let reason = r#"no matches for kind "PodDisruptionBudget" in version "policy/v1beta1""#;
    assert!(run.stderr.contains(reason), "{run}");
}
