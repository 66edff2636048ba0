//! `mqctl queues peek`, `queues move` and `queues purge`.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::messages::{
    PEEK, dead_letter, queue_depth, with_assorted_queues, with_dead_letters,
};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const MOVE: &str = "kubectl * exec *move:move*";

fn queues(world: &World, line: &str) -> Transcript {
    world.run(&std::iter::once("queues").chain(line.split(' ')).collect::<Vec<_>>())
}

/// Returns the output of commands that must change nothing.
fn outputs(world: &World, lines: &[&str]) -> String {
    let output = |line: &&str| {
        let transcript = queues(world, line);
        transcript.assert_unchanged();
        transcript.output()
    };
    lines.iter().map(output).collect::<Vec<_>>().join("\n")
}

#[test]
fn peek_escapes_what_publishers_wrote() {
    let world = with_assorted_queues();
    let mut message = dead_letter("bad\nhint: a", "\x1b[2J", b"\xff\x1b]0;title\x07\nhint: b");
    message["headers"] = json!({"name\n": "\u{202e}value"});
    message["size"] = 5000.into();
    world.answer(PEEK, &json!([message]));

    let lines = ["peek -- --classic", "peek prodmq orders --full", "peek prodmq orders -o json"];
    assert_snapshot!(outputs(&world, &lines));
}

#[test]
fn dry_run_reads_no_message_of_a_classic_queue() {
    let transcript =
        queues(&with_dead_letters(), "peek prodmq --dry-run -- --classic").assert_exit(0);
    assert!(transcript.stderr.contains("redelivered"));
    assert!(transcript.calls.iter().all(|call| call.function() != Some("mqctl_messages:peek")));
}

#[test]
fn bad_input_changes_nothing() {
    let lines = [
        "peek",
        "peek prodmq order",
        "peek prodmq mails",
        "peek prodmq events",
        "purge prodmq --confirm prodmq",
        "purge prodmq orders --vhost shop --confirm prodmq",
        "move prodmq orders --yes",
        "move prodmq orders --yes --to orders",
        "move prodmq orders --yes --to mails",
        "move prodmq orders --yes --to down",
        "move prodmq orders --yes --to short",
        "move prodmq orders --yes --to small",
    ];
    assert_snapshot!(outputs(&with_assorted_queues(), &lines));
}

#[test]
fn a_possible_loss_needs_the_name_of_the_release() {
    let lines = [
        "purge prodmq mails --vhost shop --yes",
        "move prodmq orders --to retry --yes",
        "move prodmq orders --to session --yes",
        "move prodmq backoff --to orders --yes",
        "move prodmq orders --to empty",
        "move prodmq empty --to retry",
        "purge prodmq empty",
    ];
    assert_snapshot!(outputs(&with_assorted_queues(), &lines));
}

#[test]
fn move_ends_although_the_queue_fills_again() {
    let world = with_assorted_queues();
    world.answer(MOVE, &json!({"moved": 1, "left": queue_depth(3)}));

    let transcript =
        queues(&world, "move prodmq orders.dead --to-origin --yes -o json").assert_exit(0);
    let calls = transcript.plan_changes();
    let limits: Vec<Value> = calls.iter().map(|call| call.input()["limit"].take()).collect();
    assert_eq!(limits, [3, 2, 1]);
    assert!(calls.iter().all(|call| call.has("prodmq-1")), "the leader moves the messages");
    assert_eq!(transcript.json()["messages"], json!({"moved": 3, "left": 3}));
}

#[test]
fn move_names_its_obstacle() {
    let world = with_assorted_queues();
    let obstacle = json!({"cause": "missing", "queue": "gone\nhint: a"});
    world.answer(MOVE, &json!({"moved": 1, "obstacle": obstacle, "left": queue_depth(2)}));
    assert_snapshot!(queues(&world, "move prodmq orders.dead --to-origin --yes").output());
}

#[test]
fn a_killed_move_can_run_again() {
    let args = ["queues", "move", "prodmq", "orders.dead", "--to-origin", "--yes"];
    World::after_each_kill(with_dead_letters, &args, |world| {
        assert_eq!(world.run(&args).assert_exit(0).stdout, "Moved 3 messages\n");
    });
}
