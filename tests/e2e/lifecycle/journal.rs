//! The journal on a real cluster: forged copies, and how `abandon` handles interrupted commands.

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::kill_after;
use crate::harness::outage::AUTO;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const ABANDON: [&str; 4] = ["abandon", NAME, "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1).test("journal: forged and genuine copies", copies),
        Setup::builtin(Helm::Four, KHEPRI, 3)
            .test("journal: a forgotten broker, Khepri", forgotten_broker)
            .long(),
    ]
}

/// Writes a journal with this saved StatefulSet.
fn forge(world: &World, set: &Value) {
    let recovery = json!({"strategy": "together", "details": {}, "statefulSet": set});
    let labels = json!({"app.kubernetes.io/managed-by": "mqctl"});
    let journal = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "mq-mqctl-journal", "labels": labels},
        "data": {"format": "1", "journal.json": json!({"recovery": recovery}).to_string()},
    });

    world.namespace.kubectl(&["delete", "configmap", "mq-mqctl-journal", "--ignore-not-found"]);
    world.namespace.apply(&[journal]);
}

fn copies(world: &mut World) {
    // A forged journal is a way to borrow an administrator's rights.
    world.become_cluster_admin();

    world.install();
    let pods = world.namespace.pods();
    let live = world.namespace.object("statefulset", NAME);
    let genuine = json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {
            "name": NAME,
            "labels": live["metadata"]["labels"],
            "annotations": live["metadata"]["annotations"],
        },
        "spec": live["spec"],
    });

    let marker = format!("{}-marker", world.namespace.0);
    let mut list = genuine.clone();
    list["apiVersion"] = "v1".into();
    list["kind"] = "List".into();
    list["items"] =
        json!([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": marker}}]);
    let mut privileged = genuine.clone();
    privileged["spec"]["template"]["spec"]["hostPID"] = true.into();

    world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=orphan"]);
    for hostile in [list, privileged] {
        forge(world, &hostile);
        let recovered = world.mqctl(&[&AUTO[..], &["--timeout", "5s"]].concat());
        let created =
            world.namespace.kubectl(&["delete", "namespace", &marker, "--ignore-not-found"]);
        assert_eq!(created, "");
        recovered.expect(78).assert_stderr(&["the journal for `mq` is damaged"]);

        world.mqctl(&ABANDON).expect(0);
        assert!(world.namespace.object("statefulset", NAME).is_null());
    }

    // Kubernetes still has the revision that proves this one is genuine.
    forge(world, &genuine);
    world.mqctl(&ABANDON).expect(0);
    world.assert_healthy();
    assert_eq!(world.namespace.pods(), pods);
}

fn forgotten_broker(world: &mut World) {
    world.install();
    let scale_down = ["upgrade", NAME, "--confirm", NAME];
    let size =
        |world: &World| world.namespace.object("statefulset", NAME)["spec"]["replicas"].clone();

    // With the right timing, the kill lands before the StatefulSet is scaled. A recovery and
    // `abandon` must both bring the broker back.
    for recovery_hint in [&ABANDON[..], &AUTO] {
        world.set_field("/replicas", 1.into());
        kill_after(world, &scale_down, "Removed mq-2 from the cluster");
        assert_eq!(size(world), 3, "the kill came too late");
        world.set_field("/replicas", 3.into());

        world.mqctl(recovery_hint).expect(0);
        world.mqctl(&ABANDON).expect(0);
        world.assert_healthy();
    }

    let history = world.mqctl(&["status", NAME, "-v"]).expect(0).stdout;
    assert!(history.contains("replicas: 3 -> 1") && history.contains("interrupted"), "{history}");
}
