//! Queues whose `expires` keeps running while their broker is down.

use serde_json::{Value, json};

use crate::fixtures::backlog::{COUNTED_AT, READ_BACKLOG, backlog, timed_queue};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::messages::with_fields;
use crate::harness::world::{PROFILE, World};

/// A classic queue with 20 messages that expires after an hour, apart from these changes.
fn with_session(version: &str, changes: &Value) -> World {
    let changes = with_fields(json!({"consumers": 1, "expires": 3_600_000}), changes);
    let timed = [timed_queue("session", "prodmq-0", &changes)];

    let world = with_doctor_probes(World::installed());
    world.answer(READ_BACKLOG, &backlog(&json!({"version": version, "timed": timed})));
    world
}

#[test]
fn a_shutdown_that_can_delete_messages_needs_the_release_name() {
    for (version, changes, deadline) in [
        ("4.3.7", json!({}), "1h"),
        ("4.4.0", json!({"lastUse": COUNTED_AT - 3_000_000}), "10m"),
        ("3.13.7", json!({"type": "quorum"}), "1h"),
    ] {
        for command in ["stop", "delete"] {
            let world = with_session(version, &changes);
            let run = world.run(&[command, "prodmq", "--yes"]).assert_exit(64);
            run.assert_unchanged();

            let risk = format!("20 messages in `session`, at the earliest in {deadline}");
            assert!(run.stderr.contains(&risk), "{run}");
            assert!(!run.to_string().contains("No message loss is expected"), "{run}");
            world.run(&[command, "prodmq", "--confirm", "prodmq"]).assert_exit(0);
        }
    }
}

#[test]
fn other_queues_need_no_confirmation() {
    for (version, changes) in [
        ("4.3.6", json!({})),
        ("4.3.7", json!({"messages": 0})),
        ("4.3.7", json!({"expires": null})),
    ] {
        let run = with_session(version, &changes).run(&["stop", "prodmq", "--yes"]).assert_exit(0);
        assert!(!run.to_string().contains("`expires`"), "{run}");
    }
}

#[test]
fn so_does_a_restart_that_a_backlog_may_not_outlast() {
    let restart = |changes| with_session("4.3.8", &changes).run(&["restart", "prodmq", "--yes"]);

    let refused = restart(json!({"expires": 10_000})).assert_exit(64);
    assert!(
        refused.stderr.contains("runs out while it's down: 20 messages in `session`"),
        "{refused}"
    );
    restart(json!({"expires": 10_000, "isWaiting": false})).assert_exit(0);
    restart(json!({})).assert_exit(0);
}

#[test]
fn no_pattern_waives_the_deletion_of_a_queue() {
    let world = with_session("4.3.8", &json!({}));
    world.profile("prodmq", &format!("{PROFILE}expendableQueues: ['*']\n"));
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(64);
}
