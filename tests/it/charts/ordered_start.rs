//! `stop`, `start` and reinstalls on a third-party chart whose pods start in order.

use serde_json::{Value, json};

use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::cluster::{edit_object, stateful_set_with_policy};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// No pod is ready, and only the first exists.
fn stalled(evidence: &Value) -> World {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", false));

    PODS[1..].iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));
    world.write(
        "cluster/log.prodmq-0",
        &with_pod_prefix("prodmq-0", "starting Ra system: coordination"),
    );
    world.answer("*mqctl_cluster:evidence*", evidence);
    world
}

#[test]
fn a_resumed_start_creates_the_peers_only_if_that_is_safe() {
    for uses_khepri in [true, false] {
        let world = stalled(&json!({"running": false, "khepri": uses_khepri}));
        world.respond("kubectl * scale *", 0, "", "");
        world.respond("kubectl * create *pod-index*", 0, "{}", "");

        let run = world.run(&["start", "prodmq", "--yes", "--timeout", "2s"]);
        assert_eq!(run.stderr.contains("Started prodmq-2 early"), uses_khepri, "{run}");
    }
}

#[test]
fn a_stop_outlasts_a_short_grace_period() {
    for (seconds, is_extended) in [(10, true), (30, false)] {
        let world = World::installed();
        edit_object(&world, "statefulset.prodmq", |set| {
            set["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = seconds.into();
        });

        let run = world.run(&["stop", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
        let position = |pattern| run.calls.iter().position(|call| call.fits(pattern));
        let deletion = position("kubectl * delete * --grace-period 60 * pod/prodmq-2");
        assert_eq!(deletion.is_some(), is_extended, "{run}");
        assert!(deletion < position("kubectl * scale *"), "{run}");
    }
}

#[test]
fn a_stop_deletes_the_pods_that_kubernetes_would_keep() {
    let world = stalled(&json!({"running": true}));
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(true)));

    let run =
        world.run(&["stop", "prodmq", "--confirm", "prodmq", "--timeout", "20s"]).assert_exit(0);
    assert!(run.calls.iter().any(|call| call.fits("kubectl * delete * pod/prodmq-1")), "{run}");
}
