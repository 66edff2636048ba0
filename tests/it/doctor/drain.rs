//! Whether a node can be drained, and why a drain hangs.

use insta::assert_snapshot;
use mqctl::system::timestamp::Timestamp;
use serde_json::{Value, json};

use crate::fixtures::cluster::{edit_object, now_as_rfc3339};
use crate::fixtures::releases::on_three_nodes;
use crate::harness::world::World;

fn draining(budgets: &[(&str, Value)]) -> World {
    let world = on_three_nodes();
    edit_object(&world, "node.worker-2", |node| node["spec"] = json!({"unschedulable": true}));
    for (name, status) in budgets {
        let selector =
            json!({"matchExpressions": [{"key": "role", "operator": "In", "values": ["bus"]}]});
        let budget =
            json!({"metadata": {"name": name}, "spec": {"selector": selector}, "status": status});
        world.object(&format!("poddisruptionbudget.{name}"), &budget);
    }
    world
}

fn budget(allowed: u32, healthy: u32, desired: u32) -> Value {
    json!({"disruptionsAllowed": allowed, "currentHealthy": healthy, "desiredHealthy": desired, "expectedPods": 3})
}

fn finding(world: &World, code: &str) -> Value {
    world.run(&["doctor", "prodmq", "--only", code, "-o", "json"]).json()["findings"][0].clone()
}

#[test]
fn status_says_which_brokers_can_stop() {
    let world = on_three_nodes();
    let page = world.run(&["status", "prodmq"]).stdout;
    assert_snapshot!(page.split("\n\n").nth(2).unwrap(), @"
    broker     node       zone   safe to stop
    prodmq-0   worker-1   a      yes, but the classic queue `thumbs` will be unavailable
    prodmq-1   worker-2   b      no: `orders` would lose its majority
    prodmq-2   worker-3   c      no: `orders` would lose its majority
    ");

    let broker = world.run(&["status", "prodmq", "-o", "json"]).json()["nodes"][1].take();
    let facts = json!([broker["node"], broker["zone"], broker["safeToStop"]]);
    assert_eq!(facts, json!(["worker-2", "b", false]));
}

#[test]
fn no_broker_is_safe_to_stop_while_another_one_stops() {
    let world = on_three_nodes();
    edit_object(&world, "pod.prodmq-1", |pod| {
        pod["metadata"]["deletionTimestamp"] = json!(now_as_rfc3339());
    });

    let broker = world.run(&["status", "prodmq", "-o", "json"]).json()["nodes"][0].take();
    assert_eq!(broker["stopEffect"], "prodmq-1 is already stopping");
}

#[test]
fn status_needs_no_permission_for_nodes_and_never_guesses() {
    let world = on_three_nodes();
    world.respond("kubectl * node/worker-1*", 1, "", "Error from server (Forbidden)");
    edit_object(&world, "answer.prodmq-0", |status| {
        status["queueReport"]["impaired"] = Value::Null;
    });

    let broker = world.run(&["status", "prodmq", "-o", "json"]).json()["nodes"][0].take();
    let facts = json!([broker["node"], broker["zone"], broker["safeToStop"]]);
    assert_eq!(facts, json!(["worker-1", null, null]));
}

#[test]
fn explains_a_budget_that_holds_up_a_drain() {
    for (budgets, fix) in [
        (vec![("mq", budget(0, 3, 3))], "patch poddisruptionbudget mq"),
        (vec![("mq", budget(0, 2, 2))], "doctor prodmq --wait"),
        (vec![("mq", budget(1, 3, 2)), ("all", budget(1, 3, 2))], "delete poddisruptionbudget"),
    ] {
        let finding = finding(&draining(&budgets), "PDB-DRAIN");
        assert_eq!(finding["subjects"], json!(["prodmq-1"]), "{finding:#}");
        assert!(finding["fix"].as_str().unwrap().contains(fix), "{finding:#}");
    }
    assert_eq!(finding(&draining(&[("mq", budget(1, 3, 2))]), "PDB-DRAIN"), Value::Null);
}

#[test]
fn explains_a_hook_that_waits() {
    let terminating_for = |seconds: i64| {
        let world = on_three_nodes();
        let end = Timestamp(Timestamp::read(&now_as_rfc3339()).unwrap().0 + 600 - seconds);
        edit_object(&world, "pod.prodmq-1", |pod| {
            pod["metadata"]["deletionTimestamp"] = json!(end.to_string());
            pod["metadata"]["deletionGracePeriodSeconds"] = json!(600);
            pod["spec"]["containers"][0]["lifecycle"] =
                json!({"preStop": {"exec": {"command": ["wait"]}}});
        });
        finding(&world, "PRE-STOP")
    };

    let finding = terminating_for(90);
    assert_eq!(finding["evidence"][0], "safe to stop: no: `orders` would lose its majority");
    assert_eq!(terminating_for(-30), Value::Null);
}
