//! `status`, `doctor`, `recover` and `list` agree on the verdict, even when all pods are ready.

use serde_json::{Value, json};

use crate::fixtures::brokers::{doctor_probe, with_doctor_probes};
use crate::fixtures::queues::unfinished_recreation;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// `prodmq-1` reports this about its clients.
fn serving(report: &Value) -> World {
    let world = with_doctor_probes(World::installed());
    let pod = PODS[1];

    let mut status = objects::broker_status(pod);
    status["serving"] = report.clone();
    world.object(&format!("answer.{pod}"), &status);
    let field = format!("\"login\":true,\"serving\":{report}");
    world.write(
        &format!("cluster/probe.{pod}"),
        &doctor_probe(pod, true).replace("\"login\":true", &field),
    );

    let mut set: Value = serde_json::from_str(
        &std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap(),
    )
    .unwrap();
    set["metadata"]["namespace"] = json!("rabbitmq");
    set["metadata"]["annotations"]["meta.helm.sh/release-name"] = json!("prodmq");
    set["spec"]["template"]["spec"]["containers"] =
        json!([{"name": "rabbitmq", "image": "rabbitmq:4.3.8"}]);
    world.object("statefulset.prodmq", &set);
    world
}

fn verdicts(world: &World) -> [Value; 4] {
    let json = |args: &[&str]| world.run(&[args, &["-o", "json"]].concat()).json();
    [
        json(&["status", "prodmq"])["verdict"].take(),
        json(&["doctor", "prodmq"])["verdict"].take(),
        json(&["recover", "prodmq", "--evidence-only"])["verdict"].take(),
        json(&["list"])["releases"][0]["verdict"].take(),
    ]
}

#[test]
fn status_and_doctor_use_the_same_exit_code() {
    let world = serving(&json!({"inMaintenance": true}));
    for command in ["status", "doctor"] {
        world.run(&[command, "prodmq"]).assert_exit(4);
    }
}

#[test]
fn list_suggests_nothing_for_a_healthy_release() {
    let page = |report: Value| serving(&report).run(&["list"]).assert_exit(0).stdout;

    let healthy = page(json!({}));
    assert!(healthy.contains(" healthy") && !healthy.contains("Next:"), "{healthy}");

    let unhealthy = page(json!({"inMaintenance": true}));
    assert!(unhealthy.contains("Next: mqctl doctor prodmq"), "{unhealthy}");
}

#[test]
fn all_commands_have_the_same_verdict() {
    assert_eq!(verdicts(&serving(&json!({}))), ["healthy"; 4]);

    for (report, code) in [
        (json!({"inMaintenance": true}), "MAINTENANCE"),
        (json!({"closedPorts": [5672]}), "LISTENER"),
        (json!({"amqpPorts": [5672], "loopbackPorts": [5672]}), "LOOPBACK"),
        (json!({"vhosts": 1, "closedVhosts": ["/"]}), "VHOST-CLOSED"),
        (json!({"otherData": [{"path": "/data/rabbit@old", "bytes": 4096}]}), "OTHER-DATA"),
    ] {
        let world = serving(&report);
        assert_eq!(verdicts(&world), ["unhealthy"; 4], "{code}");
        assert_eq!(
            world.run(&["doctor", "prodmq", "-o", "json"]).json()["findings"][0]["code"],
            code
        );
    }
}

#[test]
fn the_plan_to_reopen_a_listener_warns_about_the_restart() {
    let world = serving(&json!({"closedPorts": [5672]}));
    let run = world.run(&["recover", "prodmq", "--dry-run", "-o", "json"]);

    assert!(run.stdout.contains("Open the listeners on"), "{run}");
    assert_eq!(run.json()["explanations"][0]["about"], "Restarts", "{run}");

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    assert!(report["findings"][0]["risk"].as_str().unwrap().contains("restart"), "{report}");
}

