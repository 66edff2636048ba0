//! Keys that RabbitMQ ignores, and entries that it accepts.

use serde_json::{Value, json};

use super::{DEFINITIONS, INSTALL, OFFLINE, assert_refused, with_lines};
use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::brokers::{with_doctor_probes, with_open_users};
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::releases::{healthy_release, installed_with};
use crate::harness::world::World;

const IN_PROFILE: &str = "definitions: definitions.json\n";
const IMPORT: [&str; 5] = ["definitions", "import", "prodmq", "profiles/definitions.json", "--yes"];

fn with_file(world: World, text: &str) -> World {
    world.write(DEFINITIONS, text);
    with_lines(world, IN_PROFILE)
}

fn queue(fields: &str) -> String {
    format!(r#"{{"queues": [{{"name": "orders", "vhost": "/", "durable": true, {fields}}}]}}"#)
}

#[test]
fn refuses_a_key_that_would_give_something_else() {
    let cases = [
        (queue(r#""type": "quorum""#), "the queue would be classic"),
        (
            queue(r#""type": "quorum", "arguments": {"x-queue-type": "stream"}"#),
            "the queue would be stream",
        ),
        (queue(r#""type": "qourum""#), "the queue would be classic"),
        (queue(r#""arguments": {"x-type": "quorum"}"#), "the queue would be classic"),
        (
            queue(r#""arguments": {"x-queue-type": "quorum", "x-queue-type": "classic"}"#),
            "occurs twice",
        ),
        (
            r#"{"vhosts": [{"name": "a", "default_queue_type": "quorum"}]}"#.to_owned(),
            "under `metadata`",
        ),
        (
            r#"{"vhosts": [{"name": "a", "metadata": {"defaultQueueType": "quorum"}}]}"#.to_owned(),
            "did you mean",
        ),
        (
            r#"{"vhosts": [{"name": "a"}], "operator_policies": [{}]}"#.to_owned(),
            "use `parameters`",
        ),
        (queue(r#""args": {}"#), "did you mean `arguments`?"),
        (queue(r#""autoDelete": false"#), "did you mean `auto_delete`?"),
        (queue(r#""x-queue-type": "quorum""#), "put `x-queue-type` under `arguments`"),
        (queue(r#""arguments": {"x-queue_type": "quorum"}"#), "did you mean `x-queue-type`?"),
        (queue(r#""arguments": {"message-ttl": 5}"#), "did you mean `x-message-ttl`?"),
        (queue(r#""arguments": {"x-queue-type": "quorum"}, "arguments": {}"#), "occurs twice"),
        (queue(r#""arguments": {}}, {"name": "orders", "vhost": "/""#), "in the file twice"),
        (r#"{"vhosts": [{"name": "/"}], "Queues": []}"#.to_owned(), "did you mean `queues`?"),
        (r#"{"vhosts": [{"name": "/"}], "policy": []}"#.to_owned(), "did you mean `policies`?"),
        (r#"{"vhosts": [{"name": "a"}], "vhosts": [{"name": "b"}]}"#.to_owned(), "occurs twice"),
        (r#"{"exchanges": [{"name": "a", "vHost": "/"}]}"#.to_owned(), "did you mean `vhost`?"),
        (r#"{"vhosts": [{"name": "a"},]}"#.to_owned(), "remove the comma"),
        ("{\n// shop\n\"vhosts\": []}".to_owned(), "JSON has no comments"),
    ];
    for (text, words) in cases {
        let world = with_file(World::new(), &text);
        assert_refused(world.run(&OFFLINE), words);
        assert_refused(world.run(&INSTALL), words);
    }
}

#[test]
fn any_other_key_is_a_warning() {
    let run = with_file(World::new(), &queue(r#""comment": "for the shop""#))
        .run(&OFFLINE)
        .assert_exit(0);
    assert!(run.stderr.contains("`queues[0].comment`: RabbitMQ ignores this key"), "{run}");
}

#[test]
fn an_export_gets_neither() {
    let export = json!({
        "rabbit_version": "4.3.6", "rabbitmq_version": "4.3.6", "product_name": "RabbitMQ",
        "product_version": "4.3.6", "rabbitmq_definition_format": "cluster",
        "original_cluster_name": "shop", "explanation": "Definitions of cluster 'shop'",
        "vhosts": [{"name": "/", "description": "", "tags": [], "limits": [], "metadata": {}, "default_queue_type": "classic"}],
        "queues": [{"name": "a", "vhost": "/", "type": "classic", "durable": true, "auto_delete": false, "arguments": {"message-ttl": 5}}],
    });
    let run = with_file(World::new(), &export.to_string()).run(&OFFLINE).assert_exit(0);
    assert_eq!(run.stderr, "");
}

/// The brokers export `existing` first, and the file's entries after an import.
fn running_with(existing: &Value, file: &Value) -> World {
    let world = installed_with("");
    world.write("cluster/definitions.json", &file.to_string());
    world.answer_once("kubectl * exec *mqctl_definitions:export*", existing);
    with_file(world, &file.to_string())
}

#[test]
fn a_queue_that_exists_is_only_a_finding() {
    let old = json!({"name": "old", "vhost": "/", "args": {}});
    let file = json!({"queues": [old, {"name": "new", "vhost": "/"}]});

    let world = running_with(&json!({"queues": []}), &file);
    assert_refused(world.run(&["upgrade", "prodmq", "--yes"]), "did you mean `arguments`?");

    let world = running_with(&json!({"queues": [{"name": "old", "vhost": "/"}]}), &file);
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    assert!(imported_definitions(&run)[0].contains("new"), "{run}");

    let report = with_doctor_probes(world).run(&DOCTOR).stdout;
    assert!(report.contains("MISREAD") && report.contains("queues[0].args"), "{report}");
}

#[test]
fn a_misspelled_list_is_refused_even_if_nothing_else_changes() {
    let file = json!({"vhosts": [{"name": "/"}], "Queues": []});
    let world = running_with(&json!({"vhosts": [{"name": "/"}]}), &file);
    assert_refused(world.run(&["upgrade", "prodmq", "--yes"]), "did you mean `queues`?");
}

#[test]
fn only_a_new_user_with_a_weak_password_needs_the_release_name() {
    for password in ["reports", "REPORTS_PASSWORD"] {
        let user = json!({"name": "reports", "password": password, "tags": []});
        let file = json!({"users": [user], "vhosts": [{"name": "shop"}]});
        let without_user = json!({"users": [], "vhosts": []});

        running_with(&without_user, &file).run(&IMPORT).assert_exit(64).assert_unchanged();
        running_with(&without_user, &file)
            .run(&[&IMPORT[..], &["--confirm", "prodmq"]].concat())
            .assert_exit(0);
        running_with(&json!({"users": [user], "vhosts": []}), &file).run(&IMPORT).assert_exit(0);
    }
}

#[test]
fn a_file_may_refer_to_a_user_and_a_virtual_host_that_the_brokers_have() {
    let permission =
        json!({"user": "shop", "vhost": "shop", "configure": "", "write": "", "read": ""});
    let file = json!({"permissions": [permission]});
    let named = json!([{"name": "shop"}]);

    running_with(&json!({"users": named, "vhosts": named, "permissions": []}), &file)
        .run(&IMPORT)
        .assert_exit(0);
    assert_refused(
        running_with(&json!({"vhosts": named}), &file).run(&IMPORT),
        "user `shop` is not in the file",
    );
}

#[test]
fn a_rebuild_takes_whatever_the_brokers_export() {
    let world = World::installed();
    let export = json!({
        "users": [{"name": "reports", "password": "reports", "tags": []}],
        "queues": [{"name": "a", "vhost": "/", "type": "quorum"}],
    });
    world.write("cluster/definitions.json", &export.to_string());
    world.run(&["rebuild", "prodmq", "--dry-run"]).assert_exit(0);
}

#[test]
fn doctor_reports_a_weak_password_of_any_user() {
    let world = healthy_release();
    with_open_users(&world, &["reports"]);

    let report = world.run(&DOCTOR).assert_exit(0).stdout;
    assert!(
        report.contains("WEAK-PASSWORD") && report.contains("change_password -- reports"),
        "{report}"
    );
}
