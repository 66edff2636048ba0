//! `definitions export`, `import`, `diff` and `sync`, and `upgrade --prune`.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::harness::kills::kill_after;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};

const POD: &str = "mq-0";
const HASH: &str = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";
const LIMIT: Duration = Duration::from_secs(900);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("whole life, 3.10", || life(World::new("definitions", Helm::Four, OLD, 1)))
            .long(),
        Test::new("whole life, 4.3", || life(World::new("definitions", Helm::Three, KHEPRI, 1)))
            .long(),
        Test::new("a queue that failed to recover", queue_that_failed_to_recover).long(),
    ]
}

fn queue(vhost: &str, name: &str, kind: &str) -> Value {
    json!({"vhost": vhost, "name": name, "durable": true, "auto_delete": false, "arguments": {"x-queue-type": kind}})
}

fn binding(vhost: &str, queue: &str, region: &str) -> Value {
    json!({"vhost": vhost, "source": "amq.headers", "destination": queue, "destination_type": "queue",
        "routing_key": "", "arguments": {"region": region}})
}

fn permission(vhost: &str, user: &str, pattern: &str) -> Value {
    json!({"vhost": vhost, "user": user, "configure": pattern, "write": pattern, "read": pattern})
}

fn policy(vhost: &str, name: &str, pattern: &str) -> Value {
    json!({"vhost": vhost, "name": name, "pattern": pattern, "apply-to": "queues", "priority": 1,
        "definition": {"max-length": 100}})
}

/// The profile's definitions file. It tries to strip the profile's user of all permissions.
fn declared() -> Value {
    json!({
        "vhosts": [{"name": "/"}, {"name": "shop"}],
        "permissions": [permission("/", "user", ""), permission("shop", "user", ".*")],
        "policies": [policy("shop", "short", "^tmp")],
        "queues": [queue("shop", "orders", "quorum")],
        "bindings": [binding("shop", "orders", "north")],
    })
}

/// One entry of each kind that isn't in the profile's definitions file.
fn additions() -> Value {
    let limit = json!({"pattern": "^tmp", "apply-to": "queues", "priority": 0, "definition": {"max-length": 5}});
    json!({
        "vhosts": [{"name": "shop"}, {"name": "old one"}],
        "users": [{"name": "clerk", "password_hash": HASH, "hashing_algorithm": "rabbit_password_hashing_sha256", "tags": []}],
        "permissions": [permission("shop", "clerk", ".*"), permission("shop", "user", "")],
        "topic_permissions": [{"vhost": "shop", "user": "clerk", "exchange": "amq.topic", "write": "^a", "read": "^a"}],
        "global_parameters": [{"name": "owner", "value": {"team": "shop"}}],
        "parameters": [{"vhost": "shop", "component": "operator_policy", "name": "cap", "value": limit}],
        "policies": [policy("shop", "long", "^log")],
        "exchanges": [{"vhost": "shop", "name": "sales", "type": "topic", "durable": true, "auto_delete": false, "arguments": {}}],
        "queues": [queue("shop", "orders", "quorum"), queue("shop", "Grüße", "quorum"), queue("old one", "mails", "classic")],
        "bindings": [binding("shop", "orders", "south")],
    })
}

fn write(world: &World, file: &str, definitions: &Value) {
    std::fs::write(world.work().join(file), format!("{definitions:#}\n")).expect("a file");
}

#[track_caller]
fn definitions(world: &World, args: &[&str], code: i32) -> RunResult {
    world.mqctl(&[&["definitions"], args].concat()).expect(code)
}

