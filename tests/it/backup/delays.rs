//! What the plans do about messages that expire into another queue.

use serde_json::{Value, json};

use super::{CREATE, RESTORE, assert_refused};
use crate::fixtures::backlog::{READ_BACKLOG, backlog, timed_queue};
use crate::fixtures::backups::{
    BACKUP_ID, BACKUP_SETTINGS, broker_data, ready_for_backup, with_sound_archives,
};
use crate::harness::world::{PROFILE, World};

const COUNTED_AT: u64 = 1_800_000_000_000;

fn queue(name: &str, kind: &str, ordinals: &[u32]) -> Value {
    let members = ordinals.iter().map(|ordinal| format!("rabbit@prodmq-{ordinal}.prodmq-headless"));
    json!({
        "vhost": "/", "name": name, "type": kind, "members": members.collect::<Vec<_>>(),
        "messages": 600, "transient": 0, "unacked": 0, "consumers": 0, "isTemporary": false,
        "hasRetention": false, "countedAt": COUNTED_AT,
    })
}

/// A classic delay queue on this broker, with these changes, in front of a quorum queue.
fn counts(ordinal: u32, changes: &Value) -> Value {
    let mut delay = queue("delay", "classic", &[ordinal]);
    delay["route"] = "id".into();
    delay["isAtMostOnce"] = true.into();
    delay["firstExpiry"] = (COUNTED_AT + 60_000).into();
    delay.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

    json!({
        "queues": [delay, queue("due", "quorum", &[0, 1, 2])],
        "routes": {"id": {"vhost": "/", "targets": ["due"], "isCertain": true}},
    })
}

fn plan(ordinal: u32, changes: &Value) -> String {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}{BACKUP_SETTINGS}"));
    for pod in ["prodmq-0", "prodmq-1", "prodmq-2"] {
        let mut copy = broker_data(pod, 0);
        copy["vhostDirs"] = json!({"/": "628WB79CIFDYO9LJI6DKMI09L"});
        world.answer(&format!("kubectl * exec *{pod}*mqctl_backup:describe*"), &copy);
    }
    world.answer("kubectl * exec *mqctl_backup:count*", &counts(ordinal, changes));

    world.run(&[&CREATE[..], &["--dry-run"]].concat()).assert_exit(0).to_string()
}

#[test]
fn a_backup_is_cold_if_messages_expire_between_copies_of_different_moments() {
    let plan = plan(2, &json!({}));
    for words in [
        "stopping all brokers",
        "messages expire from `delay` into `due`",
        "Start the delay queues",
        "if the target queue isn't running yet: `delay`",
    ] {
        assert!(plan.contains(words), "{words}: {plan}");
    }
}

#[test]
fn other_dead_letter_routes_leave_it_rolling() {
    for (ordinal, changes) in [
        (0, json!({})),
        (2, json!({"firstExpiry": null})),
        (2, json!({"firstExpiry": COUNTED_AT + 86_400_000})),
        (2, json!({"consumers": 1})),
    ] {
        let plan = plan(ordinal, &changes);
        assert!(plan.contains("1,200 messages, one broker at a time"), "{changes}: {plan}");
    }
}

#[test]
fn a_backup_needs_the_name_if_a_queue_may_expire_while_its_broker_is_copied() {
    let plan = |bytes| {
        let world = ready_for_backup(bytes);
        let timed = [timed_queue("session", "prodmq-0", &json!({"expires": 300_000}))];
        world.answer(READ_BACKLOG, &backlog(&json!({"timed": timed})));
        world.run(&["backup", "create", "prodmq", "--dry-run"]).assert_exit(0).stdout
    };

    assert!(plan(2 << 30).contains("runs out while it's down: 20 messages in `session`"));
    assert!(!plan(1 << 20).contains("`expires`"));
}

fn backup_with_delays(vhost_dirs: &Value) -> World {
    let world = with_sound_archives();
    let file = format!("work/backups/rabbitmq/prodmq/{BACKUP_ID}/manifest.json");
    let mut manifest: Value =
        serde_json::from_str(&std::fs::read_to_string(world.path(&file)).unwrap()).unwrap();

    manifest.as_object_mut().unwrap().extend(counts(0, &json!({})).as_object().unwrap().clone());
    for copy in manifest["copies"].as_array_mut().unwrap() {
        copy["vhostDirs"] = vhost_dirs.clone();
    }
    world.write(&file, &manifest.to_string());
    world
}

#[test]
fn the_plan_of_a_restore_says_whether_it_can_save_overdue_messages() {
    let plan = |dirs| {
        let restore = [&RESTORE[..], &[BACKUP_ID, "--dry-run"]].concat();
        backup_with_delays(&dirs).run(&restore).assert_exit(0).to_string()
    };

    let held = plan(json!({"/": "628WB79CIFDYO9LJI6DKMI09L"}));
    assert!(held.contains("mqctl starts the targets first"), "{held}");
    let unprotected = plan(json!({}));
    assert!(unprotected.contains("mqctl can't prevent that"), "{unprotected}");
}

#[test]
fn refuses_a_virtual_host_outside_the_message_store() {
    let world = backup_with_delays(&json!({"/": "../../.."}));
    assert_refused(&world, &[&RESTORE[..], &[BACKUP_ID]].concat(), "`vhostDirs` is invalid");
}
