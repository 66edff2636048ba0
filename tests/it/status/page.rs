//! How `mqctl status` shows queues, boot phases and exposed Services.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

fn with_queues(impaired: &Value) -> World {
    let world = World::installed();
    for (pod, size) in PODS.into_iter().zip([10, 300, 20]) {
        let mut answer = objects::broker_status(pod);
        let queue = |vhost, messages| json!({"vhost": vhost, "name": format!("q{messages}"), "messages": messages});
        answer["largest"] = json!([queue("/", size), queue("shop", size - 1)]);
        if pod == PODS[0] {
            answer["queueReport"] = json!({"total": 36, "impaired": impaired});
        }
        world.object(&format!("answer.{pod}"), &answer);
    }
    world
}

#[test]
fn queues_that_do_not_run_are_unhealthy() {
    let queue = |kind: &str, leader: Option<&str>, online: &[&str]| json!({"vhost": "/", "name": "q", "type": kind, "leader": leader, "members": ["a", "b", "c"], "online": online, "joining": []});
    let queues = [
        queue("classic", None, &[]),
        queue("quorum", Some("a"), &["a"]),
        queue("quorum", Some("a"), &["a", "b"]),
    ];
    let world = with_queues(
        &json!({"brokers": [], "running": [], "silent": [], "stoppedVhosts": [], "queues": queues}),
    );
    let run = world.run(&["status", "prodmq"]).assert_exit(4);
    let lines = run
        .stdout
        .lines()
        .filter(|line| line.starts_with("  queues") || line.starts_with("  largest"));
    assert_snapshot!(lines.collect::<Vec<_>>().join("\n"), @"
    queues        36: 34 running, 1 without a majority, 1 down
    largest       q300 300, q299 in shop 299, q20 20
    ");
    let json = world.run(&["status", "prodmq", "-o", "json"]).json();
    assert_eq!(json["queueStates"], json!({"running": 34, "minority": 1, "down": 1}));
}

#[test]
fn unread_queue_states_are_unknown() {
    let run = with_queues(&Value::Null).run(&["status", "prodmq"]).assert_exit(69);
    assert!(run.stdout.contains("the queue states"), "{run}");
}

#[test]
fn shows_the_phase_of_a_booting_broker() {
    let world = World::installed();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(false)));
    let line = "Waiting for Mnesia tables for 30000 ms, 7 retries left";
    world.respond("kubectl * logs *", 0, line, "");
    let run = world.run(&["status", "prodmq"]).assert_exit(4);
    assert!(
        run.stdout.contains("prodmq-1   waiting for tables from peers (retries left: 7)"),
        "{run}"
    );
}

#[test]
fn shows_an_open_service_of_the_chart() {
    let world = World::installed();
    let mut service = objects::service(&json!([{"name": "amqp", "port": 5672}]));
    service["spec"]["type"] = json!("LoadBalancer");
    service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    world.object("service.prodmq", &service);
    let run = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(run.stdout.contains("192.0.2.1:5672, through the chart's Service prodmq"), "{run}");
}
