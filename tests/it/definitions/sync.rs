//! `mqctl definitions sync`, and `--prune` of `plan` and `upgrade`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{HASH, imported};
use crate::harness::world::{PROFILE, World};

const SYNC: [&str; 4] = ["definitions", "sync", "prodmq", "--yes"];
const PRUNE: [&str; 5] = ["definitions", "sync", "prodmq", "--yes", "--prune"];

fn queue(vhost: &str, name: &str) -> Value {
    json!({"vhost": vhost, "name": name, "durable": true})
}

fn permission(vhost: &str, user: &str, pattern: &str) -> Value {
    json!({"vhost": vhost, "user": user, "configure": pattern, "write": pattern, "read": pattern})
}

fn declared() -> Value {
    json!({"queues": [queue("/", "orders")]})
}

/// Most of these entries belong to the profile, to RabbitMQ or to clients.
fn existing() -> Value {
    let user = |name: &str, tags: &[&str]| json!({"name": name, "password_hash": HASH, "tags": tags});
    let binding = |queue: &str| json!({"vhost": "/", "source": "amq.topic", "destination": queue, "destination_type": "queue", "routing_key": "#"});
    json!({
        "vhosts": [{"name": "/"}, {"name": "old"}, {"name": "busy"}],
        "users": [user("user", &[]), user("app", &["mqctl:rabbitmq/prodmq"]), user("mqctl-migrate", &[]), user("clerk", &[])],
        "permissions": [permission("/", "user", ".*"), permission("/", "app", ".*"), permission("/", "clerk", ".*")],
        "global_parameters": [{"name": "cluster_name", "value": "c"}, {"name": "cluster_tags", "value": []}],
        "exchanges": [{"vhost": "/", "name": "replies", "durable": true, "auto_delete": true}],
        "queues": [
            queue("/", "orders"), queue("old", "mails"), queue("/", "amq.gen-1"), queue("/", "mqtt-subscription-aqos1"),
            {"vhost": "/", "name": "session", "durable": true, "arguments": {"x-expires": 1000}},
        ],
        "bindings": [binding("orders"), binding("amq.gen-1"), binding("mqtt-subscription-aqos1"), binding("exclusive")],
    })
}

fn with_file(file: &Value, existing: &Value) -> World {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.write("work/profiles/d.json", &file.to_string());
    world.object("definitions.json", existing);
    world
}

/// `counts` are the messages and the consumers of the queue that the file lacks.
fn with_surplus(counts: &Value) -> World {
    let world = with_file(&declared(), &existing());
    let queues =
        json!([{"names": ["old", "mails"], "counts": counts}, {"names": ["busy", "exclusive"], "counts": [0, 1]}]);
    answer_counts(&world, &queues);
    world.respond("*Delete = fun*", 0, "ok", "");
    world
}

/// The brokers have a queue with messages that the file lacks.
pub fn with_removed_queue() -> World {
    let world = with_file(&declared(), &json!({"queues": [queue("/", "orders"), queue("/", "mails")]}));
    answer_counts(&world, &json!([{"names": ["/", "mails"], "counts": [3, 0]}]));
    world
}

fn answer_counts(world: &World, queues: &Value) {
    world.respond("*Contents = *", 0, &format!("mqctl {}", STANDARD.encode(queues.to_string())), "");
}

#[test]
fn deletes_nothing_without_prune() {
    let world = with_surplus(&json!([0, 0]));
    world.run(&SYNC).assert_exit(0).assert_unchanged();
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
}

