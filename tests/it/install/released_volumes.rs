//! An install beside the volumes of a deleted namespace. An end-to-end test runs the commands.

use serde_json::{Value, json};

use crate::fixtures::assertions::assert_refusal;
use crate::harness::world::World;

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const LIST: &str = "kubectl * get persistentvolumes *";

fn volume(name: &str, created: &str) -> Value {
    json!({
        "kind": "PersistentVolume", "metadata": {"name": name, "creationTimestamp": created},
        "spec": {
            "claimRef": {"namespace": "rabbitmq", "name": "data-prodmq-1"},
            "persistentVolumeReclaimPolicy": "Retain",
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "8Gi"},
        },
        "status": {"phase": "Released"},
    })
}

fn beside(volumes: &[Value]) -> World {
    let world = World::with_secrets();
    world.respond(LIST, 0, &json!({"items": volumes}).to_string(), "");
    world
}

#[test]
fn starting_empty_needs_the_release_name() {
    let world = beside(&[
        volume("pv-new", "2026-02-01T00:00:00Z"),
        volume("pv-old", "2026-01-01T00:00:00Z"),
    ]);
    let refusal = assert_refusal(&world.run(&INSTALL), 64);
    for words in
        ["data-prodmq-1 will start empty", "patch persistentvolume pv-new", "older volume, pv-old"]
    {
        assert!(refusal.contains(words), "{words}: {refusal}");
    }
    assert!(!refusal.contains("patch persistentvolume pv-old"), "{refusal}");

    world.run(&["install", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    world.run(&INSTALL).assert_exit(0);
}

#[test]
fn other_volumes_do_not_count() {
    let edits = [
        ("/spec/claimRef/namespace", "shop"),
        ("/spec/claimRef/name", "data-prodmq-next-1"),
        ("/spec/persistentVolumeReclaimPolicy", "Delete"),
        ("/status/phase", "Available"),
    ];
    let volumes = edits.map(|(field, value)| {
        let mut other = volume("pv", "2026-01-01T00:00:00Z");
        *other.pointer_mut(field).unwrap() = json!(value);
        other
    });
    beside(&volumes).run(&INSTALL).assert_exit(0);
}

#[test]
fn goes_on_if_the_user_may_not_list_volumes() {
    let world = World::with_secrets();
    world.respond(LIST, 1, "", "Error from server (Forbidden): persistentvolumes is forbidden");
    world.run(&INSTALL).assert_exit(0);
}
