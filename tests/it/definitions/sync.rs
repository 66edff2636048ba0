//! `mqctl definitions sync`, and `--prune` of `plan` and `upgrade`.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::HASH;
use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::queues::{
    COUNT_QUEUES, counted_queue, declared_definitions, queue_definition, queue_listing,
    with_definitions_file,
};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const SYNC: [&str; 4] = ["definitions", "sync", "prodmq", "--yes"];
const PRUNE: [&str; 5] = ["definitions", "sync", "prodmq", "--yes", "--prune"];

fn permission(vhost: &str, user: &str, pattern: &str) -> Value {
    json!({"vhost": vhost, "user": user, "configure": pattern, "write": pattern, "read": pattern})
}

/// Most of these entries belong to the profile, to RabbitMQ or to clients.
fn existing() -> Value {
    let user =
        |name: &str, tags: &[&str]| json!({"name": name, "password_hash": HASH, "tags": tags});
    let binding = |queue: &str| json!({"vhost": "/", "source": "amq.topic", "destination": queue, "destination_type": "queue", "routing_key": "#"});
    json!({
        "vhosts": [{"name": "/"}, {"name": "old"}, {"name": "busy"}],
        "users": [user("user", &[]), user("app", &["mqctl:rabbitmq/prodmq"]), user("mqctl-migrate", &[]), user("clerk", &[])],
        "permissions": [permission("/", "user", ".*"), permission("/", "app", ".*"), permission("/", "clerk", ".*")],
        "global_parameters": [{"name": "cluster_name", "value": "c"}, {"name": "cluster_tags", "value": []}],
        "exchanges": [{"vhost": "/", "name": "replies", "durable": true, "auto_delete": true}],
        "queues": [
            queue_definition("/", "orders"), queue_definition("old", "mails"), queue_definition("/", "amq.gen-1"), queue_definition("/", "mqtt-subscription-aqos1"),
            {"vhost": "/", "name": "session", "durable": true, "arguments": {"x-expires": 1000}},
        ],
        "bindings": [binding("orders"), binding("amq.gen-1"), binding("mqtt-subscription-aqos1"), binding("exclusive")],
    })
}

/// `counts` holds the message and consumer counts for the queue that isn't in the file.
fn with_surplus(counts: &Value) -> World {
    let world = with_definitions_file(&declared_definitions(), &existing());
    let queues = [counted_in("old", "mails", counts)];
    let cluster = json!({"brokers": [], "running": [], "silent": [], "stoppedVhosts": [], "queues": queues,
        "vhostsWithExclusiveQueues": ["busy"]});
    world.answer(COUNT_QUEUES, &cluster);
    world
}

/// `counts` holds the message and consumer counts, or null.
fn counted_in(vhost: &str, name: &str, counts: &Value) -> Value {
    let mut queue = counted_queue(name, "classic", counts[0].as_u64());
    queue["vhost"] = vhost.into();
    if let Some(consumers) = counts.get(1) {
        queue["counts"]["consumers"] = consumers.clone();
    }
    queue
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
    assert_snapshot!(world.run(&["plan", "prodmq", "--prune"]).assert_exit(0).stdout, @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ·  Save the definitions  to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      !  Delete definitions    DESTRUCTIVE: 1 virtual host, 1 user, 1 permission, 1 queue, 1 binding; 1 binding may be in use

    - virtual host `old`
    - user `clerk`
    - permission `/ clerk`
    - queue `old mails`
    - binding `/ amq.topic queue orders #`: messages with no other route will be dropped

    warning: virtual host `busy` will be kept, because clients have queues in it
    ");
    let confirmed = [&PRUNE[..], &["--confirm", "prodmq"]].concat();
    let run = world.run(&confirmed).assert_exit(1);
    assert!(
        run.stderr.contains("the brokers still have virtual host `old`, user `clerk`"),
        "{run}"
    );
    world.object("definitions.json", &declared_definitions());
    world.answer_once("*definitions:export", &existing());
    assert!(world.run(&confirmed).assert_exit(0).stderr.contains("Deleted 1 virtual host, 1 user"));
}

#[test]
fn prune_keeps_a_protected_virtual_host_with_its_entries() {
    let vhost = |name: &str| json!({"name": name, "metadata": {"protected_from_deletion": true}});
    let existing = json!({
        "vhosts": [vhost("archive"), vhost("shop")],
        "users": [{"name": "archive", "password_hash": HASH, "tags": []}],
        "permissions": [permission("archive", "archive", ".*")],
        "queues": [queue_definition("archive", "mails"), queue_definition("shop", "mails")],
    });
    let world = with_definitions_file(&json!({"vhosts": [vhost("shop")]}), &existing);
    world.respond(
        COUNT_QUEUES,
        0,
        &queue_listing(&[0], &[counted_in("shop", "mails", &json!([0, 0]))]),
        "",
    );
    let plan = world.run(&["definitions", "sync", "prodmq", "--prune", "--dry-run"]).stdout;
    assert!(
        plan.contains(
            "virtual host `archive` and its contents will be kept, because it's protected"
        ),
        "{plan}"
    );
    let deleted: Vec<&str> = plan.lines().filter(|line| line.starts_with("- ")).collect();
    assert_eq!(
        deleted,
        ["- user `archive`", "- permission `archive archive`", "- queue `shop mails`"]
    );
}

#[test]
fn prune_keeps_the_virtual_hosts_of_users() {
    let world = with_surplus(&json!([0, 0]));
    let users = "users: [{name: clerk, password: {secret: {name: clerk, key: p}}, permissions: [{vhost: old, read: a}]}]";
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n{users}\n"));
    let diff = world.run(&["definitions", "diff", "prodmq"]).assert_exit(2).stdout;
    assert!(
        !diff.contains("clerk") && !diff.contains("host `old`") && diff.contains("host `busy`"),
        "{diff}"
    );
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
        assert!(run.calls.iter().all(|call| !call.fits("*definitions:delete")), "{run}");
    }
}