#[test]
fn prune_names_each_entry_and_keeps_what_has_another_owner() {
    let world = with_surplus(&json!([0, 0]));
    assert_snapshot!(world.run(&["plan", "prodmq", "--prune"]).assert_exit(0).stdout, @"
    test / rabbitmq / prodmq     builtin 1.1.0 · RabbitMQ 4.3.6-management · 3 brokers · 8Gi default class

      1  reads     save the definitions  to ~/home/.local/state/mqctl/prodmq/DATE.json; messages are not included
      2  changes   delete definitions    1 virtual host, 1 user, 1 permission, 1 queue, 1 binding

    - virtual host `old`
    - user `clerk`
    - permission `/ clerk`
    - queue `old mails`
    - binding `/ amq.topic queue orders #`

    warning: virtual host `busy` stays, because it contains queues of clients
    ");
    let run = world.run(&PRUNE).assert_exit(1);
    assert!(run.stderr.contains("the brokers still have virtual host `old`, user `clerk`"), "{run}");
    world.object("definitions.json", &declared());
    world.respond_once("*export_definitions*", &existing().to_string());
    assert!(world.run(&PRUNE).assert_exit(0).stderr.contains("deleted 1 virtual host, 1 user"));
}

#[test]
fn prune_keeps_a_protected_virtual_host_with_its_entries() {
    let vhost = |name: &str| json!({"name": name, "metadata": {"protected_from_deletion": true}});
    let existing = json!({
        "vhosts": [vhost("archive"), vhost("shop")],
        "users": [{"name": "archive", "password_hash": HASH, "tags": []}],
        "permissions": [permission("archive", "archive", ".*")],
        "queues": [queue("archive", "mails"), queue("shop", "mails")],
    });
    let world = with_file(&json!({"vhosts": [vhost("shop")]}), &existing);
    answer_counts(&world, &json!([{"names": ["shop", "mails"], "counts": [0, 0]}]));
    let plan = world.run(&["definitions", "sync", "prodmq", "--prune", "--dry-run"]).stdout;
    assert!(plan.contains("virtual host `archive` stays with its content, because it is protected"), "{plan}");
    let deleted: Vec<&str> = plan.lines().filter(|line| line.starts_with("- ")).collect();
    assert_eq!(deleted, ["- user `archive`", "- permission `archive archive`", "- queue `shop mails`"]);
}

#[test]
fn prune_keeps_the_virtual_hosts_of_users() {
    let world = with_surplus(&json!([0, 0]));
    let users =
        "users: [{name: clerk, password: {secret: {name: clerk, key: p}}, permissions: [{vhost: old, read: a}]}]";
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n{users}\n"));
    let diff = world.run(&["definitions", "diff", "prodmq"]).assert_exit(2).stdout;
    assert!(!diff.contains("clerk") && !diff.contains("host `old`") && diff.contains("host `busy`"), "{diff}");
}

#[test]
fn prune_needs_the_name_of_the_release_unless_a_queue_is_certainly_empty() {
    for (counts, loss) in [
        (json!([3, 0]), "3 messages"),
        (json!([0, 2]), "0 messages, 2 consumers"),
        (Value::Null, "unknown number of messages"),
    ] {
        let run = with_surplus(&counts).run(&PRUNE).assert_exit(64);
        assert!(run.stderr.contains(&format!("- queue `old mails`: {loss}\n")), "{run}");
        assert!(run.calls.iter().all(|call| !call.stdin.contains("Delete = fun")), "{run}");
    }
}

#[test]
fn unread_definitions_are_a_warning_and_stop_prune() {
    let world = with_file(&declared(), &existing());
    world.truncate_output("*export_definitions*");
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.stdout.contains("warning: `definitions` was not compared with the brokers"), "{run}");
    world.run(&["upgrade", "prodmq", "--prune", "--yes"]).assert_exit(69).assert_unchanged();
    World::installed().run(&["upgrade", "prodmq", "--prune", "--yes"]).assert_exit(65).assert_unchanged();
}

#[test]
fn never_restricts_the_user_of_the_profile() {
    let vhosts = json!([{"name": "shop"}, {"name": "new"}]);
    let with = |patterns: [&str; 3]| {
        let permissions =
            ["/", "shop", "new"].into_iter().zip(patterns).map(|(vhost, all)| permission(vhost, "user", all));
        json!({"vhosts": vhosts, "permissions": permissions.collect::<Value>()})
    };
    let mut before = with([".*", ".*", ""]);
    before["permissions"].as_array_mut().unwrap().pop();
    let world = with_file(&with(["", "", "^a"]), &with([".*", ".*", "^a"]));
    world.respond_once("*export_definitions*", &before.to_string());
    let run = world.run(&SYNC).assert_exit(0);
    let sent: Value = serde_json::from_str(&imported(&run)[0]).unwrap();
    assert_eq!(sent["permissions"], json!([permission("new", "user", "^a")]));
    for warning in ["mqctl keeps the existing permission `shop user`", "keeps its full access to the virtual host `/`"]
    {
        assert!(run.stderr.contains(warning), "{run}");
    }
}
