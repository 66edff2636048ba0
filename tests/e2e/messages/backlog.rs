//! Waiting messages that a broker's stop would lose. Each one is confirmed before mqctl runs.

use std::time::Duration;

use futures_lite::StreamExt as _;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions,
    ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions,
};
use lapin::types::FieldTable;
use lapin::{BasicProperties, ExchangeKind};
use serde_json::json;

use super::client::Client;
use super::dead_lettering_to;
use super::delays::{MESSAGES, publish};
use crate::harness::amqp::Kind;
use crate::harness::outage::BOOT;
use crate::harness::running::{RunResult, becomes};
use crate::harness::world::{NAME, World, merge};

const RESTART: [&str; 3] = ["restart", NAME, "--yes"];
const BACKUP: [&str; 6] = ["backup", "create", NAME, "--repository", "backups", "--yes"];

/// Declares a classic queue on the broker that the client is connected to.
fn declare_here(client: &Client, role: &str) -> String {
    client.declare(Kind::Classic, role, &json!({"x-queue-leader-locator": "client-local"}))
}

/// Without a delivery mode, which is pika's default.
fn publish_transient(client: &Client, queue: &str) {
    client.publish_copies(queue, 100, b"x", &BasicProperties::default());
}

fn last_line(run: &RunResult) -> &str {
    run.stderr.lines().last().unwrap_or_default()
}

pub(super) fn needs_consent(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);
    let orders = declare_here(&client, "orders");
    publish_transient(&client, &orders);

    let pods = world.namespace.pods();
    let mut commands =
        vec![&RESTART[..], &BACKUP, &["stop", NAME, "--yes"], &["delete", NAME, "--yes"]];
    commands.push(&["credentials", "rotate", NAME, "--cookie", "--yes"]);
    for command in commands {
        world
            .mqctl(command)
            .expect(64)
            .assert_stderr(&["100 transient messages in `classic.orders`"]);
    }
    assert_eq!((world.namespace.pods(), client.ready(&orders)), (pods, 100));

    // A consumer that is just catching up gets the time to do so.
    let plan = world.start(&["restart", NAME, "--dry-run"]);
    client.0.session(async |channel| {
        channel.basic_qos(1, BasicQosOptions::default()).await?;
        let (options, queue) = (BasicConsumeOptions::default(), orders.as_str().into());
        let mut consumer =
            channel.basic_consume(queue, "".into(), options, FieldTable::default()).await?;
        for _ in 0..100 {
            let tag = consumer.next().await.expect("a message")?.delivery_tag;
            tokio::time::sleep(Duration::from_millis(25)).await;
            channel.basic_ack(tag, BasicAckOptions::default()).await?;
        }
        Ok(())
    });
    let plan = plan.wait(BOOT).expect(0).stdout;
    assert!(!plan.contains("Will lose"), "{plan}");

    // An auto-delete queue belongs to its consumers.
    client.0.session(async |channel| {
        let options = QueueDeclareOptions { auto_delete: true, ..QueueDeclareOptions::durable() };
        channel.queue_declare("events".into(), options, FieldTable::default()).await?;
        let options = BasicPublishOptions::default();
        channel
            .basic_publish("".into(), "events".into(), options, b"x", BasicProperties::default())
            .await
    });

    publish_transient(&client, &orders);
    world.set_field("/expendableQueues", json!(["*.orders"]));
    let backup = world.mqctl(&BACKUP).expect(0);
    assert_eq!(last_line(&backup), "Lost as planned: 100 transient messages in `classic.orders`.");
    assert!(!backup.stderr.contains("No loss"), "{}", backup.stderr);
    assert_eq!(Client::of(world, 0).ready(&orders), 0);
}

