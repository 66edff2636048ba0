//! Brokers whose private records, tables and files differ from those of every real release. Each
//! command has to give the right answer, or say what it couldn't check.

use std::time::{Duration, Instant};

use lapin::BasicProperties;
use lapin::options::{
    BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use mqctl::rabbitmq::broker::Function;
use serde_json::{Value, json};

use super::Caller;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::STEP;
use crate::harness::outage::{BOOT, call_of_run, eval, halt, ready};
use crate::harness::runner::Test;
use crate::harness::running::becomes;
use crate::harness::setup::Setup;
use crate::harness::world::World;

const DIR: &str = "/var/lib/rabbitmq/moved-on";
const BACKUP: [&str; 6] = ["backup", "create", "mq", "--repository", "backups", "--yes"];
const RESTORE: [&str; 7] =
    ["backup", "restore", "mq", "--repository", "backups", "--confirm", "mq"];

const MESSAGES: usize = 20;
/// Long enough for a backup to begin, even on a busy machine.
const DELAY: Duration = Duration::from_secs(45);
const UNKNOWN: &str = "has an unknown layout";

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &str, body: fn(&mut World)| {
        Setup::builtin(Helm::Four, KHEPRI, 1).test(&format!("moved on: {name}"), body)
    };
    vec![
        test("message files with another extension", another_extension).long(),
        test("records with a field inserted", inserted_fields).long(),
        test("a known record without debug information", known_size).long(),
        test("an unknown record without debug information", unknown_size).long(),
        test("renamed tables", renamed_tables).long(),
        test("a Raft segment in a newer format", newer_segment).long(),
    ]
}

fn inserted_fields(world: &mut World) {
    install(
        world,
        r#"{insert, rabbit_amqqueue_process, q, 3, "idle_since = os:system_time(millisecond)"},
           {insert, rabbit_channel, ch, 3, "new"},
           {insert, rabbit_channel, pending_ack, 2, "new"},
           {insert, rabbit_msg_store, msg_location, 3, "new"}"#,
    );
    publish_large_messages(world);
    assert_fully_checked(world);

    let held = client(world).session(async |channel| {
        channel.basic_get("large".into(), BasicGetOptions::default()).await?;
        let input = json!({"milliseconds": 0, "queues": "none", "parts": ["pending"]});
        Ok(Caller::new(world).call(Function::SampleTraffic, input)["pending"][0]["held"].take())
    });
    assert_eq!(held[0]["queue"], json!(["/", "large"]), "{held}");

    // Like RabbitMQ 4.3.7, this queue records when it was last used.
    let expires = ("x-expires", AMQPValue::LongInt(3_600_000));
    publish(world, "session", &[expires], BasicProperties::default(), b"waiting");
    world.mqctl(&["stop", "mq", "--yes"]).expect(64).assert_stderr(&["20 messages in `session`"]);

    let backup = restores_delayed_messages(world);
    assert!(!backup.contains(UNKNOWN), "{backup}");
    assert_eq!(client(world).empty("session").len(), MESSAGES);
    assert_eq!(client(world).empty("large").len(), MESSAGES);
}

/// The record has the size and the positions of RabbitMQ 4.3.7.
fn known_size(world: &mut World) {
    install(
        world,
        r#"{insert, rabbit_amqqueue_process, q, 12, "idle_since"}, {strip, rabbit_amqqueue_process}"#,
    );
    let backup = restores_delayed_messages(world);
    assert!(!backup.contains(UNKNOWN), "{backup}");
}

fn unknown_size(world: &mut World) {
    install(
        world,
        r#"{insert, rabbit_amqqueue_process, q, 3, "one, two"}, {strip, rabbit_amqqueue_process}"#,
    );
    publish_large_messages(world);
    assert_fully_checked(world);

    let backup = restores_delayed_messages(world);
    assert!(backup.contains("could not check when messages expire"), "{backup}");
    assert_eq!(saved_queue(world, "large")["firstExpiry"], Value::Null);
    upgrades(world);
}

