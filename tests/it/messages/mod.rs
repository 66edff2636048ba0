//! `mqctl queues peek`, `queues move` and `queues purge`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const FIND: &str = "kubectl * exec *messages:find*";
const PEEK: &str = "kubectl * exec *messages:peek*";
const MOVE: &str = "kubectl * exec *move:move*";
const PURGE: &str = "kubectl * exec *messages:purge*";

fn depth(ready: u64) -> Value {
    json!({"ready": ready, "unacked": 0, "consumers": 0, "length": ready, "bytes": ready * 100})
}

fn queue(name: &str, differences: &Value) -> Value {
    let mut queue = json!({
        "vhost": "/", "name": name, "type": "quorum", "leader": "rabbit@prodmq-1",
        "isTemporary": false, "hasDeadLetterExchange": false, "depth": depth(3),
    });
    queue.as_object_mut().unwrap().extend(differences.as_object().unwrap().clone());
    queue
}

fn dead_letter(reason: &str, origin: &str, body: &[u8]) -> Value {
    json!({
        "exchange": "", "routingKey": "orders.dead", "properties": {"deliveryMode": 2}, "headers": {},
        "death": {"queue": origin, "reason": reason, "time": 1_767_276_131},
        "size": body.len(), "bodyBase64": STANDARD.encode(body),
    })
}

fn with_queues() -> World {
    let queues = [
        queue("orders", &json!({})),
        queue("orders.dead", &json!({})),
        queue("--classic", &json!({"type": "classic"})),
        queue("empty", &json!({"depth": depth(0)})),
        queue("events", &json!({"type": "stream", "depth": null})),
        queue("down", &json!({"depth": null})),
        queue("short", &json!({"maxLength": 5})),
        queue("small", &json!({"maxBytes": 500})),
        queue("retry", &json!({"messageTtl": 5000})),
        queue("backoff", &json!({"hasDeadLetterExchange": true})),
        queue("session", &json!({"isTemporary": true})),
        queue("mails", &json!({"vhost": "shop"})),
        queue("mails", &json!({"vhost": "blog"})),
    ];
    let names: Value = queues.iter().map(|queue| json!([queue["vhost"], queue["name"]])).collect();

    let world = World::installed();
    world.answer(FIND, &json!({"queues": queues, "names": names}));
    world
}

pub fn with_dead_letters() -> World {
    let world = with_queues();
    let messages = [
        dead_letter("rejected", "orders", br#"{"order": 4711, "total": null}"#),
        dead_letter("expired", "invoices", br#"{"invoice": 93}"#),
        dead_letter("rejected", "orders", br#"{"order": 4712, "total": null}"#),
    ];
    world.answer(PEEK, &json!(messages));
    world.answer(PURGE, &json!({"purged": 3, "left": depth(0)}));
    world
}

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
    let world = with_queues();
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
    assert_snapshot!(outputs(&with_queues(), &lines));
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
    assert_snapshot!(outputs(&with_queues(), &lines));
}

#[test]
fn move_ends_although_the_queue_fills_again() {
    let world = with_queues();
    world.answer(MOVE, &json!({"moved": 1, "left": depth(3)}));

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
    let world = with_queues();
    let obstacle = json!({"cause": "missing", "queue": "gone\nhint: a"});
    world.answer(MOVE, &json!({"moved": 1, "obstacle": obstacle, "left": depth(2)}));
    assert_snapshot!(queues(&world, "move prodmq orders.dead --to-origin --yes").output());
}

#[test]
fn a_killed_move_can_run_again() {
    let args = ["queues", "move", "prodmq", "orders.dead", "--to-origin", "--yes"];
    World::after_each_kill(with_dead_letters, &args, |world| {
        assert_eq!(world.run(&args).assert_exit(0).stdout, "Moved 3 messages\n");
    });
}
