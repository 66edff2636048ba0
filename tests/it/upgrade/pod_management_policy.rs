//! The immutable pod management policy: the error when it changes, and how to apply the change.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::charts::stable_with_parallel_pods;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::harness::world::World;

const LINE: &str = ", podManagementPolicy: Parallel";

/// The profile has the new policy, and the StatefulSet still has the old one.
fn in_order() -> World {
    let world = stable_with_parallel_pods(LINE);
    let mut set = stateful_set_with_policy("OrderedReady", false);
    set["status"]["readyReplicas"] = 3.into();
    world.object("statefulset.prodmq", &set);
    let manifest = |policy: &str| {
        format!(
            "---\nkind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  podManagementPolicy: {policy}\n  replicas: 3\n"
        )
    };
    world.write("cluster/manifest", &manifest("OrderedReady"));
    world.write("cluster/next", &json!({"manifest": manifest("Parallel")}).to_string());
    world
}

#[test]
fn upgrade_explains_how_to_change_pod_management() {
    let world = in_order();
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: StatefulSet `prodmq`: cannot change spec.podManagementPolicy from OrderedReady to Parallel, because the field is immutable; nothing was changed
    hint: mqctl upgrade prodmq --recreate-statefulset
          # keeps pods and volumes
    hint: or restore the old value in the profile
    see: mqctl explain IMMUTABLE
    ");
    world.remove("cluster/statefulset.prodmq");
    let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("spec.podManagementPolicy: OrderedReady -> Parallel"), "{run}");
}