fn life(mut world: World) {
    write(&world, "profiles/d.json", &declared());
    write(&world, "more.json", &additions());
    world.set_field("/definitions", json!("d.json"));
    world.set_field("/plugins", json!(["rabbitmq_federation"]));
    world.install();
    definitions(&world, &["export", NAME, "--file", "first.json"], 0);
    import_waits_for_stopped_brokers(&world);
    let permissions = world.namespace.shell(POD, "rabbitmqctl -q list_user_permissions user");
    assert_eq!(
        permissions.matches(".*").count(),
        9,
        "the user keeps its access to two virtual hosts, and gains it to a new one: {permissions}"
    );
    exports_are_comparable(&world);
    a_refusal_names_the_entry(&world);
    killed_runs_end_complete(&world);
    messages_need_the_name_of_the_release(&world);
    definitions(&world, &["export", NAME, "--file", "last.json"], 0);
    let changes = definitions(&world, &["diff", "first.json", "last.json"], 2).stdout;
    assert!(
        changes.starts_with("~ policy `shop short`: pattern \"^tmp\" -> \"^temp\"\n0 only in"),
        "{changes}"
    );
    sync_changes_values_in_place(&world);
    exports_keep_numbers_and_null(&world);
    if world.profile["image"]["tag"] == KHEPRI {
        prune_keeps_a_protected_vhost(&world);
    }
    imports_3_mb_into_a_small_broker(&world);
    export_fails_at_a_routing_key_that_is_not_utf8(&world);
}

/// The broker has 512 MiB, and this file only compresses to half its size.
fn imports_3_mb_into_a_small_broker(world: &World) {
    let hash = |n: u32| format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(n));
    let value = |n: u32| (n * 1000..(n + 1) * 1000).map(hash).collect::<String>();
    let parameters: Value =
        (0..190).map(|n| json!({"name": format!("large {n}"), "value": value(n)})).collect();
    write(world, "large.json", &json!({"global_parameters": parameters}));
    let import = definitions(
        world,
        &["import", NAME, "--file", "large.json", "--yes", "--timeout", "1s"],
        0,
    );
    assert!(!import.stderr.contains("retrying for"), "{}", import.stderr);
}

fn export_fails_at_a_routing_key_that_is_not_utf8(world: &World) {
    let bind = r#"R = fun(Kind, Name) -> rabbit_misc:r(<<"shop">>, Kind, Name) end,
        ok = rabbit_binding:add({binding, R(exchange, <<"amq.direct">>), <<233>>, R(queue, <<"orders">>), []}, <<>>)."#;
    world.namespace.shell(POD, &format!("rabbitmqctl eval '{bind}'"));
    definitions(world, &["export", NAME, "--file", "bytes.json"], 1)
        .assert_stderr(&["a name or routing key is not valid UTF-8"]);
    assert!(!world.work().join("bytes.json").exists());
}

/// `rabbitmqctl` exports `[104, 105]` as "hi" on 4.3.6, and `null` as "null" on 3.10.8.
fn exports_keep_numbers_and_null(world: &World) {
    let parameter = json!({"name": "exact", "value": {"numbers": [104, 105], "none": null, "text": "Grüße 中"}});
    write(world, "exact.json", &json!({"global_parameters": [parameter]}));
    definitions(world, &["import", NAME, "--file", "exact.json", "--yes"], 0);
    definitions(world, &["export", NAME, "--file", "exact.json"], 0);
    let export = std::fs::read_to_string(world.work().join("exact.json")).expect("a file");
    let export: Value = serde_json::from_str(&export).expect("JSON");
    let parameters = export["global_parameters"].as_array().expect("a list");
    assert!(parameters.contains(&parameter), "{parameters:?}");
}

fn prune_keeps_a_protected_vhost(world: &World) {
    world.namespace.shell(POD, "rabbitmqctl enable_vhost_deletion_protection shop");
    let prune = definitions(world, &["sync", NAME, "--prune", "--confirm", NAME], 0).everything();
    assert!(prune.contains("virtual host `shop` and its contents will be kept"), "{prune}");
    assert!(
        world
            .namespace
            .shell(POD, "rabbitmqctl -q list_queues --vhost shop name")
            .contains("orders")
    );
}

