//! Messages in a quorum queue that are neither ready nor unacknowledged.

use lapin::options::{BasicGetOptions, BasicRejectOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use serde_json::json;

use super::queues;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::kills::STEP;
use crate::harness::running::becomes;
use crate::harness::world::{NAME, World};

const MESSAGES: usize = 20;

pub(super) fn are_counted(world: &mut World) {
    world.install();
    let text = |value: &str| AMQPValue::LongString(value.into());
    let retries = [
        ("x-delayed-retry-type", text("all")),
        ("x-delayed-retry-min", AMQPValue::LongInt(3_600_000)),
    ];
    reject_all(world, "retry", &retries, true);
    let missing_target = [
        ("x-dead-letter-exchange", text("")),
        ("x-dead-letter-routing-key", text("target")),
        ("x-dead-letter-strategy", text("at-least-once")),
        ("x-overflow", text("reject-publish")),
    ];
    reject_all(world, "stuck", &missing_target, false);

    let totals = || world.mqctl(&["status", NAME, "-o", "json"]).json()["messages"].take();
    let expected = json!({"ready": 0, "unacked": 0, "delayed": 2 * MESSAGES});
    assert!(becomes(STEP, || totals() == expected), "{}", totals());

    let report = world.mqctl(&["restart", NAME, "--yes", "-o", "json"]).expect(0).json();
    assert_eq!(report["comparison"]["messages"], 2 * MESSAGES, "{report:#}");

    let other = json!({"vhost": "/", "name": "other", "durable": true, "arguments": {}});
    let file = json!({"vhosts": [{"name": "/"}], "queues": [other]});
    std::fs::write(world.work().join("profiles/d.json"), file.to_string()).unwrap();
    world.set_field("/definitions", json!("d.json"));
    world.mqctl(&["definitions", "sync", NAME, "--prune", "--yes"]).expect(64);

    for queue in ["retry", "stuck"] {
        let purged = queues(world, "purge", &[queue, "--confirm", NAME]).expect(0);
        let output = purged.assert_stderr(&["So will 20 messages waiting"]).stdout;
        assert!(output.contains("Deleted 20 messages"), "{output}");
    }
}

/// Declares a quorum queue, fills it, and rejects each message once.
fn reject_all(world: &World, queue: &str, arguments: &[(&str, AMQPValue)], requeue: bool) {
    let mut table = FieldTable::default();
    table.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
    for (key, value) in arguments {
        table.insert((*key).into(), value.clone());
    }

    let broker = Broker::of(&world.namespace, "mq-0", world.credentials().password());
    broker.session(async |channel| {
        channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), table).await
    });
    broker.send(queue, Kind::Quorum, MESSAGES);
    broker.session(async |channel| {
        for _ in 0..MESSAGES {
            let message = channel.basic_get(queue.into(), BasicGetOptions::default()).await?;
            message.expect("a message").reject(BasicRejectOptions { requeue }).await?;
        }
        Ok(())
    });
}
