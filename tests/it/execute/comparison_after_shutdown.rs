//! `stop` and `delete` count the messages, and the next start checks that they're back.

use serde_json::{Value, json};

use super::comparison::{change_claims, claim, consumed, delivering, error_of};
use crate::fixtures::messages::{
    READ_CONTENTS, broker_contents, contents_after_boot, idle_contents, queue_contents, with_fields,
};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const ROUND_TRIPS: [(&[&str], &str); 3] =
    [(&["stop", "stop"], "start"), (&["delete"], "install"), (&["stop", "delete"], "install")];

fn run(world: &World, command: &str) -> Transcript {
    world.run(&[command, "prodmq", "--yes", "--confirm", "prodmq", "--timeout", "2s"])
}

fn shut_down(commands: &[&str], before: &Value, after: &Value) -> World {
    let world = World::installed();
    world.answer_once(READ_CONTENTS, before);
    for command in commands {
        run(&world, command).assert_exit(0);
    }
    world.answer(READ_CONTENTS, after);
    world
}

fn orders(messages: u64) -> Value {
    idle_contents(&[queue_contents("orders", messages)])
}

fn in_database(contents: Value, id: u64, boots: u64) -> Value {
    with_fields(contents, &json!({"database": {"id": id, "boots": {"rabbit@prodmq-0": boots}}}))
}

fn edit_baseline(world: &World, fields: &Value) {
    world.record("dataBefore", &with_fields(world.journal()["dataBefore"].take(), fields));
}

#[test]
fn says_that_the_messages_are_back() {
    for (down, up) in ROUND_TRIPS {
        let world = shut_down(down, &orders(100), &orders(100));

        let run = run(&world, up).assert_exit(0);
        let summary = "are back: checked 3 volumes, 1 durable queue and 100 messages";
        assert!(run.comparison.contains(summary), "{}{run}", run.comparison);
        assert_eq!(world.journal()["dataBefore"], Value::Null);
    }
}

#[test]
fn reports_an_emptied_volume_once() {
    for (down, up) in ROUND_TRIPS {
        let world = shut_down(down, &orders(100), &idle_contents(&[]));

        let first = run(&world, up).assert_exit(3);
        assert!(error_of(&first).contains("`orders` is gone, along with 100 messages"), "{first}");
        assert!(!first.stdout.contains("is ready"), "{first}");
        run(&world, up).assert_exit(0);
    }
}

#[test]
fn names_a_queue_that_expired_with_its_messages() {
    let session = with_fields(queue_contents("session", 3), &json!({"isTemporary": true}));
    let before = idle_contents(&[queue_contents("orders", 100), session]);

    for (after, has_expired) in [(orders(100), true), (before.clone(), false)] {
        let run = run(&shut_down(&["stop"], &before, &after), "start").assert_exit(0);
        let output = format!("{}{run}", run.comparison);
        assert_eq!(output.contains("auto-delete: `session`"), has_expired, "{output}");
        assert_eq!(output.contains("All persistent messages are back"), !has_expired, "{output}");
    }
}

#[test]
fn a_crash_during_the_start_does_not_excuse_a_loss() {
    let world =
        shut_down(&["stop"], &in_database(orders(100), 7, 4), &in_database(orders(0), 7, 6));
    let mut status = objects::running(true);
    status["containerStatuses"][0]["restartCount"] = 1.into();
    world.chart("pod.prodmq-0", &objects::pod("prodmq-0", &status));

    run(&world, "start").assert_exit(3);
}

#[test]
fn another_shutdown_does_not_hide_an_unreported_loss() {
    let world = shut_down(
        &["delete"],
        &in_database(orders(100), 7, 4),
        &in_database(idle_contents(&[]), 8, 1),
    );
    world.run_killed(
        "kill/after",
        "helm upgrade * --history-max *",
        &["install", "prodmq", "--yes"],
    );

    run(&world, "delete").assert_exit(0);
    run(&world, "install").assert_exit(3);
}

#[test]
fn a_long_shutdown_excuses_expired_messages_but_not_a_consumer() {
    for (has_ttl, exit_code) in [(true, 0), (false, 3)] {
        let orders =
            |messages| [with_fields(consumed("orders", messages), &json!({"hasTtl": has_ttl}))];
        let before = broker_contents(
            &orders(9000),
            &with_fields(delivering("orders", 5), &json!({"boot": 1})),
        );
        let before = with_fields(before, &json!({"expiries": [[["/", "orders"], 86400]]}));

        let world = shut_down(&["stop"], &before, &contents_after_boot(&orders(0), &json!({})));
        edit_baseline(&world, &json!({"time": "2020-01-01T00:00:00Z"}));
        run(&world, "start").assert_exit(exit_code);
    }
}