fn sync_changes_values_in_place(world: &World) {
    // Without a policy, no broker connects to an upstream.
    let upstreams = [
        (json!({"uri": "amqp://u:first@localhost", "expires": 5000}), "quorum"),
        (json!({"uri": "amqp://u:second@localhost", "expires": 5000}), "classic"),
        (json!({"uri": "amqp://u:second@localhost"}), "classic"),
    ];
    for (value, queue_type) in upstreams {
        let metadata = json!({"default_queue_type": queue_type, "description": queue_type, "tags": [queue_type]});
        let file = json!({
            "vhosts": [{"name": "links", "metadata": metadata}],
            "parameters": [{"vhost": "links", "component": "federation-upstream", "name": "far", "value": value}],
        });
        write(world, "profiles/d.json", &file);
        let said = definitions(world, &["sync", NAME, "--yes"], 0).everything();
        assert!(!said.contains("amqp://"), "{said}");
        let export = world.namespace.shell(POD, "rabbitmqctl -q export_definitions -");
        let export: Value = serde_json::from_str(&export).expect("JSON");
        assert_eq!(export["parameters"], file["parameters"]);
        let vhost = export["vhosts"]
            .as_array()
            .expect("a list")
            .iter()
            .find(|vhost| vhost["name"] == "links");
        let expected = if world.profile["image"]["tag"] == OLD { "quorum" } else { queue_type };
        let metadata =
            json!({"default_queue_type": expected, "description": expected, "tags": [expected]});
        assert_eq!(vhost.expect("the virtual host")["metadata"], metadata);
    }
    let permissions = world.namespace.shell(POD, "rabbitmqctl -q list_user_permissions user");
    assert!(
        permissions.contains("links\t.*\t.*\t.*"),
        "the administrator can enter a new virtual host: {permissions}"
    );
}

/// Stops the only broker, or a majority of three. RabbitMQ 3.10 then silently skips quorum queues.
fn import_waits_for_stopped_brokers(world: &World) {
    let pods: &[&str] = if world.profile["replicas"] == 1 { &[POD] } else { &["mq-1", "mq-2"] };
    for pod in pods {
        world.namespace.shell(pod, "rabbitmqctl stop_app");
    }
    let mut import = world.start(&["definitions", "import", NAME, "--file", "more.json", "--yes"]);
    import.wait_for_stderr("retrying for", LIMIT);
    for pod in pods {
        world.namespace.shell(pod, "rabbitmqctl start_app");
    }
    import
        .wait(LIMIT)
        .expect(0)
        .assert_stderr(&["mqctl will keep the existing permission `shop user`"]);
}

fn exports_are_comparable(world: &World) {
    let [one, other] = ["one.json", "other.json"].map(|file| {
        definitions(world, &["export", NAME, "--file", file], 0);
        assert_eq!(
            world.work().join(file).metadata().expect("a file").permissions().mode() & 0o777,
            0o600
        );
        std::fs::read_to_string(world.work().join(file)).expect("a file")
    });
    assert_eq!(one, other);
    let by_cli = world.namespace.shell(POD, "rabbitmqctl -q export_definitions -");
    std::fs::write(world.work().join("cli.json"), by_cli).expect("a file");
    definitions(world, &["diff", "cli.json", "one.json"], 0);
    definitions(world, &["diff", NAME, "--file", "one.json"], 0);
    let added = definitions(world, &["diff", "first.json", "one.json", "-o", "json"], 2).json();
    let surplus = definitions(world, &["diff", NAME, "-o", "json"], 2).json();
    let objects = |diff: &Value, change: &str| -> Vec<Value> {
        let all = diff["differences"].as_array().expect("a list").iter();
        all.filter(|one| one["change"] == change).map(|one| one["object"].clone()).collect()
    };

    // The administrator's access to a new virtual host never counts as an extra entry.
    let mut additions = objects(&added, "added");
    assert_eq!(additions.len(), 12, "{added:#}");
    additions.retain(|object| object != "permission `\"old one\" user`");
    assert_eq!(additions, objects(&surplus, "removed"));
}