#[test]
fn unread_definitions_are_a_warning_and_stop_prune() {
    let world = with_definitions_file(&declared_definitions(), &existing());
    world.truncate_output("*definitions:export*");
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        run.stdout.contains("warning: could not compare `definitions` with the brokers"),
        "{run}"
    );
    world.run(&["upgrade", "prodmq", "--prune", "--yes"]).assert_exit(69).assert_unchanged();
    World::installed()
        .run(&["upgrade", "prodmq", "--prune", "--yes"])
        .assert_exit(65)
        .assert_unchanged();
}

#[test]
fn never_restricts_the_user_of_the_profile() {
    let vhosts = json!([{"name": "shop"}, {"name": "new"}]);
    let with = |patterns: [&str; 3]| {
        let permissions = ["/", "shop", "new"]
            .into_iter()
            .zip(patterns)
            .map(|(vhost, all)| permission(vhost, "user", all));
        json!({"vhosts": vhosts, "permissions": permissions.collect::<Value>()})
    };
    let mut before = with([".*", ".*", ""]);
    before["permissions"].as_array_mut().unwrap().pop();
    let world = with_definitions_file(&with(["", "", "^a"]), &with([".*", ".*", "^a"]));
    world.answer_once("*definitions:export*", &before);
    let run = world.run(&SYNC).assert_exit(0);
    let sent: Value = serde_json::from_str(&imported_definitions(&run)[0]).unwrap();
    assert_eq!(sent["permissions"], json!([permission("new", "user", "^a")]));
    for warning in [
        "mqctl will keep the existing permission `shop user`",
        "keeps full access to virtual host `/`",
    ] {
        assert!(run.stderr.contains(warning), "{run}");
    }
}

fn user(name: &str, tags: &[&str]) -> Value {
    json!({"name": name, "password_hash": HASH, "tags": tags})
}

fn policy(name: &str, priority: u32, definition: &Value) -> Value {
    json!({"vhost": "/", "name": name, "pattern": "^orders$", "priority": priority, "definition": definition})
}

/// Returns the declared queue together with these entries.
fn declared_with(entries: &Value) -> Value {
    let mut definitions = entries.clone();
    definitions["queues"] = declared_definitions()["queues"].clone();
    for kind in [
        "users",
        "permissions",
        "topic_permissions",
        "policies",
        "parameters",
        "exchanges",
        "bindings",
    ] {
        if definitions[kind].is_null() {
            definitions[kind] = json!([]);
        }
    }
    definitions
}

fn connect(world: &World, user: &str) {
    world.answer("*clients:list", &json!([{"user": user, "vhost": "/"}]));
}

