//! Brokers that were given up may still be running, and the record of them may be wrong.

use serde_json::{Value, json};

use crate::fixtures::commands::{FORCE_BOOT, RECOVER_AUTO};
use crate::fixtures::outages::{RUNNING_VM, mnesia_probe, two_brokers_given_up, two_nodes_lost};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const REPLACE: [&str; 6] = ["recover", "prodmq", "--strategy", "replace", "--confirm", "prodmq"];
const LONG_AGO: &str = "2020-01-01T00:00:00Z";
const ADDRESS: &str = "10.0.2.7";

/// `prodmq-1` and `prodmq-2` were last seen running on `node-b`, which has stopped responding.
fn cut_off() -> World {
    let world = two_nodes_lost();
    for pod in &PODS[1..] {
        let mut status = objects::running(true);
        status["phase"] = json!("Running");
        status["podIP"] = json!(ADDRESS);
        status["conditions"] = json!([
            {"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"},
        ]);
        let mut object = objects::pod(pod, &status);
        object["spec"]["nodeName"] = json!("node-b");
        world.object(&format!("pod.{pod}"), &object);
    }

    // Otherwise the stand-in would start them again, in spite of the hold.
    for pod in &PODS[1..] {
        world.remove(&format!("chart/pod.{pod}"));
    }

    answer_alone(&world);
    world
}

fn answer_alone(world: &World) {
    let members = json!(["rabbit@prodmq-0"]);
    let queues = json!({
        "brokers": members, "running": members, "silent": [], "stoppedVhosts": [], "queues": [],
    });
    world.answer("*queues:list*", &queues);
}

fn given_up_while_cut_off() -> World {
    let world = cut_off();
    world.run(&FORCE_BOOT).assert_exit(3);
    world
}

#[test]
fn the_data_check_does_not_wait_for_pods_on_lost_nodes() {
    let world = cut_off();
    world.refuse("* prodmq-0 *mqctl_contents:read", "timeout");

    world.command(&FORCE_BOOT).output().unwrap();
    let counts = PODS.map(|pod| world.count_calls(&format!("* {pod} *mqctl_contents:read")));
    assert!(counts[0] > 0 && counts[1..] == [0, 0], "{counts:?}");
}

fn hold_on_node(world: &World, node: &str) {
    hold_since(world, node, LONG_AGO);
}

fn hold_since(world: &World, node: &str, time: &str) {
    let gate = json!({"name": "start-gate", "state": {"running": {"startedAt": time}}});
    let held = json!({"initContainerStatuses": [gate]});
    for pod in &PODS[1..] {
        let mut object = objects::pod(pod, &held);
        object["spec"]["initContainers"] = json!([{"name": "start-gate"}]);
        object["spec"]["nodeName"] = json!(node);
        world.object(&format!("pod.{pod}"), &object);
        world.chart(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(true)));
    }
}

/// Rewrites the survivor's probe with more sections, and more fields in its VM's response.
fn survivor_reports(world: &World, sections: &str, fields: &str) {
    let vm = RUNNING_VM.replace("\"downs\"", &format!("{fields}\"downs\""));
    let probe = mnesia_probe("prodmq-0", &PODS[..1], &[], &(sections.to_owned() + &vm));
    world.write("cluster/probe.prodmq-0", &probe);
}

#[test]
fn is_stored_before_any_membership_changes() {
    let run = cut_off().run(&FORCE_BOOT).assert_exit(3);
    let stored = run.calls.iter().position(|call| call.stdin.contains("file:eval")).unwrap();

    let changes = ["mqctl_survivors:boot", "mqctl_survivors:take_over"];
    for change in changes {
        let index = run.calls.iter().position(|call| call.function() == Some(change)).unwrap();
        assert!(stored < index && run.calls[index].input()["fence"].is_string(), "{change}");
    }
    assert!(run.stderr.contains("go on confirming"), "{run}");
}

#[test]
fn the_plan_says_if_a_restart_would_open_it() {
    let world = cut_off();
    assert!(!world.copy().run(&FORCE_BOOT).stderr.contains("the fence opens"));

    survivor_reports(&world, "\n@@ forgets-fence\n", "");
    assert!(world.run(&FORCE_BOOT).stderr.contains("the fence opens"));
}

#[test]
fn an_open_fence_is_reported_and_closed_without_a_second_recovery() {
    let world = two_brokers_given_up();
    survivor_reports(&world, "", "\"fenced\":[],");
    let mut status = objects::broker_status("prodmq-0");
    status["fenced"] = json!([]);
    world.object("answer.prodmq-0", &status);
    assert!(world.run(&["status", "prodmq"]).stdout.contains("is open on prodmq-0"));

    let run = world.run(&RECOVER_AUTO).assert_exit(3);
    assert!(run.calls.iter().any(|call| call.function() == Some("mqctl_fence:close")), "{run}");
    assert!(!run.stderr.contains("DESTRUCTIVE"), "{run}");
}

