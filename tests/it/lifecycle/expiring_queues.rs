//! Queues whose `expires` keeps running while their broker is down.

use serde_json::{Value, json};

use crate::fixtures::brokers::with_doctor_probes;
use crate::harness::world::World;

const COUNTED_AT: u64 = 1_800_000_000_000;

/// A classic queue with 20 messages that expires after an hour, apart from these changes.
fn with_session(version: &str, changes: &Value) -> World {
    let mut queue = json!({
        "vhost": "/", "name": "session", "type": "classic", "members": ["rabbit@prodmq-0"],
        "messages": 20, "transient": 0, "unacked": 0, "consumers": 1, "isTemporary": false,
        "hasRetention": false, "countedAt": COUNTED_AT, "expires": 3_600_000,
    });
    queue.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

    let world = with_doctor_probes(World::installed());
    let counts = json!({"version": version, "queues": [queue]});
    world.answer("kubectl * exec *mqctl_backup:count*", &counts);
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
fn a_restart_names_a_queue_that_may_not_outlast_it() {
    let plan = |expires: u64| {
        let world = with_session("4.3.8", &json!({"expires": expires}));
        world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0).to_string()
    };

    let short = plan(10_000);
    assert!(short.contains("runs out during the restart: 20 messages in `session`"), "{short}");
    assert!(!plan(3_600_000).contains("`expires`"));
}