/// mqctl doesn't validate policy patterns, so only the broker rejects this file.
fn a_refusal_names_the_entry(world: &World) {
    let policies = [policy("/", "a", "^a"), policy("/", "broken", "("), policy("/", "c", "^c")];
    write(world, "bad.json", &json!({"policies": policies}));
    definitions(world, &["import", NAME, "--file", "bad.json", "--yes"], 1).assert_stderr(&[
        "RabbitMQ rejected policy `/ broken` in `bad.json`",
        "regular expression",
    ]);
}

fn killed_runs_end_complete(world: &World) {
    let mut changed = declared();
    changed["policies"][0]["pattern"] = "^temp".into();
    write(world, "profiles/d.json", &changed);
    let plan = world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(2).stdout;
    assert!(
        plan.contains("~ policy `shop short`") && !plan.contains("Delete definitions"),
        "{plan}"
    );
    let rebuild = world.mqctl(&["rebuild", NAME, "--dry-run"]).expect(0).stdout;
    assert!(rebuild.contains("override the backup for policy `shop short`"), "{rebuild}");
    let sync = ["definitions", "sync", NAME, "--prune", "--confirm", NAME];
    for words in ["Saved the definitions", "Imported 1 policy", "Deleted 1 virtual host"] {
        kill_after(world, &sync, words);
    }
    world.mqctl(&sync).expect(0);
    definitions(world, &["diff", NAME], 0);
    let import = ["definitions", "import", NAME, "--file", "more.json", "--yes"];
    for words in ["Saved the definitions", "Imported 1 virtual host"] {
        kill_after(world, &import, words);
    }
    assert!(world.mqctl(&import).expect(0).stdout.contains("nothing to import"));
}

fn messages_need_the_name_of_the_release(world: &World) {
    let broker = Broker::of(&world.namespace, POD, world.credentials().password());
    for kind in Kind::BOTH {
        broker.fill(kind.word(), kind, 7, None);
    }
    world.mqctl(&["upgrade", NAME, "--prune", "--yes"]).expect(64).assert_stderr(&[
        "- queue `/ classic`: 7 messages\n",
        "- queue `/ quorum`: 7 messages\n",
        "- queue `shop Grüße`\n",
    ]);
    world.mqctl(&["upgrade", NAME, "--prune", "--confirm", NAME]).expect(0);
    world.mqctl(&["plan", NAME, "--prune", "--detailed-exitcode"]).expect(0);
}

/// On Mnesia, such a queue is neither in the list of queues nor in an export.
fn queue_that_failed_to_recover() {
    const UNEXPORTED: &str = "after an import: queue `shop orders`";
    let mut world = World::new("definitions stopped", Helm::Four, MNESIA, 1);
    world.set_field("/definitions", json!("d.json"));
    let file =
        json!({"vhosts": [{"name": "shop"}], "queues": [queue("shop", "orders", "classic")]});
    write(&world, "profiles/d.json", &file);
    world.install();
    let stores = r#"$(dirname "$(grep -lx shop $(find /var/lib/rabbitmq -name .vhost))")/msg_store_persistent"#;
    world.namespace.shell(
        POD,
        &format!("rabbitmqctl stop_app && chmod 000 {stores} && rabbitmqctl start_app"),
    );
    world.namespace.until("the broker is ready again", BOOT, |it| ready(&it.object("pod", POD)));
    write(&world, "profiles/d.json", &json!({"vhosts": [{"name": "/"}]}));

    let prune =
        world.mqctl(&["definitions", "sync", NAME, "--prune", "--dry-run"]).expect(0).stdout;
    assert!(prune.contains("virtual host `shop` will be kept"), "{prune}");
    let rebuild = world.mqctl(&["rebuild", NAME, "--dry-run"]).expect(0).stdout;
    assert!(
        rebuild.contains("unknown  orders in shop") && rebuild.contains(UNEXPORTED),
        "{rebuild}"
    );
    definitions(&world, &["export", NAME], 0).assert_stderr(&[UNEXPORTED]);
}