fn renamed_tables(world: &mut World) {
    install(
        world,
        r#"{rename, <<"queue_coarse_metrics">>, <<"queue_rough_counters">>},
           {rename, <<"connection_created">>, <<"connection_started">>},
           {rename, <<"consumer_created">>, <<"consumer_started">>},
           {rename, <<"ra_state">>, <<"ra_roles">>},
           {rename, <<"rabbit_msg_store_ets_index">>, <<"rabbit_msg_store_locations">>}"#,
    );
    publish_large_messages(world);
    client(world).publish(Kind::Quorum, 3);

    for command in ["status", "doctor"] {
        let output = world.mqctl(&[command, "mq"]).expect(0).everything();
        assert!(output.contains("a message store's tables"), "{output}");
        assert!(output.contains("the table `queue_coarse_metrics`"), "{output}");
    }

    // The queues answer for themselves, but nothing else knows the clients.
    let queues = world.mqctl(&["queues", "list", "mq", "-o", "json"]).json();
    let large = queues["queues"].as_array().unwrap().iter().find(|it| it["name"] == "large");
    assert_eq!(large.unwrap()["ready"], MESSAGES, "{queues:#}");
    let clients = client(world).held_while(|| world.mqctl(&["clients", "list", "mq"]));
    let clients = clients.expect(69).everything();
    assert!(clients.contains(UNKNOWN) && !clients.contains("No clients"), "{clients}");

    restores_delayed_messages(world);
    upgrades(world);
    assert_eq!(client(world).drain(Kind::Quorum).len(), 3);
}

