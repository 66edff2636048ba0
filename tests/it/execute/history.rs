//! The history in `status`, and what each change adds to it.

use serde_json::{Value, json};

use crate::fixtures::releases::wanting_more_memory;
use crate::harness::objects::{self, PASSWORD};
use crate::harness::world::{JOURNAL, PROFILE, World};

fn entries(world: &World) -> Vec<Value> {
    let run = world.run(&["status", "prodmq", "-o", "json"]);
    run.assert_unchanged();
    run.json()["history"].as_array().unwrap().clone()
}

/// The most recently applied profile.
fn record_profile(world: &World, text: &str) {
    let mut secret = objects::secret(objects::COOKIE, PASSWORD);
    secret["metadata"]["annotations"]["mqctl/profile"] = objects::base64(text).into();
    world.object("secret.prodmq-mqctl-credentials", &secret);
}

#[test]
fn shows_who_did_what_and_how_it_ended() {
    let world = World::installed();
    world.run_with(("USER", "alice"), &["stop", "prodmq", "--yes"]).assert_exit(0);
    world.fail_times("kubectl * scale *", 1, "error: quota exceeded");
    world.run(&["start", "prodmq", "--yes"]).assert_exit(1);
    world.run_killed("kill/after", "0", &["start", "prodmq", "--yes"]);
    world.run(&["status", "prodmq"]);

    let entries = entries(&world);
    let rows: Vec<_> = entries.iter().map(|it| json!([it["command"], it["result"]])).collect();
    assert_eq!(
        json!(rows),
        json!([["stop", "succeeded"], ["start", "failed"], ["start", "interrupted"]])
    );
    assert!(entries[0]["user"].as_str().unwrap().starts_with("alice@"));

    let page = world.run(&["status", "prodmq", "-v"]).stdout;
    assert!(page.contains("alice@") && page.contains("mqctl abandon prodmq"), "{page}");
    assert!(!world.run(&["status", "prodmq"]).stdout.contains("alice@"));
}

#[test]
fn shows_the_old_values_of_the_profile_without_secrets() {
    let world = wanting_more_memory();
    let values = format!("values: {{podLabels: {{a: old, b: {PASSWORD}}}}}");
    record_profile(&world, &format!("{PROFILE}{values}\n"));
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);

    let change = json!({"field": "values.podLabels.a", "old": ["old"], "new": ["b"]});
    assert_eq!(entries(&world)[0]["changes"][0], change);
    let page = world.run(&["status", "prodmq", "-v"]).stdout;
    assert!(page.contains("values.podLabels.a: old -> b"), "{page}");

    let journal = std::fs::read_to_string(world.path(JOURNAL)).unwrap();
    assert!(!journal.contains(PASSWORD), "{journal}");
}

#[test]
fn outlives_a_purge() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(entries(&world)[0]["command"], "delete --purge");

    let page = world.run(&["status", "prodmq", "-v"]).assert_exit(4).stdout;
    assert!(page.contains("delete --purge   succeeded"), "{page}");
}

#[test]
fn a_damaged_journal_is_not_an_empty_history() {
    let world = World::installed();
    world.record("history", &json!("damaged"));

    assert!(world.run(&["status", "prodmq", "-o", "json"]).json()["history"].is_null());
    let page = world.run(&["status", "prodmq", "-v"]).stdout;
    assert!(page.contains("The history is unknown"), "{page}");
}

#[test]
fn keeps_the_last_50_entries() {
    let world = World::installed();
    let entry = |number| {
        json!({
            "time": "2026-01-01T00:00:00Z", "user": "ci", "command": format!("old {number}"),
            "summary": "", "changes": [], "outcome": "succeeded",
        })
    };
    world.record("history", &(0..50).map(entry).collect());
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);

    let entries = entries(&world);
    assert_eq!(entries.len(), 50);
    assert_eq!([&entries[0]["command"], &entries[49]["command"]], ["old 1", "stop"]);
}
