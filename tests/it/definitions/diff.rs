//! `mqctl definitions diff`

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::HASH;
use crate::harness::world::World;

fn old() -> Value {
    let binding = |region| {
        json!({"vhost": "/", "source": "amq.headers", "destination": "orders", "destination_type": "queue",
            "routing_key": "", "arguments": {"region": region}})
    };
    json!({
        "users": [{"name": "shop", "password_hash": HASH, "tags": "management,monitoring"}],
        "parameters": [{"vhost": "/", "component": "shovel", "name": "s", "value": {"src-uri": "amqp://a:canary@far"}}],
        "policies": [{"vhost": "/", "name": "limit", "pattern": ".*", "definition": {"max-length": 10}}],
        "queues": [{"vhost": "/", "name": "orders", "durable": true, "arguments": {"x-queue-type": "quorum"}}],
        "bindings": [binding("north"), binding("south")],
    })
}

fn new() -> Value {
    let mut new = old();
    new["users"][0]["password_hash"] = "c2FsdA==".into();
    new["parameters"][0]["value"]["src-uri"] = "amqp://a:canary@near".into();
    new["policies"][0]["definition"]["max-length"] = 20.into();
    new["queues"][0]["arguments"]["x-queue-type"] = "classic".into();
    new["bindings"][1]["arguments"]["region"] = "west".into();
    new
}

fn compare(old: &Value, new: &Value, flags: &[&str], code: i32) -> String {
    let world = World::new();
    world.write("work/old.json", &old.to_string());
    world.write("work/new.json", &format!("{new:#}"));
    let run = world
        .run(&[&["definitions", "diff", "old.json", "new.json"], flags].concat())
        .assert_exit(code);
    assert!(run.calls.is_empty(), "{run}");
    run.stdout + &run.stderr
}

#[test]
fn compares_two_files_without_a_cluster_and_hides_secrets() {
    assert_snapshot!(compare(&old(), &new(), &[], 2), @r#"
    ~ user `shop`: password_hash
    ~ parameter `/ shovel s`: value of src-uri
    ~ policy `/ limit`: definition {"max-length":10} -> {"max-length":20}
    ~ queue `/ orders`: type "quorum" -> "classic"
    + binding `/ amq.headers queue orders `: arguments {"region":"west"}
    - binding `/ amq.headers queue orders `: arguments {"region":"south"}
    1 only in new.json (+), 4 different (~), 1 only in old.json (-)
    "#);
    let page: Value = serde_json::from_str(&compare(&old(), &new(), &["-o", "json"], 2)).unwrap();
    assert_eq!(page["kind"], "DefinitionsDiff");
    assert_eq!(
        page["differences"][0],
        json!({"change": "changed", "object": "user `shop`", "fields": ["password_hash"]})
    );
    assert!(compare(&old(), &json!([]), &[], 65).contains("`new.json`: expected a JSON object"));
}

#[test]
fn ignores_order_and_notation() {
    let mut same = old();
    same["bindings"].as_array_mut().unwrap().reverse();
    same["users"][0]["tags"] = json!(["monitoring", "management"]);
    same["queues"] = json!([{"vhost": "/", "name": "orders", "durable": true, "auto_delete": false, "type": "quorum"}]);
    assert_eq!(compare(&old(), &same, &[], 0), "old.json and new.json have the same definitions\n");
}

#[test]
fn compares_a_file_with_the_brokers() {
    let world = World::installed();
    let diff = ["definitions", "diff", "prodmq", "--file", "b.json"];
    world.write("work/b.json", &old().to_string());
    world.object("definitions.json", &old());
    world.run(&diff).assert_exit(0);
    world.object("definitions.json", &new());
    let run = world.run(&diff).assert_exit(2);
    run.assert_unchanged();
    assert!(
        run.stdout.ends_with(
            "1 only in b.json (+), 4 different (~), 1 only in test/rabbitmq/prodmq (-)\n"
        ),
        "{run}"
    );
    assert!(world.run(&diff[..3]).assert_exit(65).stderr.contains("does not set `definitions`"));
    world.truncate_output("*definitions:export*");
    world.run(&diff).assert_exit(69);
}

#[test]
fn hides_secrets_in_arguments_and_policies() {
    let mut new = old();
    new["bindings"][1]["arguments"] = json!({"token": "CANARY-1234567"});
    new["policies"][0]["definition"]["source"] = "amqp://a:CANARY'1@far".into();
    let text = compare(&old(), &new, &[], 2);
    assert!(!text.contains("CANARY") && text.contains("arguments (hidden)"), "{text}");
}

#[test]
fn suggests_the_flag_if_a_release_is_named_beside_a_file() {
    let run = World::installed().run(&["definitions", "diff", "prodmq", "b.json"]).assert_exit(64);
    assert!(run.stderr.contains("hint: mqctl definitions diff prodmq --file b.json"), "{run}");
}