#[test]
fn stays_closed_until_the_old_processes_are_known_to_be_gone() {
    let node = |spec: Value, ready: &str| {
        let status = json!({"conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": LONG_AGO}]});
        json!({"kind": "Node", "metadata": {"name": "node-b"}, "spec": spec, "status": status})
    };
    let out_of_service = json!({"taints": [{"key": "node.kubernetes.io/out-of-service"}]});
    let cases = [
        (None, "node-c", 78),
        (Some(node(json!({}), "Unknown")), "node-c", 78),
        (Some(node(json!({}), "True")), "node-c", 0),
        (Some(node(out_of_service, "Unknown")), "node-c", 0),
        (None, "node-b", 0),
    ];

    for (node, new_pods_node, code) in cases {
        let world = given_up_while_cut_off();
        hold_on_node(&world, new_pods_node);
        if let Some(node) = node {
            world.object("node.node-b", &node);
        }

        let run = world.run(&REPLACE).assert_exit(code);
        let lifts = run.calls.iter().any(|call| call.function() == Some("mqctl_fence:lift"));
        assert_eq!(lifts, code == 0, "{run}");
    }
}

#[test]
fn a_rebuild_waits_until_the_old_processes_are_known_to_be_gone() {
    let world = given_up_while_cut_off();
    let refused = world.run(&["rebuild", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
    refused.assert_unchanged();
    assert_eq!(refused.hint(), "mqctl recover prodmq");

    let purge = world.run(&["delete", "prodmq", "--purge", "--dry-run"]).assert_exit(0);
    assert!(format!("{purge}").contains("The old prodmq-1 may still be running"), "{purge}");
}

/// The old pods were deleted by force before the recovery, so their addresses are unknown.
#[test]
fn a_broker_without_an_address_needs_a_known_node_and_its_grace_period() {
    let just_now = jiff::Timestamp::now().to_string();
    let cases =
        [(None, LONG_AGO, 78), (Some("node-b"), &just_now, 78), (Some("node-b"), LONG_AGO, 0)];

    for (node, back_since, code) in cases {
        let world = two_brokers_given_up();
        let mut recovery = world.journal()["recovery"].take();
        assert_eq!(recovery["cutOff"][0]["node"], Value::Null);
        for broker in recovery["cutOff"].as_array_mut().unwrap() {
            broker["node"] = json!(node);
        }
        world.record("recovery", &recovery);

        hold_since(&world, "node-b", back_since);
        answer_alone(&world);
        world.run(&REPLACE).assert_exit(code);
    }
}

#[test]
fn the_fence_corrects_a_record_that_is_gone_or_names_the_survivor() {
    for record in [json!([]), json!(["prodmq-0"])] {
        let world = two_brokers_given_up();
        world.remove("cluster/configmap.prodmq-hold");
        world.record("givenUp", &record);

        survivor_reports(&world, "\n@@ fence\n%% prodmq-1 prodmq-2\n", "");
        let probe = std::fs::read_to_string(world.path("cluster/probe.prodmq-0")).unwrap();
        let members = probe.lines().find(|line| line.starts_with("{['rabbit@")).unwrap();
        world.write("cluster/probe.prodmq-0", &probe.replace(members, "{['rabbit@prodmq-0'],[]}."));

        let mut status = objects::broker_status("prodmq-0");
        status["fenced"] = json!(["rabbit@prodmq-1", "rabbit@prodmq-2"]);
        world.object("answer.prodmq-0", &status);
        assert!(world.run(&["status", "prodmq"]).stdout.contains("given up"));

        world
            .run(&["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"])
            .assert_exit(3);
        assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
    }
}

#[test]
fn refuses_up_front_if_ra_cannot_go_on_without_a_majority() {
    let world = two_nodes_lost();
    survivor_reports(&world, "", "\"raftSupport\":\"none\",");
    world.run(&FORCE_BOOT).assert_exit(78).assert_unchanged();
}

#[test]
fn a_broker_that_answers_outranks_the_user() {
    let world = given_up_while_cut_off();
    hold_on_node(&world, "node-c");
    let refusal = world.run(&REPLACE).assert_exit(78);
    let stated: Vec<&str> = refusal.hint_with("--powered-off").split(' ').skip(1).collect();
    let stated = [&stated[..], &["--confirm", "prodmq"]].concat();

    world.object("answering", &json!([ADDRESS]));
    let run = world.run(&stated).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("still answers at 10.0.2.7"), "{run}");

    world.remove("cluster/answering");
    world.run(&stated).assert_exit(0);
}

#[test]
fn the_wizard_asks_about_the_power_only_once() {
    for (keys, code) in [("j", 0), ("jj", 78)] {
        let world = cut_off();
        let mut session = at_terminal(&world, &["recover", "prodmq"]);
        session.exp_string("go on confirming").unwrap();
        session.exp_string("Is the power off on node-b?").unwrap();
        session.exp_string("I don't know, but continue").unwrap();
        session.send_line(keys).unwrap();
        session.exp_string("Type the release name").unwrap();
        session.send_line("prodmq").unwrap();
        assert_eq!(read_until_exit(session).1, 3);

        hold_on_node(&world, "node-c");
        world.run(&REPLACE).assert_exit(code);
    }
}

#[test]
fn replace_says_whether_an_old_volume_was_written_since() {
    let world = given_up_while_cut_off();
    hold_on_node(&world, "node-b");
    let written = mnesia_probe("prodmq-1", &PODS, &[], "\n@@ last-write\n4000000000\n");
    world.write("cluster/probe.prodmq-1", &written);

    let run = world.run(&REPLACE).assert_exit(0);
    for words in
        ["prodmq-1 kept writing", "couldn't check whether prodmq-2", "mqctl-copy-of-prodmq-1"]
    {
        assert!(run.stdout.contains(words) && run.stderr.contains(words), "{words}: {run}");
    }
}

#[test]
fn names_each_queue_that_was_emptied_or_disappeared() {
    let world = two_nodes_lost();
    let queue = |name, broker| json!({"vhost": "/", "name": name, "brokers": [broker]});
    let queues = [
        queue("q1", "rabbit@prodmq-0"),
        queue("q2", "rabbit@prodmq-1"),
        queue("gone", "rabbit@prodmq-0"),
    ];
    world.object("located-queues", &json!(queues));

    let run = world.run(&FORCE_BOOT).assert_exit(1);
    assert!(run.stderr.contains("1 queue came back empty: `q2`"), "{run}");
    assert!(run.stderr.contains("plan said: `gone` disappeared; `q2` came back empty"), "{run}");
}

#[test]
fn promises_nothing_about_queues_that_it_could_not_list() {
    let world = two_nodes_lost();
    world.refuse("*queues:list*", "timeout");

    let plan = world.run(&["force-boot", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(plan.stdout.contains("comes back empty, even a quorum queue"), "{plan}");
}

#[test]
fn a_pod_without_a_gate_is_not_held_back() {
    let world = two_brokers_given_up();
    assert!(is_reported_as_held(&world));

    let pod = std::fs::read_to_string(world.path("cluster/pod.prodmq-1")).unwrap();
    let without_gate = pod.replace("start-gate", "other");
    world.write("cluster/pod.prodmq-1", &without_gate);
    assert!(!is_reported_as_held(&world));

    // Something keeps recreating it from the old template.
    world.write("chart/pod.prodmq-1", &without_gate);
    let run = world.run(&FORCE_BOOT).assert_exit(78);
    assert!(run.stderr.contains("removed the start gate from `prodmq-1`"), "{run}");

    world.remove("chart/pod.prodmq-1");
    world.run(&FORCE_BOOT).assert_exit(3);
    assert!(is_reported_as_held(&world));
}

fn is_reported_as_held(world: &World) -> bool {
    world.run(&["status", "prodmq"]).stdout.contains("given up and held back")
}

#[test]
fn recover_drops_a_record_that_the_whole_cluster_contradicts() {
    let world = World::installed();
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], RUNNING_VM));
    }
    world.record("givenUp", &json!(PODS[2..]));
    assert_eq!(world.run(&["upgrade", "prodmq", "--yes"]).hint(), "mqctl recover prodmq");

    world.run(&RECOVER_AUTO).assert_exit(0);
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn abandon_drops_a_record_that_gives_up_on_every_broker() {
    let forgeries: [fn(&World); 2] = [
        |world| world.record("givenUp", &json!(PODS)),
        |world| {
            let mut hold = objects::named("ConfigMap", "prodmq-hold");
            hold["data"] = json!({"givenUp": PODS.join("\n")});
            world.object("configmap.prodmq-hold", &hold);
        },
    ];
    for forge in forgeries {
        let world = World::installed();
        forge(&world);
        assert!(world.run(&["status", "prodmq"]).stdout.contains("is damaged"));
        let refusal = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
        assert_eq!(refusal.hint(), "mqctl abandon prodmq");

        world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
        world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    }
}

#[test]
fn dropping_a_damaged_record_releases_no_broker() {
    let world = two_brokers_given_up();
    world.record("givenUp", &json!(PODS));

    world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
    world.run(&["abandon", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
    assert!(world.path("cluster/configmap.prodmq-hold").exists());
}

#[test]
fn a_running_broker_behind_the_fence_stays_given_up() {
    let world = two_brokers_given_up();
    survivor_reports(&world, "\n@@ fence\n%% prodmq-1 prodmq-2\n", "");
    for pod in &PODS[1..] {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(true)));
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], RUNNING_VM));
    }

    world.run(&RECOVER_AUTO);
    assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
    assert!(world.path("cluster/configmap.prodmq-hold").exists());
}
