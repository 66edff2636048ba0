//! An interrupted Helm operation on an external chart, and fields that were changed outside Helm.

use crate::fixtures::charts::{external_release, use_external_chart};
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
        let said = "error: Apply failed with 2 conflicts: conflict with \"kubectl-patch\" using policy/v1: .spec.maxUnavailable\nconflicts with \"kubectl\" with subresource \"scale\" using apps/v1:\n- .spec.replicas\n";
        world.write("cluster/conflicts", said);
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
    let words = "error: resource mapping not found for name: \"prodmq\" namespace: \"\" from \"STDIN\": no matches for kind \"PodDisruptionBudget\" in version \"policy/v1beta1\"";
    world.write("cluster/conflicts", words);
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("no matches for kind"), "{run}");
}
