//! Errors before any change: they name the object, suggest a fix, and have the documented exit
//! code.

use serde_json::json;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![Test::new("rejected: storage class, context, address", || refusals(Helm::Three))]
}

fn refusals(helm: Helm) {
    storage_class(helm);
    other_context(helm);
    unreachable(helm);
}

fn storage_class(helm: Helm) {
    let mut world = World::new("refused: class", helm, KHEPRI, 1);
    let listed = world.namespace.kubectl(&[
        "get",
        "storageclasses",
        "--output",
        "jsonpath={.items[*].metadata.name}",
    ]);
    world.set_field("/storage/class", "no-such-class".into());
    let ran = world
        .mqctl(&["install", NAME, "--yes"])
        .expect(78)
        .assert_stderr(&["`no-such-class`", "nothing was changed"]);
    for class in listed.split_whitespace() {
        assert!(
            ran.stderr.contains(class),
            "StorageClass {class} is not listed: {}",
            ran.summary()
        );
    }
    world.assert_nothing_changed();

    // A volume that was created by hand needs no StorageClass.
    let name = world.namespace.0.clone();
    let spec = json!({"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
        "storageClassName": name, "hostPath": {"path": "/tmp/by-hand"}});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec});
    let file = world.root().join("volume.json");
    std::fs::write(&file, volume.to_string()).expect("a manifest");
    world.namespace.kubectl(&["create", "--filename", &file.to_string_lossy()]);
    let volume = format!("persistentvolume/{name}");
    world.namespace.kubectl(&["wait", "--for=jsonpath={.status.phase}=Available", &volume]);

    world.set_field("/storage/class", name.into());
    let planned = world.mqctl(&["plan", NAME]);
    world.namespace.kubectl(&["delete", &volume]);
    planned.expect(0);
}

fn other_context(helm: Helm) {
    let mut world = World::new("refused: context", helm, KHEPRI, 1);
    world.set_field("/context", "no-such-context".into());
    for args in [&["install", NAME, "--yes"][..], &["status", NAME], &["delete", NAME, "--yes"]] {
        world.mqctl(args).expect(78).assert_stderr(&["no-such-context", "hint: "]);
    }
    world.assert_nothing_changed();
}

/// Uses a local port without a server.
fn unreachable(helm: Helm) {
    let mut world = World::new("refused: address", helm, KHEPRI, 1);
    let file = world.root().join("kubeconfig");
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "gone",
        "clusters": [{"name": "gone", "cluster": {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "gone", "user": {"token": "none"}}],
        "contexts": [{"name": "gone", "context": {"cluster": "gone", "user": "gone"}}],
    });
    std::fs::write(&file, config.to_string()).expect("a kubeconfig");
    world.kubeconfig = Some(file);
    for args in [&["install", NAME, "--yes"][..], &["status", NAME], &["delete", NAME, "--yes"]] {
        world.mqctl(args).expect(69).assert_stderr(&["127.0.0.1:1", "hint: "]);
    }
    world.assert_nothing_changed();
}
