//! Runs `docs/tour.md` with fake versions of helm and kubectl, and compares the output.

use serde_json::{Value, json};

use super::examples::run_example;
use crate::fixtures::network::listen_on_node_port;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;
use crate::shown::{Page, stops};

/// Returns the manifest for this memory limit.
fn manifest(limit: &str, bytes: u32) -> String {
    let resources = format!("resources: {{limits: {{memory: {limit}}}}}");
    format!(
        "---\nkind: ConfigMap\nmetadata: {{name: prodmq-config}}\ndata:\n  10-defaults.conf: |\n    total_memory_available_override_value = {bytes}\n\
         ---\nkind: StatefulSet\nmetadata: {{name: prodmq}}\nspec:\n  replicas: 3\n  template:\n    spec:\n      \
         initContainers: [{{name: start-gate, {resources}}}]\n      containers: [{{name: rabbitmq, {resources}}}]\n  \
         volumeClaimTemplates: [{{metadata: {{name: data}}}}]\n"
    )
}

/// An empty cluster, an empty directory, and responses from brokers that have no queues.
pub fn world() -> World {
    let world = World::new();
    listen_on_node_port(&world);
    world.remove("work/profiles/prodmq.yaml");
    std::fs::remove_dir(world.path("work/profiles")).unwrap();
    for pod in PODS {
        let mut answer = objects::broker_status(pod);
        for count in ["queues", "leaders", "ready", "unacked"] {
            answer[count] = json!(0);
        }
        answer["activity"] = json!({"connections": 0, "published": 0, "delivered": 0});
        world.chart(&format!("answer.{pod}"), &answer);
        let mut status = objects::running(true);
        status["hostIP"] = json!("127.0.0.1");
        world.chart(&format!("pod.{pod}"), &objects::pod(pod, &status));
    }
    let log = "2026-01-01T00:00:00.000000000Z 2026-01-01 00:00:00+00:00 [info] <0.1.0> Server startup complete; 5 plugins started.\n";
    world.write("cluster/said.prodmq-0.1", log);
    world.write("cluster/manifest", &manifest("1Gi", 858_993_459));
    world
}

#[test]
fn tour_prints_the_documented_output() {
    let world = world();
    for stop in stops() {
        if stop.command.starts_with("mqctl upgrade") {
            add_default_memory(&world);
            world.object("next", &json!({"manifest": manifest("2Gi", 1_717_986_918)}));
        }
        run_example(&world, &stop);
    }
}

/// The stand-in's StatefulSet has no container.
fn add_default_memory(world: &World) {
    let set = std::fs::read(world.path("cluster/statefulset.prodmq")).unwrap();
    let mut set: Value = serde_json::from_slice(&set).unwrap();
    set["spec"]["template"]["spec"]["containers"] = json!([{
        "name": "rabbitmq",
        "resources": {"limits": {"memory": "1Gi"}},
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/rabbitmq"}],
    }]);
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    world.object("statefulset.prodmq", &set);
}

#[test]
fn output_in_the_readme_is_an_excerpt_of_the_tour() {
    let excerpts = Page::read("README.md").stops();
    assert!(!excerpts.is_empty());
    let mut tour = stops().into_iter();
    for excerpt in &excerpts {
        let stop = tour.find(|stop| stop.command == excerpt.command).expect(&excerpt.command);
        excerpt.assert_shown(&stop.shown.join("\n"));
    }
}