#[track_caller]
fn assert_needs_name(world: &World, args: &[&str], reason: &str) {
    let run = world.run(args).assert_exit(64);
    assert!(run.stderr.contains(reason) && run.stderr.contains("--confirm prodmq"), "{run}");
    assert!(
        run.calls
            .iter()
            .all(|call| !call.fits("*definitions:delete") && !call.fits("*definitions:import"))
    );
}

#[test]
fn pruning_what_clients_may_use_needs_the_name_of_the_release() {
    let binding = json!({"vhost": "/", "source": "amq.topic", "destination": "orders", "destination_type": "queue", "routing_key": "#"});
    let exchange = json!({"vhost": "/", "name": "sales", "type": "topic", "durable": true});
    let shovel = json!({"vhost": "/", "component": "shovel", "name": "archive", "value": {}});
    for (entries, reason) in [
        (json!({"bindings": [binding]}), "with no other route will be dropped"),
        (json!({"exchanges": [exchange]}), "- exchange `/ sales`: clients are connected"),
        (json!({"users": [user("clerk", &[])]}), "- user `clerk`: clients are connected"),
        (
            json!({"permissions": [permission("/", "clerk", ".*")]}),
            "- permission `/ clerk`: clients are connected",
        ),
        (json!({"parameters": [shovel]}), "will stop moving messages"),
    ] {
        let world = with_definitions_file(&declared_definitions(), &declared_with(&entries));
        connect(&world, "clerk");
        assert_needs_name(&world, &PRUNE, reason);
        assert_needs_name(&world, &["upgrade", "prodmq", "--prune", "--yes"], reason);
    }
}

#[test]
fn a_user_counts_as_unused_only_if_the_broker_says_so() {
    let existing = declared_with(&json!({"users": [user("clerk", &[])]}));
    let world = with_definitions_file(&declared_definitions(), &existing);
    connect(&world, "another");
    let plan = world.run(&["plan", "prodmq", "--prune"]).assert_exit(0).stdout;
    assert!(plan.contains("Delete definitions") && !plan.contains("DESTRUCTIVE"), "{plan}");

    let world = with_definitions_file(&declared_definitions(), &existing);
    world.respond("*clients:list", 1, "", "timeout");
    assert_needs_name(&world, &PRUNE, "- user `clerk`: clients may be connected");
}

#[test]
fn a_policy_that_can_delete_messages_needs_the_name_of_the_release() {
    let ttl = policy("short", 0, &json!({"message-ttl": 1}));
    let operator = json!({"vhost": "/", "component": "operator_policy", "name": "cap",
        "value": {"pattern": ".*", "definition": {"max-length": 5}}});
    for (entries, reason) in [
        (json!({"policies": [ttl]}), "sets message-ttl 1"),
        (
            json!({"policies": [policy("few", 0, &json!({"delivery-limit": 1}))]}),
            "sets delivery-limit 1",
        ),
        (json!({"parameters": [operator]}), "sets max-length 5"),
    ] {
        let world = with_definitions_file(&declared_with(&entries), &declared_with(&json!({})));
        assert_needs_name(&world, &SYNC, reason);
        assert_needs_name(&world, &["upgrade", "prodmq", "--yes"], reason);
        assert_needs_name(
            &world,
            &["definitions", "import", "prodmq", "--file", "profiles/d.json", "--yes"],
            reason,
        );
    }
}

#[test]
fn displacing_a_policy_that_keeps_messages_needs_the_name_of_the_release() {
    let (ttl, plain) = (
        policy("short", 0, &json!({"message-ttl": 1})),
        policy("plain", 9, &json!({"queue-version": 2})),
    );
    let existing = declared_with(&json!({"policies": [ttl, plain]}));
    let world = with_definitions_file(&declared_with(&json!({"policies": [ttl]})), &existing);
    assert_needs_name(
        &world,
        &PRUNE,
        "- policy `/ plain`: with message-ttl 1, RabbitMQ may drop messages from `orders`",
    );

    let existing = declared_with(
        &json!({"policies": [policy("dead", 0, &json!({"dead-letter-exchange": "dead"}))]}),
    );
    let world = with_definitions_file(&declared_with(&json!({"policies": [plain]})), &existing);
    assert_needs_name(
        &world,
        &SYNC,
        "policy `/ dead` will be replaced: with no dead-letter-exchange",
    );
}

