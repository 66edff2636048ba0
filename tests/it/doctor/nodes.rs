//! What `doctor` learns from the brokers' nodes.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::fixtures::brokers::with_doctor_probes;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// Kubernetes 1.34.3 says this for a lost node, and for a node with any other taint.
const UNNAMED_TAINT: &str = "0/3 nodes are available: 1 node(s) had untolerated taint(s), \
                             2 node(s) didn't match PersistentVolume's node affinity.";
const HOSTNAME: &str = "kubernetes.io/hostname";

/// `prodmq-2` is waiting for a node whose `label` is `n3`.
fn waiting_for(label: &str) -> World {
    let world = with_doctor_probes(World::installed());
    let condition = json!({"type": "PodScheduled", "status": "False", "message": UNNAMED_TAINT});
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &json!({"conditions": [condition]})));
    world.remove("cluster/probe.prodmq-2");

    let mut claim = objects::claim("data-prodmq-2");
    claim["spec"]["volumeName"] = json!("pv-2");
    world.object("persistentvolumeclaim.data-prodmq-2", &claim);

    let mut volume = objects::named("PersistentVolume", "pv-2");
    let term = json!({"matchExpressions": [{"key": label, "operator": "In", "values": ["n3"]}]});
    volume["spec"] = json!({"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}});
    world.object("persistentvolume.pv-2", &volume);
    world
}

fn node(ready: &str, is_cordoned: bool) -> Value {
    json!({
        "kind": "Node", "metadata": {"name": "n3"}, "spec": {"unschedulable": is_cordoned},
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    })
}

fn findings(world: &World) -> Value {
    world.run(&["doctor", "prodmq", "-o", "json"]).json()["findings"].take()
}

#[test]
fn the_node_of_the_volume_decides_the_fix() {
    for (label, node, code, fix) in [
        (HOSTNAME, None, "NODE-LOST", "--strategy replace --broker prodmq-2"),
        (HOSTNAME, Some(node("Unknown", true)), "NODE-LOST", "--strategy replace"),
        (HOSTNAME, Some(node("True", true)), "UNSCHEDULABLE", "uncordon n3"),
        (HOSTNAME, Some(node("True", false)), "UNSCHEDULABLE", "describe node n3"),
        ("topology.kubernetes.io/zone", None, "UNSCHEDULABLE", "describe persistentvolume pv-2"),
    ] {
        let world = waiting_for(label);
        if let Some(node) = &node {
            world.object("node.n3", node);
        }

        let finding = &findings(&world)[0];
        assert_eq!(finding["code"], code, "{node:?}: {finding:#}");
        assert!(finding["fix"].as_str().unwrap().contains(fix), "{node:?}: {finding:#}");
    }
}

#[test]
fn finds_a_lost_node_whatever_the_scheduler_says() {
    let world = waiting_for(HOSTNAME);
    let message = "0/3 nodes are available: 3 node(s) had untolerated taint(s).";
    let condition = json!({"type": "PodScheduled", "status": "False", "message": message});
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &json!({"conditions": [condition]})));
    world.object("node.n3", &node("Unknown", false));
    assert_eq!(findings(&world)[0]["code"], "NODE-LOST");
}

#[test]
fn a_node_that_cannot_be_read_is_not_lost() {
    let world = waiting_for(HOSTNAME);
    world.respond("kubectl * get nodes *", 1, "", "Error from server (Forbidden): nodes");
    assert_eq!(findings(&world)[0]["code"], "UNSCHEDULABLE");
}

#[test]
fn reports_recent_events_of_the_node_of_a_broker() {
    for (node, year, is_reported) in [("n3", 2999, true), ("n3", 2020, false), ("n9", 2999, false)]
    {
        let world = with_doctor_probes(World::installed());
        let mut pod = objects::pod("prodmq-2", &objects::without_image());
        pod["spec"]["nodeName"] = json!("n3");
        world.object("pod.prodmq-2", &pod);

        let mut event = objects::named("Event", "oom");
        event["involvedObject"] = json!({"kind": "Node", "name": node});
        event["message"] = json!("System OOM encountered, victim process: beam.smp, pid: 7");
        event["lastTimestamp"] = json!(format!("{year}-01-01T00:00:00Z"));
        let list = json!({"kind": "List", "items": [event]}).to_string();
        world.respond("kubectl *--namespace default get events *", 0, &list, "");

        let findings = findings(&world).to_string();
        let title = "node n3 (hosting prodmq-2) ran out of memory";
        assert_eq!(findings.contains(title), is_reported, "{findings}");
    }
}

#[test]
fn a_slow_node_is_lost_only_without_its_heartbeat() {
    std::thread::scope(|scope| {
        for (year, verdict) in [(2020, "unhealthy"), (2999, "healthy")] {
            scope.spawn(move || {
                let report = with_slow_node(year);
                assert_eq!(report["verdict"], verdict, "{report:#}");
                assert_eq!(report["findings"][0]["code"] == "NODE-LOST", verdict == "unhealthy");
            });
        }
    });
}

/// Runs `doctor` while calls into `prodmq-2` hang for a while.
fn with_slow_node(year_of_heartbeat: u32) -> Value {
    let world = with_doctor_probes(World::installed());
    for pod in PODS {
        let file = world.path(&format!("cluster/pod.{pod}"));
        let mut object: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
        object["spec"]["nodeName"] = json!(format!("node-of-{pod}"));
        world.object(&format!("pod.{pod}"), &object);
    }

    let mut lease = objects::named("Lease", "node-of-prodmq-2");
    lease["spec"]["renewTime"] = json!(format!("{year_of_heartbeat}-01-01T00:00:00.000000Z"));
    world.object("lease.node-of-prodmq-2", &lease);
    world.write("hold", "kubectl * exec *prodmq-2 *");

    std::thread::scope(|scope| {
        let doctor = scope.spawn(|| world.run(&["doctor", "prodmq", "-o", "json"]).json());
        // Longer than mqctl waits for a kubelet, and shorter than it waits for a broker.
        let begun = Instant::now();
        while !doctor.is_finished() && begun.elapsed() < Duration::from_secs(25) {
            std::thread::sleep(Duration::from_millis(100));
        }

        fs::remove_file(world.path("hold")).unwrap();
        doctor.join().unwrap()
    })
}
