//! `mqctl definitions export` and `mqctl definitions import`.

use std::fs;

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::HASH;
use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::queues::{LIST_QUEUES, queue_listing, queue_with_members};
use crate::harness::world::{PROFILE, World};

const EXPORT: [&str; 5] = ["definitions", "export", "prodmq", "--file", "b.json"];
const IMPORT: [&str; 6] = ["definitions", "import", "prodmq", "--file", "b.json", "--yes"];

fn backup() -> Value {
    let binding = |region| {
        json!({
            "vhost": "/", "source": "amq.headers", "destination": "orders", "destination_type": "queue",
            "routing_key": "", "arguments": {"region": region},
        })
    };
    json!({
        "vhosts": [{"name": "/"}],
        "users": [
            {"name": "shop", "password_hash": HASH, "tags": []},
            {"name": "user", "password_hash": HASH, "tags": []},
            {"name": "guest", "password": "guest", "tags": ["administrator"]},
        ],
        "policies": [{"vhost": "/", "name": "limit", "pattern": ".*", "definition": {"max-length": 1000}}],
        "queues": [
            {"vhost": "/", "name": "orders", "durable": true, "arguments": {"x-queue-type": "quorum"}},
            {"vhost": "/", "name": "idle", "durable": true, "arguments": {"x-expires": 60000}},
        ],
        "bindings": [binding("north"), binding("south")],
    })
}

fn with_brokers(definitions: &Value) -> World {
    let world = World::installed();
    world.write("work/b.json", &backup().to_string());
    world.object("definitions.json", definitions);
    world
}

#[test]
fn export_is_private_sorted_and_complete_or_absent() {
    let mut definitions = backup();
    let world = with_brokers(&definitions);
    let saved = || fs::read_to_string(world.path("work/b.json")).unwrap();
    assert!(world.run(&[&EXPORT[..], &["--dry-run"]].concat()).assert_exit(0).wrote.is_empty());
    let run = world.run(&EXPORT).assert_exit(0);
    assert_eq!(
        run.stdout,
        "Saved b.json: 1 virtual host, 3 users, 1 policy, 2 queues, 2 bindings\n"
    );
    assert_eq!(run.wrote, ["work/b.json (600)"]);
    let first = saved();

    for entries in definitions.as_object_mut().unwrap().values_mut() {
        entries.as_array_mut().unwrap().reverse();
    }
    world.object("definitions.json", &definitions);
    world.run(&EXPORT).assert_exit(0);
    assert_eq!(saved(), first);
    assert!(world.run(&EXPORT[..3]).assert_exit(0).stdout.contains("state/mqctl/prodmq/DATE.json"));
    world.run(&[&EXPORT[..4], &["/dev/null"]].concat()).assert_exit(64);

    world.truncate_output("*definitions:export*");
    assert!(world.run(&EXPORT).assert_exit(69).wrote.is_empty());
    assert_eq!(saved(), first);
}