#[test]
fn a_broker_without_users_is_not_healthy() {
    let world = unmanaged_release();
    let mut status = objects::broker_status(PODS[0]);
    status["login"] = json!(false);
    status["accounts"] = json!({
        "count": 0,
        "declared": {"name": "user", "exists": false, "hasPermissions": false},
        "nobodyHasPermissions": true,
        "importsDefinitions": true,
    });
    world.object("answer.prodmq-0", &status);

    let run = world.run(&["status"]).assert_exit(4);
    assert!(run.stdout.contains("has no users"), "{run}");
}

#[test]
fn a_closed_virtual_host_beside_an_open_one_is_a_warning() {
    let world = serving(&json!({"vhosts": 2, "closedVhosts": ["retired"]}));
    assert_eq!(verdicts(&world), ["healthy"; 4]);

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    assert_eq!(report["findings"][0]["code"], "VHOST-CLOSED");
    assert_eq!(report["findings"][0]["severity"], "warning");
}

#[test]
fn an_unfinished_recreation_explains_its_closed_virtual_host() {
    for (origin, words, finish) in [
        ("sync", "hasn't finished recreating 1 queue", "mqctl definitions sync prodmq"),
        ("scaleDown", "hasn't finished moving 1 queue", "mqctl upgrade prodmq"),
    ] {
        let recreation = unfinished_recreation(origin, "orders");
        let world = serving(&json!({"vhosts": 1, "closedVhosts": ["/"], "recreation": recreation}));

        for command in ["status", "doctor"] {
            let page = world.run(&[command, "prodmq"]).assert_exit(4).output();
            assert!(page.contains(words) && page.contains(finish), "{page}");
            assert!(!page.contains("VHOST-CLOSED") && !page.contains("vhost_limits"), "{page}");
        }
    }
}

#[test]
fn a_broker_that_cannot_tell_is_not_healthy() {
    assert_eq!(verdicts(&serving(&Value::Null)), ["unknown"; 4]);
}

#[test]
fn an_exchange_without_its_plugin_is_a_warning() {
    let world = with_doctor_probes(World::installed());
    let field = r#""login":true,"brokenExchanges":{"x-random":[["/","jobs"]]}"#;
    world.write(
        "cluster/probe.prodmq-0",
        &doctor_probe(PODS[0], true).replace(r#""login":true"#, field),
    );

    let page = world.run(&["doctor", "prodmq"]).stdout;
    for words in ["EXCHANGE-TYPE", "`jobs`", "`rabbitmq_random_exchange`"] {
        assert!(page.contains(words), "{page}");
    }
}

#[test]
fn an_unused_database_is_only_a_warning_if_it_may_be_a_copy() {
    for (place, verdict) in [("otherLayout", "unhealthy"), ("elsewhere", "healthy")] {
        let data = json!({"path": "/data/rabbit@old", "bytes": 4096, "place": place});
        let world = serving(&json!({"otherData": [data]}));
        assert_eq!(verdicts(&world), [verdict; 4]);

        let page = world.run(&["doctor", "prodmq"]).stdout;
        assert_eq!(page.matches("the data is in `/data/rabbit@old`").count(), 1, "{page}");
    }
}

#[test]
fn quorum_data_without_a_queue_is_reported_unless_a_minority_missed_the_deletion() {
    let cases: [(&[u64], u32, bool); 4] =
        [(&[0], 3, false), (&[0, 2], 3, true), (&[0, 30_000], 3, false), (&[0], 1, true)];
    for (creations, members, is_reported) in cases {
        let world = with_doctor_probes(World::installed());
        for (pod, created) in PODS.iter().zip(creations) {
            let orphan = json!({
                "queue": ["/", "late"], "path": "/q", "bytes": 9,
                "members": members, "created": created,
            });
            let field = format!(r#""login":true,"orphanedQueues":[{orphan}]"#);
            let output = doctor_probe(pod, true).replace(r#""login":true"#, &field);
            world.write(&format!("cluster/probe.{pod}"), &output);
        }

        let page = world.run(&["doctor", "prodmq"]).stdout;
        assert_eq!(page.contains("QQ-ORPHANED"), is_reported, "{page}");
    }
}
