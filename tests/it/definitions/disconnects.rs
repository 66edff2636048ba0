//! Some RabbitMQ versions close a user's connections when their permissions change.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::HASH;
use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::{MIGRATE, UPGRADE};
use crate::fixtures::migrations::migration_waiting_for_publishers;
use crate::fixtures::queues::{queue_definition, with_definitions_file};
use crate::harness::objects::PODS;
use crate::harness::world::{PROFILE, World};

const SYNC: [&str; 4] = ["definitions", "sync", "prodmq", "--yes"];
const IMPORT: [&str; 6] = ["definitions", "import", "prodmq", "--file", "profiles/d.json", "--yes"];
const PLAN: [&str; 2] = ["plan", "prodmq"];

const DISCONNECTS: &str =
    "permission `/ clerk` will change, and clients are connected; RabbitMQ will disconnect them";

/// Definitions in which `clerk` can read the queues that match `read`.
fn reading(read: &str) -> Value {
    json!({
        "vhosts": [{"name": "/"}],
        "users": [{"name": "clerk", "password_hash": HASH, "tags": []}],
        "permissions": [{"vhost": "/", "user": "clerk", "configure": "", "write": "", "read": read}],
        "topic_permissions": [],
        "queues": [],
    })
}

fn exported_by(version: &str, mut definitions: Value) -> Value {
    definitions["rabbitmq_version"] = version.into();
    definitions
}

fn connect(world: &World, user: &str, vhost: &str) {
    world.answer("*clients:list", &json!([{"user": user, "vhost": vhost}]));
}

/// `clerk` is connected to brokers that have `reading("^a")`.
fn connected(version: &str, file: &Value) -> World {
    let world = with_definitions_file(file, &exported_by(version, reading("^a")));
    connect(&world, "clerk", "/");
    world
}

#[track_caller]
fn assert_needs_name(world: &World, args: &[&str], reason: &str) {
    let run = world.run(args).assert_exit(64);
    assert!(run.stderr.contains(reason) && run.stderr.contains("--confirm prodmq"), "{run}");
    assert!(imported_definitions(&run).is_empty(), "{run}");
}

#[track_caller]
fn assert_harmless(world: &World) {
    let plan = world.run(&PLAN).assert_exit(0).stdout;
    assert!(plan.contains("Import definitions"), "{plan}");
    assert!(!plan.contains("DESTRUCTIVE") && !plan.contains("disconnect"), "{plan}");
}

#[test]
fn a_wider_permission_needs_the_release_name() {
    let world = connected("4.3.9", &reading(".*"));
    let plan = world.run(&PLAN).assert_exit(0).stdout;
    assert_snapshot!(plan.split_once("\n\n").unwrap().1, @r#"
      ·  Save the definitions  to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      !  Import definitions    DESTRUCTIVE: d.json: 1 permission; clients may be disconnected

    warning: permission `/ clerk` will change, and clients are connected; RabbitMQ will disconnect them

    ~ permission `/ clerk`: read "^a" -> ".*"; now configure "", write "", read ".*"
    = user `clerk`: tags []
    "#);

    for args in [&SYNC[..], &IMPORT, &UPGRADE] {
        assert_needs_name(&world, args, DISCONNECTS);
    }

    let export = format!("mqctl {}", reading(".*"));
    world.respond_after("*definitions:import", "*definitions:export", 0, &export, "");
    world.run(&["definitions", "sync", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
}

#[test]
fn other_versions_keep_connections_open() {
    for version in ["4.3.8", "4.4.1"] {
        assert_harmless(&connected(version, &reading(".*")));
    }
}

#[test]
fn only_the_users_connections_to_that_virtual_host_count() {
    for (user, vhost) in [("another", "/"), ("clerk", "shop")] {
        let world = with_definitions_file(&reading(".*"), &exported_by("4.4.2", reading("^a")));
        connect(&world, user, vhost);
        assert_harmless(&world);
    }
}

#[test]
fn tags_and_unchanged_permissions_keep_connections_open() {
    let mut file = reading("^a");
    file["users"][0]["tags"] = json!(["monitoring"]);
    assert_harmless(&connected("4.4.2", &file));
}

#[test]
fn a_new_topic_permission_disconnects_even_if_it_allows_everything() {
    let mut file = reading("^a");
    file["topic_permissions"] = json!([
        {"vhost": "/", "user": "clerk", "exchange": "amq.topic", "write": ".*", "read": ".*"},
    ]);
    let reason = "topic permission `/ clerk amq.topic` will change, and clients are connected";
    assert_needs_name(&connected("4.4.2", &file), &SYNC, reason);
}

#[test]
fn an_unknown_version_or_unknown_clients_need_the_release_name() {
    let reason = "RabbitMQ may disconnect them, depending on its version";
    assert_needs_name(&connected("nightly", &reading(".*")), &SYNC, reason);

    let world = with_definitions_file(&reading(".*"), &exported_by("4.3.9", reading("^a")));
    world.respond("*clients:list", 1, "", "timeout");
    assert_needs_name(&world, &SYNC, "clients may be connected; RabbitMQ will disconnect them");
}

#[test]
fn an_upgrade_goes_by_the_version_that_will_import() {
    let world = connected("4.3.8", &reading(".*"));
    let image = "image: {tag: 4.3.9-management}";
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n{image}\n"));

    let plan = world.run(&PLAN).assert_exit(0).stdout;
    assert!(plan.contains(DISCONNECTS), "{plan}");
}

#[test]
fn pruning_a_permission_announces_the_disconnect() {
    let mut file = reading("^a");
    file["permissions"] = json!([]);
    assert_needs_name(
        &connected("4.3.9", &file),
        &["definitions", "sync", "prodmq", "--yes", "--prune"],
        "- permission `/ clerk`: clients are connected; RabbitMQ will disconnect them",
    );
}

#[test]
fn the_first_import_into_running_brokers_needs_the_release_name() {
    let world = connected("4.3.9", &reading(".*"));
    edit_object(&world, "secret.prodmq-mqctl-credentials", |secret| {
        secret["metadata"]["annotations"].as_object_mut().unwrap().remove("mqctl/booted-tag");
    });
    assert_needs_name(&world, &UPGRADE, DISCONNECTS);

    // Without an export, any permission in the file may be a change.
    world.respond_once("*definitions:export", "mqctl truncated");
    assert_needs_name(&world, &UPGRADE, "permission `/ clerk` may become more restrictive");
}

#[test]
fn a_resumed_migration_considers_the_clients_that_have_moved() {
    let world = migration_waiting_for_publishers();
    let mut old = reading(".*");
    old["queues"] = json!([queue_definition("/", "declared-since")]);
    world.object("definitions.json", &old);
    world.object("imported.json", &exported_by("4.3.9", reading("^a")));
    connect(&world, "clerk", "/");

    assert_needs_name(&world, &MIGRATE, DISCONNECTS);
}

#[test]
fn a_resumed_rebuild_considers_the_clients_that_have_reconnected() {
    let world = World::installed();
    for pod in PODS {
        edit_object(&world, &format!("persistentvolumeclaim.data-{pod}"), |claim| {
            claim["metadata"]["uid"] = format!("old-{pod}").into();
        });
    }
    world.object("definitions.json", &reading(".*"));
    let rebuild = ["rebuild", "prodmq", "--confirm", "prodmq"];
    world.run_killed("kill/after", "kubectl * exec *definitions:import", &rebuild);

    world.object("definitions.json", &exported_by("4.3.9", reading("^a")));
    connect(&world, "clerk", "/");
    assert_needs_name(&world, &["rebuild", "prodmq", "--yes"], DISCONNECTS);
}
