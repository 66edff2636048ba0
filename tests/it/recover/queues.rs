//! `mqctl doctor` and `mqctl recover` with queues that are down, using responses recorded from real
//! brokers.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::commands::DOCTOR;
use crate::fixtures::queues::{
    LIST_QUEUES, recorded_queues, with_impaired_queues, with_recorded_queues,
};
use crate::harness::world::{PROFILE, World};

const RECOVER: [&str; 3] = ["recover", "prodmq", "--yes"];
const DRY_RUN: [&str; 3] = ["recover", "prodmq", "--dry-run"];

/// The repairs have no effect.
pub fn persistent(state: &str) -> World {
    let world = with_recorded_queues(state);
    world.respond(LIST_QUEUES, 0, &format!("mqctl {}", recorded_queues(state, "prodmq")), "");
    world
}

/// Removes the last pod from the profile and from the StatefulSet.
fn with_two_pods(world: World) -> World {
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\n"));
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    world.write("cluster/statefulset.prodmq", &set.replace("eplicas\":3", "eplicas\":2"));
    world.remove("cluster/pod.prodmq-2");
    world
}

#[test]
fn names_and_plans_each_recorded_state() {
    for state in
        ["stopped-processes", "stopped-vhost-and-raft-system", "lost-broker", "small-queues"]
    {
        let world = if state == "lost-broker" {
            with_two_pods(with_recorded_queues(state))
        } else {
            with_recorded_queues(state)
        };
        let found = world.run(&DOCTOR).stdout;
        let run = world.run(&DRY_RUN).assert_exit(0);
        run.assert_unchanged();
        assert_snapshot!(state, format!("{found}\n{}", run.output()));
    }
}

#[test]
fn repairs_queues_and_reads_them_again() {
    let run = with_recorded_queues("stopped-processes")
        .run(&[&RECOVER[..], &["-o", "json"]].concat())
        .assert_exit(0);
    assert_eq!(
        run.json()["done"].as_array().unwrap().last().unwrap()["title"],
        "Checked all queues",
        "{run}"
    );
    assert!(!run.stderr.contains("rebuild"), "{run}");
}

#[test]
fn offers_a_rebuild_after_the_repairs_have_failed() {
    let world = persistent("lost-majority");
    let failed = json!([{"name": "orders", "reason": "the member has no data"}]);
    world.respond(r#"*"repair":"start"*"#, 0, &format!("mqctl {failed}"), "");
    assert_snapshot!(
        world.run(&[&RECOVER[..], &["--timeout", "1s"]].concat()).assert_exit(3).output()
    );
}

#[test]
fn leaves_a_queue_alone_whose_majority_is_on_lost_brokers() {
    let mut answer = recorded_queues("lost-broker", "prodmq");
    answer["queues"].as_array_mut().unwrap().retain(|queue| queue["name"] == "orders");
    for list in ["members", "online"] {
        answer["queues"][0][list].as_array_mut().unwrap().remove(0);
    }
    let run = with_two_pods(with_impaired_queues(&answer)).run(&RECOVER).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.output());
}

#[test]
fn unread_queues_are_not_healthy() {
    let mut silent = recorded_queues("lost-broker", "prodmq");
    silent["silent"] = json!([silent["brokers"][2]]);
    for answer in [silent, Value::Null] {
        let world = with_impaired_queues(&answer);
        world.run(&DOCTOR).assert_exit(69);
        world.run(&RECOVER).assert_exit(69).assert_unchanged();
    }
}

#[test]
fn starts_an_election_if_the_members_have_no_leader() {
    let mut answer = recorded_queues("healthy", "prodmq");
    answer["queues"][0]["leader"] = Value::Null;
    let run = with_impaired_queues(&answer).run(&DRY_RUN).assert_exit(0);
    assert!(run.stdout.contains("Start an election on prodmq-0"), "{run}");
}

#[test]
fn changes_nothing_if_all_queues_run() {
    let run = with_recorded_queues("healthy").run(&RECOVER).assert_exit(0);
    run.assert_unchanged();
    assert!(run.stdout.contains("healthy"), "{run}");
}