/// The first broker restarts last.
pub(super) fn pauses_a_rollout(world: &mut World) {
    world.set_field("/timeouts/reconnect", json!("5s"));
    world.install();
    let client = Client::of(world, 0);
    let orders = declare_here(&client, "orders");

    world.set_field("/values/podLabels", json!({"round": "second"}));
    let upgrade = ["upgrade", NAME, "--yes"];
    let mut running = world.start(&upgrade);
    running.wait_for_stderr("Restarted mq-2", BOOT);
    publish_transient(&client, &orders);

    let paused = running.wait(BOOT).expect(75);
    paused.assert_stderr(&["100 transient messages in `classic.orders`", "The rollout is paused"]);
    world.mqctl(&upgrade).expect(64);
    assert_eq!(client.0.empty(&orders).len(), 100);

    world.mqctl(&upgrade).expect(0).assert_stderr(&["Restarted mq-0", "No loss: "]);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

pub(super) fn counts_lost_delays(world: &mut World) {
    world.install();
    let work = declare_here(&Client::of(world, 0), "work");
    let client = Client::of(world, 1);
    let mut arguments = dead_lettering_to(&work);
    merge(&mut arguments, json!({"x-queue-leader-locator": "client-local"}));
    let retry = client.declare(Kind::Classic, "retry", &arguments);
    publish(&client, &retry, |number| 15_000 + 150 * number);

    let words = ["delayed messages in `classic.retry`", "at-least-once", "reject-publish"];
    world.mqctl(&RESTART).expect(64).assert_stderr(&words);
    let restart = world.mqctl(&["restart", NAME, "--confirm", NAME, "-o", "json"]).expect(0);

    let client = Client::of(world, 0);
    assert!(becomes(BOOT, || client.ready(&retry) == 0));
    let lost = i64::from(MESSAGES - client.ready(&work));
    assert!(lost > 0, "the target was down while messages came due");

    // Messages keep moving while mqctl counts.
    let reported = restart.json()["comparison"]["lostAsPlanned"][0]["messages"].as_i64();
    assert!(reported.is_some_and(|it| (it - lost).abs() <= 2), "{lost}: {}", restart.summary());
    assert!(last_line(&restart).starts_with("Lost as planned: "), "{}", restart.stderr);
}

pub(super) fn mirrors_and_non_durable_queues(world: &mut World) {
    world.install();
    let policy = r#"{"ha-mode": "all", "ha-sync-mode": "automatic"}"#;
    world.namespace.shell("mq-0", &format!("rabbitmqctl set_policy mirror mirrored '{policy}'"));
    let client = Client::of(world, 0);
    let mirrored = client.declare(Kind::Classic, "mirrored", &json!({}));
    publish_transient(&client, &mirrored);

    world.mqctl(&["stop", NAME, "--yes"]).expect(64);
    world.mqctl(&RESTART).expect(0);
    let client = Client::of(world, 0);
    assert_eq!(client.ready(&mirrored), 100);

    client.0.session(async |channel| {
        let options = QueueDeclareOptions::default();
        channel.queue_declare("scratch".into(), options, FieldTable::default()).await?;
        let (options, persistent) =
            (BasicPublishOptions::default(), BasicProperties::default().with_delivery_mode(2));
        channel.basic_publish("".into(), "scratch".into(), options, b"x", persistent).await
    });
    world.mqctl(&RESTART).expect(64).assert_stderr(&["1 transient message in `scratch`"]);

    // These come due long after the restart, but neither route would be there anymore.
    client.0.session(async |channel| {
        let (options, none) = (ExchangeDeclareOptions::default(), FieldTable::default);
        channel.exchange_declare("fleeting".into(), ExchangeKind::Fanout, options, none()).await?;
        let (queue, options) = (mirrored.as_str().into(), QueueBindOptions::default());
        channel.queue_bind(queue, "fleeting".into(), "".into(), options, none()).await
    });
    let routes = [
        ("target", dead_lettering_to("scratch")),
        ("exchange", json!({"x-dead-letter-exchange": "fleeting"})),
    ];
    for (role, arguments) in routes {
        publish(&client, &client.declare(Kind::Classic, role, &arguments), |_| 86_400_000);
    }
    let rotate = world.mqctl(&["credentials", "rotate", NAME, "--cookie", "--yes"]).expect(64);
    rotate.assert_stderr(&["600 in `classic.exchange`", "600 in `classic.target`"]);
}
