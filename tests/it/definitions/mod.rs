//! A profile's definitions are imported once after the first start, verified, and never printed.

mod backup;
mod changed;
mod diff;
mod disconnects;
mod invalid;
mod passwords;
mod recreate;
mod sync;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::{assert_refusal, imported_definitions};
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::ready_to_migrate;
use crate::harness::abbreviations::abbreviate;
use crate::harness::world::{PROFILE, World};

const FILE: &str = "work/profiles/prodmq.definitions.json";
const HASH: &str = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";
const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

/// A profile with definitions. The fake broker exports them after the import.
fn world() -> World {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}definitions: prodmq.definitions.json\n"));
    world.write(
        FILE,
        &format!(
            r#"{{"vhosts": [{{"name": "/"}}], "users": [{{"name": "shop", "password_hash": "{HASH}", "tags": []}}, {{"name": "user"}}],
            "queues": [{{"name": "orders", "vhost": "/", "arguments": {{"x-queue-type": "quorum"}}}}]}}"#
        ),
    );
    world
}

fn exports(world: &World, queues: &str) {
    let text = format!(
        r#"{{"vhosts": [{{"name": "/"}}], "users": [{{"name": "shop", "password_hash": "{HASH}"}}], "queues": [{queues}]}}"#
    );
    world.write("cluster/definitions.json", &text);
}