#[test]
fn restricting_a_connected_user_needs_the_name_of_the_release() {
    let with = |pattern| {
        declared_with(
            &json!({"users": [user("clerk", &[])], "permissions": [permission("/", "clerk", pattern)]}),
        )
    };
    let world = with_definitions_file(&with("^a"), &with(".*"));
    connect(&world, "clerk");
    assert_needs_name(
        &world,
        &SYNC,
        "permission `/ clerk` may become more restrictive, and clients are connected",
    );

    let world = with_definitions_file(&with(".*"), &with("^a"));
    connect(&world, "clerk");
    assert!(!world.run(&["plan", "prodmq"]).assert_exit(0).stdout.contains("DESTRUCTIVE"));
}

#[test]
fn every_form_of_the_plan_shows_what_new_users_may_do() {
    // More users than a plan would list for any other kind of entry.
    let mut users: Vec<Value> = (0..30).map(|number| user(&format!("app{number}"), &[])).collect();
    users.push(user("metrics", &["administrator"]));
    let file =
        declared_with(&json!({"users": users, "permissions": [permission("/", "metrics", ".*")]}));
    let expected = [
        r#"+ user `metrics`: tags ["administrator"]"#,
        r#"+ permission `/ metrics`: configure ".*", write ".*", read ".*""#,
    ];

    let running = with_definitions_file(&file, &declared_with(&json!({})));
    let new = World::with_secrets();
    new.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    new.write("work/profiles/d.json", &file.to_string());

    for (world, verb) in [(running, "upgrade"), (new, "install")] {
        let text = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
        let pipeline = world.run(&[verb, "prodmq"]).assert_exit(64).stderr;
        let plan: Value =
            serde_json::from_str(&world.run(&["plan", "prodmq", "-o", "json"]).stdout).unwrap();
        let steps = plan["steps"].as_array().unwrap();
        let effects =
            steps.iter().find(|step| step["title"] == "Import definitions").unwrap()["effects"]
                .as_array()
                .unwrap();
        for line in expected {
            assert!(
                text.contains(line) && pipeline.contains(line) && effects.contains(&json!(line)),
                "{text}\n{pipeline}"
            );
        }
    }
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    let sync = ["definitions", "sync", "prodmq", "--yes"];
    let lacking = || {
        let world = with_definitions_file(&declared_definitions(), &declared_definitions());
        world.answer_once("*definitions:export", &json!({"queues": []}));
        world
    };
    World::after_each_kill(lacking, &sync, |world| world.assert_completes(&sync));
}

/// Reinstalls a deleted release whose volumes hold the `existing` definitions.
fn reinstall(file: &Value, existing: &Value) -> Transcript {
    let world = with_definitions_file(file, existing);
    world.run(&["delete", "prodmq", "--confirm", "prodmq"]).assert_exit(0);

    let export = format!("mqctl {file}");
    world.respond_after("*definitions:import", "*definitions:export", 0, &export, "");
    world.run(&["install", "prodmq", "--yes"])
}

#[test]
fn imports_once_the_brokers_are_up() {
    let file =
        json!({"queues": [queue_definition("/", "orders"), queue_definition("/", "invoices")]});
    let run = reinstall(&file, &declared_definitions()).assert_exit(0);
    let imports = imported_definitions(&run).concat();
    assert!(imports.contains("invoices") && !imports.contains("orders"), "{run}");

    assert!(imported_definitions(&reinstall(&file, &file).assert_exit(0)).is_empty());
}

#[test]
fn a_late_import_that_can_delete_messages_needs_a_second_run() {
    let policy =
        json!({"vhost": "/", "name": "short", "pattern": ".*", "definition": {"max-length": 1}});
    let existing = json!({"queues": [queue_definition("/", "orders")], "policies": []});
    let run = reinstall(&json!({"policies": [policy]}), &existing).assert_exit(78);
    assert!(
        imported_definitions(&run).is_empty() && run.stderr.contains("import needs confirmation"),
        "{run}"
    );
}

#[test]
fn a_queue_that_cannot_be_changed_is_not_a_match() {
    let mut file = declared_definitions();
    file["queues"][0]["arguments"] = json!({"x-max-priority": 5});
    let run = reinstall(&file, &declared_definitions()).assert_exit(3);
    assert!(run.stderr.contains("Verified the release, except for queue `/ orders`"), "{run}");
}
