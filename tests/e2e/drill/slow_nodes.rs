//! A broker's node takes longer to arrive than a pod may otherwise be stuck.

use std::time::Duration;

use serde_json::json;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const HELPER: &str = "mq-mqctl-reader-0";
const NODE_BOOT: Duration = Duration::from_secs(70);

pub(super) fn test() -> Test {
    let setup = Setup::builtin(Helm::Three, KHEPRI, 1);
    let test = setup.test("a helper pod waits for an autoscaler", waits_for_the_node);
    test.long().alone().on_test_cluster("ipv4")
}

/// A cordoned node stands in for the one that an autoscaler is starting.
struct Cordon<'a>(&'a World, String);

impl Drop for Cordon<'_> {
    fn drop(&mut self) {
        World::run(&mut self.0.namespace.command(&["uncordon", &self.1]));
    }
}

fn waits_for_the_node(world: &mut World) {
    world.install();
    let pod = world.namespace.object("pod", "mq-0");
    let cordon = Cordon(world, pod["spec"]["nodeName"].as_str().expect("a node").to_owned());
    world.namespace.kubectl(&["cordon", &cordon.1]);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    announce_node(world, "mq-0");

    let mut recover = world.start(&["recover", NAME, "--evidence-only", "--yes"]);
    announce_node(world, HELPER);
    recover.wait_for_stderr("waiting for a new node", BOOT);
    std::thread::sleep(NODE_BOOT);
    drop(cordon);

    let run = recover.wait(BOOT).expect(0).assert_stderr(&["Read 1 of 1 volume"]);
    assert!(!run.stdout.contains("can't start"), "{}", run.summary());
}

fn announce_node(world: &World, pod: &str) {
    world.namespace.until("the pod is unschedulable", BOOT, |namespace| {
        namespace.object("pod", pod)["status"]["conditions"][0]["reason"] == "Unschedulable"
    });

    let uid = &world.namespace.object("pod", pod)["metadata"]["uid"];
    world.namespace.apply(&[json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": format!("{pod}-scale-up")},
        "involvedObject": {"kind": "Pod", "namespace": world.namespace.0, "name": pod, "uid": uid},
        "type": "Normal",
        "reason": "TriggeredScaleUp",
    })]);
}