#[test]
fn remembers_what_was_consumed_during_the_shutdown() {
    let world = World::installed();
    let counters = |count| with_fields(delivering("orders", count), &json!({"boot": 1}));
    world.answer_once(READ_CONTENTS, &broker_contents(&[consumed("orders", 9000)], &counters(1)));
    world.answer_once("kubectl * exec *mqctl_activity:sample*", &json!([counters(9001)]));
    run(&world, "stop").assert_exit(0);

    world.answer(READ_CONTENTS, &contents_after_boot(&[queue_contents("orders", 0)], &json!({})));
    let start = run(&world, "start").assert_exit(0);
    assert!(start.comparison.contains("No loss"), "{start}");
}

#[test]
fn only_a_new_database_is_a_loss_after_someone_else_ran_the_brokers() {
    let before = in_database(orders(100), 7, 4);
    for (id, boots, exit_code) in [(7, 5, 3), (7, 6, 0), (8, 6, 3)] {
        let world = shut_down(&["stop"], &before, &in_database(orders(0), id, boots));
        run(&world, "start").assert_exit(exit_code);
    }

    // Here they're still running.
    let saved = shut_down(&["stop"], &before, &before).journal()["dataBefore"].take();
    for (id, exit_code, words) in [(7, 0, "have run since the shutdown"), (8, 3, "is gone")] {
        let world = World::installed();
        world.record("dataBefore", &saved);
        world.answer(READ_CONTENTS, &in_database(idle_contents(&[]), id, 5));

        let start = run(&world, "start").assert_exit(exit_code);
        assert!(start.stderr.contains(words), "{start}");
    }
}

#[test]
fn clients_may_have_emptied_a_queue_since_a_shutdown_that_was_interrupted_long_ago() {
    for (hours, exit_code) in [(0, 3), (7, 0)] {
        let world = shut_down(&["stop"], &orders(100), &orders(0));
        let since = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(hours);
        let mut saved = world.journal()["dataBefore"].take();
        saved["shutdown"]["stage"] = json!({"inProgress": format!("{since:.0}")});
        world.record("dataBefore", &saved);

        run(&world, "start").assert_exit(exit_code);
    }
}

#[test]
fn a_new_claim_explains_a_loss_but_is_none_itself() {
    for (messages, exit_code) in [(100, 0), (0, 3)] {
        let world = shut_down(&["stop"], &orders(100), &orders(messages));
        let claims = [0, 1, 2].map(|ordinal| claim(ordinal, &json!({"uid": "new"})));
        change_claims(&world, &claims, &claims);

        let start = run(&world, "start").assert_exit(exit_code);
        assert!(start.stderr.contains("`data-prodmq-0` was replaced"), "{start}");
    }
}

#[test]
fn an_unreadable_baseline_blocks_nothing() {
    for damage in [json!({"queues": "many"}), json!({"vhosts": ["\u{1b}[2J"]})] {
        let world = shut_down(&["delete"], &orders(100), &idle_contents(&[]));
        edit_baseline(&world, &damage);

        let install = run(&world, "install").assert_exit(0);
        for words in ["Can't check their data", "the messages were not compared"] {
            assert!(install.stderr.contains(words), "{install}");
        }
    }
}

#[test]
fn the_baseline_survives_interruptions() {
    for moment in ["kill/before", "kill/after"] {
        let world = World::installed();
        world.run_killed(moment, "helm *uninstall *", &["delete", "prodmq", "--yes"]);
        run(&world, "delete").assert_exit(0);

        world.answer(READ_CONTENTS, &idle_contents(&[]));
        world.run_killed(moment, "helm *upgrade *", &["install", "prodmq", "--yes"]);
        run(&world, "install").assert_exit(3);
    }
}

#[test]
fn the_baseline_survives_a_failed_install() {
    let world = shut_down(&["delete"], &orders(100), &orders(100));
    world.respond("helm *upgrade *", 1, "", "Error: no");
    run(&world, "install").assert_exit(1);

    let saved = world.journal()["dataBefore"].take();
    assert_eq!(saved["queues"][0]["state"]["messages"], 100);
    assert_eq!(saved["shutdown"]["stage"], "down");
}

#[test]
fn a_purge_discards_the_baseline() {
    let world = shut_down(&["delete"], &orders(100), &idle_contents(&[]));
    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    run(&world, "install").assert_exit(0);
}
