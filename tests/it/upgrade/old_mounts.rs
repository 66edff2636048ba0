//! What old pods mount stays until the rollout ends, and no longer.

use serde_json::json;

use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::harness::objects;
use crate::harness::world::World;

const FROZEN_COPY: &str = "cluster/configmap.prodmq-mqctl-config-old";

fn manifest(checksum: &str) -> String {
    let copy = json!({"name": format!("prodmq-mqctl-config-{checksum}"), "optional": true});
    let volumes = json!([{"name": "config", "projected": {"sources": [{"configMap": copy}]}}]);
    DEPLOYED_MANIFEST.replace("containers:", &format!("volumes: {volumes}\n      containers:"))
}

#[test]
fn configuration_is_frozen_for_the_length_of_a_rollout() {
    let world = with_next_manifest(&manifest("new").replace("heartbeat = 60", "heartbeat = 30"));
    world.write("cluster/manifest", &manifest("old"));
    let run = world.run(&UPGRADE).assert_exit(0);

    let freeze = run.calls.iter().find(|call| call.stdin.contains("mqctl/kept-for")).unwrap();
    assert!(freeze.stdin.contains("heartbeat = 60") && !freeze.stdin.contains("20-cluster.conf"));
    assert!(!world.path(FROZEN_COPY).exists());
}

#[test]
fn delete_removes_the_frozen_copy() {
    let world = World::installed();
    let mut copy = objects::named("ConfigMap", "prodmq-mqctl-config-old");
    copy["metadata"]["labels"] =
        json!({"mqctl/kept-for": "prodmq", "app.kubernetes.io/managed-by": "mqctl"});
    world.write(FROZEN_COPY, &copy.to_string());

    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    assert!(!world.path(FROZEN_COPY).exists());
}