#[test]
fn export_names_the_queues_that_it_lacks() {
    let world = with_brokers(&backup());
    let queues = [
        queue_with_members("orders", "classic", &[2], &[]),
        queue_with_members("mails", "classic", &[2], &[]),
    ];
    world.respond(LIST_QUEUES, 0, &queue_listing(&[0, 1], &queues), "");
    assert_snapshot!(world.run(&EXPORT).assert_exit(0).stderr, @"warning: RabbitMQ doesn't export queues that aren't running, so redeclare them and their bindings after an import: queue `/ mails`");

    let world = with_brokers(&backup());
    world.respond(LIST_QUEUES, 1, "", "Error: timeout");
    assert_snapshot!(world.run(&[&EXPORT[..], &["-o", "json"]].concat()).assert_exit(0).json()["warning"], @r#""could not check whether stopped queues are missing from the export: timeout""#);
}

#[test]
fn import_tries_again_if_a_broker_has_started_meanwhile() {
    let world = with_brokers(&json!({"vhosts": [{"name": "/"}], "queues": []}));
    world.respond("kubectl * exec *definitions:import", 0, "ok", "");
    world.respond_once(LIST_QUEUES, &queue_listing(&[0], &[]));
    let run = world.run(&IMPORT).assert_exit(1);
    assert!(
        run.stderr.contains("retrying for") && run.stderr.contains("not all brokers are running"),
        "{run}"
    );
}

#[test]
fn does_not_repeat_an_export_that_crashes() {
    let world = with_brokers(&backup());
    let crash = "RabbitMQ cannot export its definitions: 3.10 fails on parameters such as \
         `federation-upstream-set`";
    world.refuse("*definitions:export", crash);
    let run = world.run(&IMPORT).assert_exit(1);
    assert!(
        run.stderr.contains("`federation-upstream-set`") && !run.stderr.contains("retrying for"),
        "{run}"
    );
}

#[test]
fn import_hides_a_malformed_uri() {
    let world = with_brokers(&json!({"vhosts": [{"name": "/"}], "queues": []}));
    let reason = "Error:\nValidation failed \"amqp://u:1234 CANARY@far\" not a valid URI\ncommand terminated with exit code 70";
    world.respond("kubectl * exec *definitions:import", 70, "", reason);
    let run = world.run(&IMPORT).assert_exit(1);
    assert!(
        run.stderr.contains("invalid URI; percent-encode") && !run.stderr.contains("CANARY"),
        "{run}"
    );
}

#[test]
fn import_restores_what_differs_but_not_guest_or_the_own_user() {
    let mut before = backup();
    before["users"] =
        json!([{"name": "user", "password_hash": "other", "tags": ["administrator"]}]);
    before["policies"][0]["definition"]["max-length"] = 5.into();
    for kind in ["queues", "bindings"] {
        before[kind].as_array_mut().unwrap().pop();
    }
    let world = with_brokers(&before);
    world.run(&IMPORT[..5]).assert_exit(64).assert_unchanged();
    assert_snapshot!(world.run(&[&IMPORT[..], &["--dry-run"]].concat()).assert_exit(0).stdout, @r#"
    test / rabbitmq / prodmq     Import b.json

      ·  Save the definitions  to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      +  Import definitions    b.json: 1 user, 1 policy, 1 queue, 2 bindings; nothing will be deleted
           + queue `/ idle`
           + binding `/ amq.headers queue orders `: arguments {"region":"south"}
           ~ policy `/ limit`: definition {"max-length":5} -> {"max-length":1000}
           + user `shop`: tags []

    warning: skipping 1 user (`guest` has a well-known password)
    "#);

    world.object("definitions.json", &backup());
    world.answer_once("*definitions:export*", &before);
    let run = world.run(&IMPORT).assert_exit(0);
    assert_snapshot!(run.output(), @r#"
    $ mqctl definitions import prodmq --file b.json --yes   [exit 0]
    prodmq has the definitions from b.json: 1 virtual host, 1 user, 1 policy, 2 queues, 2 bindings; 1 skipped
    test / rabbitmq / prodmq     Import b.json

      ·  Save the definitions  to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      +  Import definitions    b.json: 1 user, 1 policy, 1 queue, 2 bindings; nothing will be deleted
           + queue `/ idle`
           + binding `/ amq.headers queue orders `: arguments {"region":"south"}
           ~ policy `/ limit`: definition {"max-length":5} -> {"max-length":1000}
           + user `shop`: tags []

    warning: skipping 1 user (`guest` has a well-known password)

       0.0s Saved the definitions to ~/home/.local/state/mqctl/prodmq/DATE.json
       0.0s Imported 1 user, 1 policy, 1 queue, 2 bindings
       0.0s Compared the brokers with the file
    "#);
    let sent: Value = serde_json::from_str(&imported_definitions(&run)[0]).unwrap();
    assert_eq!(sent["users"], json!([backup()["users"][0]]));
    world.run(&IMPORT).assert_exit(0).assert_unchanged();
}

#[test]
fn import_fails_if_the_brokers_still_differ() {
    let mut existing = backup();
    existing["policies"][0]["pattern"] = "other".into();
    let run = with_brokers(&existing)
        .run(&[&IMPORT[..], &["--confirm", "prodmq"]].concat())
        .assert_exit(1);
    assert!(
        run.stderr.contains("missing or different after the import: policy `/ limit`"),
        "{run}"
    );
}

#[test]
fn import_names_queues_that_it_cannot_change() {
    let mut existing = backup();
    existing["queues"][0]["arguments"]["x-queue-type"] = "classic".into();
    let run = with_brokers(&existing).run(&IMPORT).assert_exit(3);
    run.assert_unchanged();
    assert!(run.stdout.contains("except for queue `/ orders`"), "{run}");
}

#[test]
fn import_checks_the_file_before_it_asks_the_cluster() {
    let world = World::installed();
    world.write("work/b.json", r#"{"users": [{"name": "admin", "password_hash": ""}]}"#);
    let run = world.run(&IMPORT).assert_exit(65);
    assert!(run.calls.is_empty() && run.stderr.contains("has no `tags` field"), "{run}");
}

/// RabbitMQ 4.0.5 refuses its own export of an operator policy.
#[test]
fn lists_of_pairs_become_objects() {
    let with_limits = |limits: Value| {
        let policy = json!({"pattern": ".*", "definition": limits});
        json!({
            "rabbit_version": "4.0.5", "global_parameters": [{"name": "g", "value": limits}],
            "parameters": [{"vhost": "/", "component": "operator_policy", "name": "p", "value": policy}],
        })
    };
    let (pairs, objects) =
        (with_limits(json!([["max-length", 9]])), with_limits(json!({"max-length": 9})));
    let world = with_brokers(&pairs);
    world.run(&EXPORT).assert_exit(0);
    assert_eq!(fs::read_to_string(world.path("work/b.json")).unwrap(), format!("{objects:#}\n"));

    world.write("work/b.json", &pairs.to_string());
    world.answer_once("*definitions:export*", &json!({"parameters": [], "global_parameters": []}));
    assert_eq!(imported_definitions(&world.run(&IMPORT).assert_exit(0)), [objects.to_string()]);
}

#[test]
fn export_replaces_no_other_kind_of_file() {
    let world = with_brokers(&backup());
    for file in ["profiles/prodmq.secrets.yaml", "profiles/prodmq.yaml"] {
        let run = world.run(&[&EXPORT[..4], &[file]].concat()).assert_exit(64);
        assert!(
            run.wrote.is_empty() && run.stderr.contains("is not a readable definitions export"),
            "{run}"
        );
    }
    world.write("work/b.json", "");
    world.run(&EXPORT).assert_exit(0);
}

fn plan_import(existing: &Value, file: &Value) -> String {
    let world = with_brokers(existing);
    world.write("work/b.json", &file.to_string());
    world.run(&[&IMPORT[..], &["--dry-run"]].concat()).assert_exit(0).stdout
}

#[test]
fn import_warns_of_policies_that_delete_messages() {
    let existing = json!({"vhosts": [{"name": "/"}], "policies": [], "parameters": [], "queues": backup()["queues"]});
    let policy = |pattern: &str, definition: Value| json!({"vhost": "/", "name": "p", "pattern": pattern, "definition": definition});
    let expires = policy("^ord", json!({"expires": 1000}));
    let of_operator =
        json!({"vhost": "/", "name": "p", "component": "operator_policy", "value": expires});
    for file in [json!({"policies": [expires]}), json!({"parameters": [of_operator]})] {
        let plan = plan_import(&existing, &file);
        assert!(
            plan.contains("sets expires 1000, so RabbitMQ may delete messages already in `orders`"),
            "{plan}"
        );
        assert!(!plan.contains("nothing will be deleted"), "{plan}");
    }
    for (key, value) in [("max-age", json!("1D")), ("max-length-bytes", json!(5))] {
        let plan =
            plan_import(&existing, &json!({"policies": [policy("^ord", json!({key: value}))]}));
        assert!(plan.contains(&format!("sets {key} {value}, so RabbitMQ may delete")), "{plan}");
    }
    let look_ahead = json!({"policies": [policy("^(?!amq)", json!({"message-ttl": 5}))]});
    assert!(plan_import(&existing, &look_ahead).contains("already in `orders`, `idle`"));
    let rejects = json!({"max-length": 1, "overflow": "reject-publish"});
    for harmless in [policy("^other", json!({"expires": 1000})), policy(".*", rejects)] {
        let plan = plan_import(&existing, &json!({"policies": [harmless]}));
        assert!(plan.contains("nothing will be deleted") && !plan.contains("warning"), "{plan}");
    }
}

#[test]
fn import_keeps_the_users_of_the_profile() {
    let user =
        |name: &str, tags: &[&str]| json!({"name": name, "password_hash": HASH, "tags": tags});
    let managed = user("shop", &["mqctl:rabbitmq/prodmq"]);
    let world = with_brokers(&json!({"users": [managed, user("clerk", &[])]}));
    world.answer_once("*definitions:export*", &json!({"users": [managed]}));
    let users = "users: [{name: shop, password: {secret: {name: s, key: p}}, permissions: [{vhost: /, read: a}]}]";
    world.profile("prodmq", &format!("{PROFILE}{users}\n"));
    world.write(
        "work/b.json",
        &json!({"users": [user("shop", &[]), user("clerk", &[])]}).to_string(),
    );
    let run = world.run(&IMPORT).assert_exit(0);
    assert!(run.stderr.contains("so mqctl will keep the existing user `shop`"), "{run}");
    let sent: Value = serde_json::from_str(&imported_definitions(&run).concat()).unwrap();
    assert_eq!(sent["users"], json!([user("clerk", &[])]));
}

#[test]
fn import_distinguishes_names_with_spaces() {
    let with_queue = |vhost: &str, name: &str| json!({"vhosts": [{"name": "a"}, {"name": "a b"}], "queues": [{"vhost": vhost, "name": name, "durable": true}]});
    let plan = plan_import(&with_queue("a", "b c"), &with_queue("a b", "c"));
    assert!(plan.contains(r#"+ queue `"a b" c`"#), "{plan}");
}

#[test]
fn import_compares_a_plain_password_with_the_hash() {
    let with_user =
        |key: &str, value: &str| json!({"users": [{"name": "shop", key: value, "tags": []}]});
    let existing = with_user("password_hash", "c2FsdBWLv7KUOQDSRq5TKcQDwWWpGv+5q5L89SrhBPo2vIhE");
    assert!(
        plan_import(&existing, &with_user("password", "first-Zq8")).contains("nothing to import")
    );
    let plan = plan_import(&existing, &with_user("password", "second-Zq8"));
    assert!(plan.contains("Keep the password of `shop`") && !plan.contains("Zq8"), "{plan}");
}

/// Returns brokers that are missing the queues at first, and have them afterward.
fn lacking_queues() -> World {
    let world = with_brokers(&backup());
    world.answer_once("*definitions:export*", &json!({"queues": []}));
    world
}

#[test]
fn import_repeats_transient_refusals_until_the_timeout() {
    let no_container = "error: unable to upgrade connection: container not found (\"rabbitmq\")";
    for (is_refusal, reason) in [
        (true, "{error,cluster_not_formed}"),
        (true, "the broker is not running"),
        (false, no_container),
    ] {
        let world = lacking_queues();
        let fail = if is_refusal { World::refuse_times } else { World::fail_times };
        fail(&world, "*definitions:import", 2, reason);
        let run = world.run(&IMPORT).assert_exit(0);
        assert_eq!(
            (imported_definitions(&run).len(), run.stderr.matches("retrying for").count()),
            (3, 1),
            "{run}"
        );
    }
    let world = lacking_queues();
    world.refuse("*definitions:import", "timeout");
    let run = world.run(&[&IMPORT[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert!(run.stderr.contains("RabbitMQ could not import `b.json`: timeout"), "{run}");
}

#[test]
fn import_waits_for_a_booting_broker() {
    let world = with_brokers(&backup());
    world.refuse_times("*definitions:export", 1, "the broker is not running");
    assert!(world.run(&IMPORT).assert_exit(0).stderr.contains("retrying for"));
}

#[test]
fn import_sends_skipped_entries_again() {
    let world = lacking_queues();
    let without_orders = json!({"queues": [backup()["queues"][1]]});
    // The backup and the first comparison.
    for _ in 0..2 {
        world.answer_once("*definitions:export", &without_orders);
    }
    let sent = imported_definitions(&world.run(&IMPORT).assert_exit(0));
    assert!(sent.len() == 2 && sent[1].contains("orders") && !sent[1].contains("idle"), "{sent:?}");
}

#[test]
fn a_final_refusal_names_the_entry() {
    let world = lacking_queues();
    world.answer(
        "*find_refused",
        &json!({"kind": "queues", "position": 1, "reason": "function_clause"}),
    );
    world.refuse("*definitions:import", "function_clause");
    let run = world.run(&IMPORT).assert_exit(1);
    assert!(
        run.stderr.contains("RabbitMQ rejected queue `/ idle` in `b.json`: function clause"),
        "{run}"
    );
}

#[test]
fn exports_to_a_pipe_unaltered() {
    let mut definitions = backup();
    definitions["queues"][1]["name"] = json!("idle\u{202e}");
    let world = with_brokers(&definitions);
    world.run(&EXPORT).assert_exit(0);

    let run = world.run(&["definitions", "export", "prodmq", "--file", "-"]).assert_exit(0);
    assert_eq!(run.stdout, fs::read_to_string(world.path("work/b.json")).unwrap());
    assert!(run.wrote.is_empty(), "{run}");
}

#[test]
fn import_takes_its_file_as_an_argument() {
    let world = with_brokers(&backup());
    let run = world.run(&["definitions", "import", "prodmq", "b.json", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("from b.json"), "{run}");
    world.run(&["definitions", "import", "prodmq"]).assert_exit(64);
}