fn another_extension(world: &mut World) {
    install(world, r#"{rename, <<".rdq">>, <<".new">>}"#);
    publish_large_messages(world);

    for command in ["status", "doctor", "recover"] {
        let output = world.mqctl(&[command, "mq"]).expect(0).everything();
        assert!(output.contains("a message store's files"), "{output}");
        assert!(!output.contains("DAMAGED-DATA"), "{output}");
    }

    // Even if it's asked to, the repair leaves the store alone.
    let store = r#"rabbit_vhost_msg_store:vhost_store_pid(<<"/">>, msg_store_persistent)."#;
    let before = eval(world, "mq-0", store);
    let repair = json!({"repair": "repair_stores", "broker": "", "names": ["/"]});
    let failures = Caller::new(world).call(Function::RepairQueues, repair);
    assert!(failures[0]["reason"].as_str().is_some_and(|it| it.contains(UNKNOWN)), "{failures}");
    assert_eq!(eval(world, "mq-0", store), before);

    world.mqctl(&BACKUP).expect(0).assert_stderr(&["could not check the message files"]);
    assert_eq!(client(world).empty("large").len(), MESSAGES);
}

/// The broker itself can't read the file, so the repair would run in a helper pod.
fn newer_segment(world: &mut World) {
    world.install();
    client(world).publish(Kind::Quorum, 3);
    world.mqctl(&BACKUP).expect(0);

    // At the next boot, Ra appends these messages to the segment.
    client(world).publish(Kind::Quorum, 3);
    let script = r"for file in /var/lib/rabbitmq/mnesia/*/quorum/*/*/*.segment; do
        printf '\003' | dd of=$file bs=1 seek=5 conv=notrunc status=none; done";
    world.namespace.shell("mq-0", script);
    halt(world, &["mq-0"]);
    world.namespace.until("a whole boot has failed", BOOT, |it| {
        it.object("pod", "mq-0")["status"]["containerStatuses"][0]["restartCount"] == 2
    });
    let report = world.mqctl(&["doctor", "mq"]).stdout;
    assert!(report.contains("or was written by a newer RabbitMQ"), "{report}");

    let recover = ["recover", "mq", "--strategy", "auto", "--confirm", "mq"];
    let refusal = ["doesn't know the format of these files", "mqctl explain DAMAGED-DATA"];
    world.mqctl(&recover).expect(1).assert_stderr(&refusal);

    // That page leads to the backup.
    world.become_cluster_admin();
    world.mqctl(&RESTORE).expect(0);
    assert_eq!(client(world).drain(Kind::Quorum).len(), 3);
}

/// Installs a broker, and restarts it with these changes. See `moved_on.erl`.
fn install(world: &mut World, changes: &str) {
    let load = json!({"name": "ERL_AFLAGS", "value": format!("-run file eval {DIR}/load")});
    world.set_field("/values/extraEnv", json!([load]));
    world.install();

    let code = call_of_run(include_str!("moved_on.erl"), &format!("{{\"{DIR}\", [{changes}]}}"));
    eval(world, "mq-0", &code);

    // Unlike a real release, the changed code can't read the message store that the old one left.
    let store = "/var/lib/rabbitmq/mnesia/*/msg_stores/vhosts/*/msg_store_*";
    world.namespace.shell("mq-0", &format!("rabbitmqctl -q stop_app && rm -r {store}"));

    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    world.namespace.until("the broker is ready", BOOT, |it| ready(&it.object("pod", "mq-0")));
}

fn assert_fully_checked(world: &World) {
    for command in ["status", "doctor"] {
        let report = world.mqctl(&[command, "mq", "-o", "json"]).expect(0).json();
        assert_eq!(report["failedReads"], json!([]), "{report:#}");
    }
}

fn upgrades(world: &mut World) {
    world.set_field("/configuration", json!("heartbeat = 45\n"));
    world.mqctl(&["upgrade", "mq", "--yes"]).expect(0);
}

/// The messages come due between the backup and the restore. Returns the backup's output.
fn restores_delayed_messages(world: &World) -> String {
    client(world).fill("due", Kind::Quorum, 0, None);
    let route = [
        ("x-dead-letter-exchange", AMQPValue::LongString("".into())),
        ("x-dead-letter-routing-key", AMQPValue::LongString("due".into())),
    ];
    let delayed = BasicProperties::default().with_expiration(DELAY.as_millis().to_string().into());
    publish(world, "delay", &route, delayed, b"delayed");
    let all_due = Instant::now() + DELAY;

    let backup = world.mqctl(&BACKUP).expect(0).everything();
    assert!(saved_queue(world, "delay")["firstExpiry"].is_u64(), "{backup}");
    std::thread::sleep(all_due.saturating_duration_since(Instant::now()));

    // Keeping the old volumes during a restore takes access to PersistentVolumes.
    world.become_cluster_admin();
    world.mqctl(&RESTORE).expect(0);
    let mut arrived = 0;
    becomes(STEP, || {
        arrived += client(world).empty("due").len();
        arrived >= MESSAGES
    });
    assert_eq!(arrived, MESSAGES);
    backup
}

fn saved_queue(world: &World, name: &str) -> Value {
    let dir = world.work().join("backups").join(&world.namespace.0).join("mq");
    let file = dir.read_dir().unwrap().next().unwrap().unwrap().path().join("manifest.json");
    let manifest: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    manifest["queues"].as_array().unwrap().iter().find(|it| it["name"] == name).unwrap().clone()
}

/// Only messages over 4 KiB go to the message store. It checks them against its files once they've
/// left its cache, as they do in a restart.
fn publish_large_messages(world: &World) {
    publish(world, "large", &[], BasicProperties::default(), &[b'x'; 10_000]);
    world.namespace.shell("mq-0", "rabbitmqctl -q stop_app && rabbitmqctl -q start_app");
}

/// Declares a classic queue, and fills it with persistent messages.
fn publish(
    world: &World,
    queue: &str,
    arguments: &[(&str, AMQPValue)],
    properties: BasicProperties,
    body: &[u8],
) {
    let mut table = FieldTable::default();
    table.insert("x-queue-type".into(), AMQPValue::LongString("classic".into()));
    for (key, value) in arguments {
        table.insert((*key).into(), value.clone());
    }
    let properties = properties.with_delivery_mode(2);

    client(world).session(async |channel| {
        channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), table).await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        for _ in 0..MESSAGES {
            let options = BasicPublishOptions::default();
            let sent =
                channel.basic_publish("".into(), queue.into(), options, body, properties.clone());
            assert!(sent.await?.await?.is_ack());
        }
        Ok(())
    });
}

fn client(world: &World) -> Broker {
    Broker::of(&world.namespace, "mq-0", world.credentials().password())
}