#[test]
fn imports_definitions_on_the_first_install_only() {
    let world = world();
    exports(&world, r#"{"name": "orders", "vhost": "/"}"#);
    let run = world.run(&INSTALL).assert_exit(0);
    assert_snapshot!(abbreviate(&run.output()), @r"
    $ mqctl install prodmq --yes   [exit 0]
    prodmq is ready.
      Inside the cluster   amqp://user@prodmq.rabbitmq.svc:5672
      From this machine    mqctl connect prodmq
      From outside         mqctl expose prodmq
      Password             mqctl credentials show prodmq --reveal
    Next: mqctl status prodmq
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects
      +  Import definitions                      prodmq.definitions.json: 1 virtual host, 1 user, 1 queue, after the first boot
           + user `shop`: tags []

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s Imported and verified definitions: 1 virtual host, 1 user, 1 queue
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
    ");
    let imported = imported_definitions(&run);
    assert_eq!(imported.len(), 1, "{run}");
    assert!(imported[0].contains("orders") && imported[0].contains(HASH), "{}", imported[0]);
    assert!(
        !imported[0].contains(r#""user""#),
        "the profile's own user keeps the profile's password: {}",
        imported[0]
    );
    let again = world.run(&INSTALL).assert_exit(0);
    assert_eq!(imported_definitions(&again), Vec::<String>::new(), "{again}");
}

#[test]
fn shows_no_password_hashes() {
    let world = world();
    exports(&world, r#"{"name": "orders", "vhost": "/"}"#);
    let run = world.run(&[&INSTALL[..], &["-vv"]].concat()).assert_exit(0);
    assert!(!format!("{}{}", run.stdout, run.stderr).contains(HASH), "{}", run.stderr);
    assert!(run.stderr.contains("prodmq.definitions.json)"), "named in its place: {}", run.stderr);
}

#[test]
fn retries_an_incomplete_import() {
    let world = world();
    exports(&world, "");
    let run = world.run(&INSTALL).assert_exit(1);
    assert!(run.stderr.contains("some definitions were not imported: queue `/ orders`"), "{run}");
    exports(&world, r#"{"name": "orders", "vhost": "/"}"#);
    let again = world.run(&INSTALL).assert_exit(0);
    assert!(
        again.stderr.contains("Imported and verified definitions: 1 virtual host, 1 user, 1 queue"),
        "{again}"
    );
}

#[test]
fn rejects_an_invalid_file_before_any_change() {
    let world = world();
    world.write(FILE, "{\n  \"queues\": [{\"name\": \"orders\"}]}");
    let said = assert_refusal(&world.run(&INSTALL), 65);
    assert_snapshot!(said, @"
    $ mqctl install prodmq --yes   [exit 65]
    error: profiles/prodmq.definitions.json has 1 error
      2:14  `queues[0].vhost`   expected a virtual host; export the whole broker, not one virtual host
    ");
    std::fs::remove_file(world.path(FILE)).unwrap();
    assert!(assert_refusal(&world.run(&INSTALL), 65).contains("file not found"));
    assert_snapshot!(assert_refusal(&world.run(&["plan", "--offline", "prodmq"]), 65), @"
    $ mqctl plan --offline prodmq   [exit 65]
    error: `definitions`: `profiles/prodmq.definitions.json`: file not found
    hint: mqctl definitions export NAME --file FILE
          # creates the file from running brokers
    ");
}

#[test]
fn profile_check_summarizes_the_definitions() {
    let run = world().run(&["plan", "--offline", "prodmq"]).assert_exit(0);
    assert!(
        run.stdout.contains("prodmq.definitions.json   ok: 1 virtual host, 1 user, 1 queue"),
        "{run}"
    );
}

#[test]
fn quotes_the_reason_of_the_broker_and_retries_the_import() {
    let world = world();
    exports(&world, r#"{"name": "orders", "vhost": "/"}"#);
    world.refuse_times("*definitions:import", 1, r#"{no_such_exchange,<<"shop">>}"#);
    let run = world.run(&INSTALL).assert_exit(1);
    let error: Vec<&str> =
        run.stderr.lines().skip_while(|line| !line.starts_with("error")).collect();
    assert_snapshot!(error.join("\n"), @"
    error: could not import definitions: RabbitMQ rejected `profiles/prodmq.definitions.json`: no such exchange: `shop`
    hint: fix this in the file, then run the same command again
    Steps not run: Test the login, Verify the release
    ");
    assert_eq!(
        imported_definitions(&world.run(&INSTALL).assert_exit(0)).len(),
        1,
        "the boot was not noted yet"
    );
}

/// Returns an export of a busy broker, with cluster identity and exclusive queues.
fn export_of_a_busy_broker() -> String {
    let queue = |name: &str, durable: bool, more: &Value| {
        let mut queue = json!({"name": name, "vhost": "/", "durable": durable, "auto_delete": false, "arguments": {}});
        queue.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
        queue
    };
    let binding = |source: &str, kind: &str, destination: &str| json!({"vhost": "/", "source": source, "destination_type": kind, "destination": destination, "routing_key": "", "arguments": {}});
    let gone = json!({"auto_delete": true});
    json!({
        "rabbitmq_version": "3.13.7",
        "vhosts": [{"name": "/", "metadata": {"description": "", "default_queue_type": "undefined"}}],
        "global_parameters": [
            {"name": "internal_cluster_id", "value": "id-of-the-old-cluster"},
            {"name": "cluster_name", "value": "name-of-the-old-cluster"},
            {"name": "mqtt_default_vhosts", "value": {}}, {"name": "cluster_tags", "value": {"region": "tags-of-the-old-cluster"}},
        ],
        "exchanges": [{"name": "news", "vhost": "/", "type": "fanout", "durable": true, "auto_delete": false}],
        "queues": [
            queue("archive", true, &Value::Null), queue("amq.gen-1", false, &gone), queue("screen-17", true, &gone),
            queue("replies", true, &json!({"exclusive": true})), queue("status", false, &Value::Null),
        ],
        "bindings": [
            binding("news", "queue", "archive"), binding("amq.topic", "queue", "archive"),
            binding("news", "queue", "amq.gen-1"), binding("news", "queue", "reply-of-a-closed-client"),
            binding("news", "exchange", "federation: news -> rabbit@far"), binding("gone", "queue", "archive"),
        ],
    })
    .to_string()
}

#[test]
fn skips_exclusive_queues_and_cluster_identity() {
    let world = world();
    world.write(FILE, &export_of_a_busy_broker());
    // What RabbitMQ exports after the import.
    world.write(
        "cluster/definitions.json",
        &json!({
            "vhosts": [{"name": "/"}], "global_parameters": [{"name": "mqtt_default_vhosts", "value": {}}],
            "exchanges": [{"name": "news", "vhost": "/"}], "queues": [{"name": "archive", "vhost": "/"}],
            "bindings": [
                {"vhost": "/", "source": "news", "destination_type": "queue", "destination": "archive", "routing_key": ""},
                {"vhost": "/", "source": "amq.topic", "destination_type": "queue", "destination": "archive", "routing_key": ""},
            ],
        })
        .to_string(),
    );
    let plan = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    for line in [
        "Will skip 4 queues, 4 bindings (created by clients",
        "Will skip 2 global parameters (",
        "Will skip 1 global parameter (brokers read `cluster_tags` from `rabbitmq.conf`",
    ] {
        assert!(plan.stdout.contains(line), "{plan}");
    }
    let run = world.run(&INSTALL).assert_exit(0);
    assert!(run.stderr.contains("1 exchange, 1 queue, 2 bindings; 11 skipped"), "{run}");
    let imported = imported_definitions(&run).remove(0);
    for name in [
        "amq.gen-1",
        "screen-17",
        "replies",
        "status",
        "closed-client",
        "old-cluster",
        "far",
        "gone",
        "undefined",
    ] {
        assert!(!imported.contains(name), "{name}: {imported}");
    }
    assert!(world.run(&INSTALL).assert_exit(0).stdout.contains("nothing to change"));
}

#[test]
fn migration_skips_identity_and_exclusive_queues() {
    let world = ready_to_migrate();
    let queue = |name: &str, durable: bool| json!({"name": name, "vhost": "/", "type": "classic", "durable": durable});
    let exported = json!({
        "users": [{"name": "user"}], "global_parameters": [{"name": "internal_cluster_id", "value": "old-id"}],
        "queues": [queue("orders", true), queue("bills", true), queue("amq.gen-1", false)],
        "bindings": [{"vhost": "/", "source": "amq.fanout", "destination_type": "queue", "destination": "amq.gen-1", "routing_key": ""}],
    });
    world.object("definitions.json", &exported);
    let run = world.run(&MIGRATE).assert_exit(0);
    let imported = imported_definitions(&run).remove(0);
    assert!(
        imported.contains("bills") && !imported.contains("old-id") && !imported.contains("amq.gen"),
        "{imported}"
    );
}
