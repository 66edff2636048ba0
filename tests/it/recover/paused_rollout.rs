//! Outages while a partition or `OnDelete` keeps the pods on two revisions.

use serde_json::{Value, json};

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{all_brokers_waiting, stopped_on_chart, two_nodes_lost};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;
use crate::recover::repair::refused_step;

fn partition(ordinal: usize) -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"partition": ordinal}})
}

fn read(world: &World, object: &str) -> Value {
    let bytes = std::fs::read(world.path(&format!("cluster/{object}"))).unwrap();
    serde_json::from_slice(&bytes).unwrap()
}

/// Only `prodmq-2` has the new revision.
fn paused(world: World, strategy: Value) -> World {
    let mut set = read(&world, "statefulset.prodmq");
    set["spec"]["updateStrategy"] = strategy;
    set["status"]["currentRevision"] = json!("old");
    set["status"]["updateRevision"] = json!("new");
    world.object("statefulset.prodmq", &set);

    for (name, revision) in PODS.iter().zip(["old", "old", "new"]) {
        let file = format!("pod.{name}");
        let mut pod = read(&world, &file);
        pod["metadata"]["labels"]["controller-revision-hash"] = json!(revision);
        world.object(&file, &pod);
    }
    world
}

#[test]
fn force_boot_stays_out_of_the_pod_template() {
    for (method, strategy) in
        [("chart", partition(2)), ("statefulset", json!({"type": "OnDelete"}))]
    {
        let world = paused(stopped_on_chart("stable"), strategy);
        let force = ["force-boot", "prodmq", "--broker", "2", "--method", method, "--dry-run"];

        let run = world.run(&force).assert_exit(0);
        assert!(run.stderr.contains("using `--method file`"), "{run}");
        assert!(run.stdout.contains("force_load file and restarts the container"), "{run}");
    }
}

#[test]
fn recreates_the_statefulset_only_if_a_pod_would_go_back() {
    for (ordinal, is_recreated) in [(2, false), (3, true)] {
        let world = paused(all_brokers_waiting(), partition(ordinal));
        let story = recovery_summary(&world.run(&RECOVER_AUTO).assert_exit(0));

        let (before, _) = story.split_once("pod/prodmq-0").expect(&story);
        assert_eq!(before.contains("--cascade=orphan"), is_recreated, "{story}");

        let set = read(&world, "statefulset.prodmq");
        assert_eq!(set["spec"]["updateStrategy"], partition(ordinal));
    }
}

#[test]
fn a_repair_reaches_the_pods_below_the_partition() {
    let story =
        recovery_summary(&paused(refused_step(), partition(2)).run(&RECOVER_AUTO).assert_exit(0));
    assert!(story.contains("--cascade=orphan"), "{story}");
}

#[test]
fn can_give_up_on_a_blocked_pod_below_the_partition() {
    let world = two_nodes_lost();
    let mut status = objects::unscheduled();
    status["conditions"][0]["message"] =
        "0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector.".into();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &status));

    let force = ["force-boot", "prodmq", "--broker", "0", "--dry-run"];
    let plan = paused(world, partition(2)).run(&force).assert_exit(0);
    assert!(plan.stdout.contains("continue without prodmq-1, prodmq-2"), "{plan}");
}
