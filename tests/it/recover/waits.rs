//! No wait is silent or endless, and running out of time says nothing against a broker.

use serde_json::{Value, json};

use crate::fixtures::commands::{COLLECT_EVIDENCE, RECOVER_AUTO};
use crate::fixtures::outages::{first_broker_waiting, one_volume_lost, with_damaged_file};
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const HELPER: &str = "prodmq-mqctl-reader-1";
const DETACHING: &str = "AttachVolume.Attach failed for volume \"pvc-1\": it's still in use";

/// The stand-in's pods have no UID.
fn add_event(world: &World, pod: &str, kind: &str, reason: &str, message: &str) {
    let name = format!("{pod}-{}", reason.to_lowercase());
    let about = json!({"kind": "Pod", "name": pod, "uid": ""});
    let event = json!({"kind": "Event", "metadata": {"name": name}, "involvedObject": about,
        "type": kind, "reason": reason, "message": message});
    world.object(&format!("event.{name}"), &event);
}

/// The volume of `prodmq-1` can't be read, because its helper pod stays in this state.
fn with_pending_helper(status: &Value) -> World {
    let world = first_broker_waiting();
    world.profile("prodmq", &format!("{PROFILE}timeouts: {{boot: 2s}}\n"));
    world.object("helper-status.1", status);
    world.respond("*logs*mqctl/reader=*", 0, "", "");
    world
}

#[test]
fn a_failing_step_shows_its_reason_at_once_and_stops_with_a_way_forward() {
    const REASON: &str = "failed_to_remove_node (no_exists, rabbit_node_maintenance_states)";
    let recover = ["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"];

    let world = one_volume_lost();
    world.refuse("*mqctl_members:forget*", REASON);
    let run = world.run(&[&recover[..], &["--timeout", "2s"]].concat()).assert_exit(75);

    let lines: Vec<&str> = run.stderr.lines().filter(|line| line.contains(REASON)).collect();
    assert_eq!(lines.len(), 2, "{run}");
    assert!(lines[0].contains("Retrying for up to 2s"), "{run}");
    assert!(lines[1].starts_with("error: could not forget prodmq-1: failed"), "{run}");

    let doctor: Vec<&str> = run.hint_with("doctor").split(' ').skip(1).collect();
    assert!(world.run(&doctor).stdout.contains("recover"), "{run}");
    world.forget_responses("*mqctl_members:forget*");
    world.run(&recover).assert_exit(0);
}

#[test]
fn a_wait_that_drags_on_shows_the_brokers_reason() {
    let world = first_broker_waiting();
    world.refuse("*mqctl_queues:list*", "timeout (ra, leader_query)");
    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "12s"]].concat()).assert_exit(1);

    let mut lines = run.stderr.lines().filter(|line| line.contains("(ra, leader_query)"));
    assert!(lines.any(|line| line.contains("Waiting for up to 12s")), "{run}");
    assert!(lines.any(|line| line.starts_with("error: ")), "{run}");
}

#[test]
fn a_detaching_volume_is_unread_and_not_lost() {
    let world = with_pending_helper(&json!({"phase": "Pending"}));
    add_event(&world, HELPER, "Warning", "FailedAttachVolume", DETACHING);

    let run = world.run(&COLLECT_EVIDENCE).assert_exit(3);
    assert!(run.stderr.contains(&format!("{HELPER} {DETACHING}")), "{run}");
    assert!(run.stdout.contains(&format!("did not start within 2s ({DETACHING})")), "{run}");
    assert!(!run.stdout.contains("can't start"), "{run}");
}

#[test]
fn a_broker_can_start_while_an_autoscaler_adds_its_node() {
    let world = with_pending_helper(&objects::unscheduled());
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::unscheduled()));
    assert!(world.copy().run(&COLLECT_EVIDENCE).stdout.contains("can't start"));

    for pod in ["prodmq-1", HELPER] {
        add_event(&world, pod, "Normal", "TriggeredScaleUp", "pod triggered scale-up");
    }
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(3);
    assert!(run.stderr.contains(&format!("{HELPER} waiting for a new node")), "{run}");
    assert!(!run.stdout.contains("can't start"), "{run}");
}

#[test]
fn the_timeout_also_extends_a_helper_pods_own_deadline() {
    let args = [&COLLECT_EVIDENCE[..], &["--timeout", "30m"]].concat();
    let run = first_broker_waiting().run(&args).assert_exit(0);

    let pods: Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    assert_eq!(pods["items"][0]["spec"]["activeDeadlineSeconds"], 1800 + 120, "{run}");
}

#[test]
fn a_repair_says_why_its_helper_pod_did_not_start() {
    let world = with_damaged_file("feature-flags");
    world.object("helper-status.1", &objects::unscheduled());

    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert!(run.stderr.contains("did not start within 1s: cannot be scheduled"), "{run}");
    assert_eq!(world.journal()["timedOutStrategy"], Value::Null);
}
