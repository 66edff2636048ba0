//! A broker isn't stopped while its node is cordoned, or for a volume that its node can't reach.

use serde_json::{Value, json};

use crate::drill::advice::shell;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::findings::until_first;
use crate::harness::messages::{drain, with_messages};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(super) fn tests() -> Vec<Test> {
    let test = Setup::builtin(Helm::Four, KHEPRI, 1).test(
        "scheduling: a cordoned node, and a volume out of reach",
        |world| {
            let password = with_messages(world);
            let pod = world.namespace.object("pod", "mq-0");
            let node = pod["spec"]["nodeName"].as_str().expect("the pod runs");

            on_a_cordoned_node(world, node);
            to_an_immediate_class(world, node);
            drain(world, &password);
        },
    );
    vec![test.long().alone().on_test_cluster("ipv4")]
}

fn on_a_cordoned_node(world: &mut World, node: &str) {
    world.set_field("/configuration", json!("heartbeat = 45"));
    let uid = world.namespace.object("pod", "mq-0")["metadata"]["uid"].take();
    let cordon = Cordon::of(world, node);

    // The namespace's admin can't read nodes.
    world.mqctl(&["restart", NAME, "--dry-run"]).expect(0);

    world.become_cluster_admin();
    world.mqctl(&["stop", NAME, "--dry-run"]).expect(0);
    world.mqctl(&["restart", NAME, "--yes"]).expect(78).assert_stderr(&["which is cordoned"]);
    let refused = world.mqctl(&UPGRADE).expect(78).assert_stderr(&["which is cordoned"]);

    let hint = hints::pasteable(&refused.stderr).next().expect("a hint");
    World::run(&mut shell(world, hint)).expect(0);

    // This time the plan passes, and the node is cordoned during the trial.
    let mut upgrade = world.start(&UPGRADE);
    upgrade.wait_for_stderr("Test the change", BOOT);
    world.namespace.kubectl(&["cordon", node]);
    upgrade.wait(BOOT).expect(78).assert_stderr(&["A trial broker started", "which is cordoned"]);
    assert_eq!(world.namespace.object("pod", "mq-0")["metadata"]["uid"], uid);

    // A drain doesn't ask mqctl.
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    let fix = until_first(world, "UNSCHEDULABLE")["findings"][0]["fix"].take();
    let fix = fix.as_str().expect("a fix");
    assert!(fix.contains(&format!("uncordon {node}")), "{fix}");
    World::run(&mut shell(world, fix)).expect(0);
    world.namespace.kubectl(&["wait", "--for=condition=Ready", "pod/mq-0", "--timeout=5m"]);
    drop(cordon);

    world.set_field("/configuration", json!(""));
}

/// A claim of such a class takes any volume that's available, wherever it is.
fn to_an_immediate_class(world: &mut World, node: &str) {
    let class = world.namespace.0.clone();
    let provisioner = world.namespace.object("storageclass", "standard")["provisioner"].take();
    let elsewhere = json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [node]});
    world.namespace.apply(&[
        json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": owned(world),
            "provisioner": provisioner, "volumeBindingMode": "Immediate",
        }),
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": owned(world),
            "spec": {
                "storageClassName": class, "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"], "local": {"path": "/never-mounted"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [elsewhere]}]}},
            },
        }),
    ]);
    world.set_field("/storage/class", json!(class));

    let pods = world.namespace.pods();
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&["a volume that can't be reached from"]);
    assert_eq!(world.namespace.pods(), pods);
    assert_eq!(world.namespace.list("pvc").len(), 1);

    // That volume is used up now, so the provisioner creates one for the node that mqctl names.
    world.mqctl(&UPGRADE).expect(0);
    assert_eq!(world.namespace.object("pvc", &world.claim(0))["spec"]["storageClassName"], class);
}

/// The metadata of a cluster-scoped object that's named after the namespace, and deleted with it.
fn owned(world: &World) -> Value {
    let name = &world.namespace.0;
    let uid = world.namespace.object("namespace", name)["metadata"]["uid"].take();
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": name, "uid": uid});
    json!({"name": name, "ownerReferences": [owner]})
}

/// Keeps a node cordoned until this value is dropped.
struct Cordon<'a>(&'a World, &'a str);

impl<'a> Cordon<'a> {
    fn of(world: &'a World, node: &'a str) -> Self {
        let cordon = Self(world, node);
        world.namespace.kubectl(&["cordon", node]);
        cordon
    }
}

impl Drop for Cordon<'_> {
    fn drop(&mut self) {
        self.0.namespace.kubectl(&["uncordon", self.1]);
    }
}
