//! The queues, messages and definitions files that these tests have in common.

use std::collections::BTreeSet;

use futures_lite::StreamExt as _;
use lapin::BasicProperties;
use lapin::message::Delivery;
use lapin::options::{
    BasicCancelOptions, BasicConsumeOptions, BasicGetOptions, BasicPublishOptions,
    ConfirmSelectOptions, QueueDeclareOptions,
};
use lapin::types::FieldTable;
use serde_json::{Value, json};

use crate::harness::amqp::Broker;
use crate::harness::outage::{call_of_run, eval};
use crate::harness::world::{NAME, World};

pub(super) const SYNC: [&str; 5] = ["definitions", "sync", NAME, "--confirm", NAME];
pub(super) const UPGRADE: [&str; 4] = ["upgrade", NAME, "--confirm", NAME];
pub(super) const PLAN: [&str; 3] = ["plan", NAME, "--detailed-exitcode"];

/// A body and its properties.
pub(super) type Message = (String, BasicProperties);

/// Installs with a definitions file that has no queues, and returns the password.
pub(super) fn install(world: &mut World) -> String {
    write_file(world, &[]);
    world.set_field("/definitions", json!("d.json"));
    world.install();
    world.credentials().password().to_owned()
}

/// Writes a definitions file with these queues, and a policy that matches holding queues too.
pub(super) fn write_file(world: &World, queues: &[Value]) {
    write_definitions(world, &json!({"policies": [length_policy(1_000_000)], "queues": queues}));
}

pub(super) fn write_definitions(world: &World, definitions: &Value) {
    std::fs::write(world.work().join("profiles/d.json"), definitions.to_string()).expect("a file");
}

pub(super) fn length_policy(limit: u32) -> Value {
    json!({"vhost": "/", "name": "all", "pattern": ".*", "apply-to": "queues", "priority": 0,
        "definition": {"max-length": limit}})
}

/// A queue's entry in a definitions file.
pub(super) fn entry(name: &str, kind: &str, mut arguments: Value) -> Value {
    arguments["x-queue-type"] = kind.into();
    json!({"vhost": "/", "name": name, "durable": true, "auto_delete": false, "arguments": arguments})
}

/// Declares classic queues that are bound to `amq.direct`. Each has a name, its broker's ordinal,
/// and the fields of an AMQP table in Erlang.
pub(super) fn declare(world: &World, queues: &[(&str, u32, &str)]) {
    let terms: Vec<String> = queues
        .iter()
        .map(|(name, ordinal, arguments)| format!("{{{name:?}, {ordinal}, [{arguments}]}}"))
        .collect();
    let list = format!("[{}]", terms.join(", "));
    eval(world, "mq-0", &call_of_run(include_str!("declare.erl"), &list));
}

/// Returns each queue's name and these columns of `rabbitmqctl list_queues`, sorted by name.
pub(super) fn list(world: &World, columns: &str) -> Vec<String> {
    let command = format!("rabbitmqctl -s list_queues name {columns}");
    let mut rows: Vec<String> =
        world.namespace.shell("mq-0", &command).lines().map(str::to_owned).collect();
    rows.sort();
    rows
}

pub(super) fn holding_queues(world: &World) -> Vec<String> {
    list(world, "").into_iter().filter(|name| name.starts_with("mqctl.holding.")).collect()
}

/// Checks that the brokers have no record, connection limit or holding queue.
#[track_caller]
pub(super) fn assert_nothing_left(world: &World) {
    assert_eq!(holding_queues(world), [""; 0]);
    let code = r#"{rabbit_runtime_parameters:value_global('mqctl-recreation'),
        rabbit_vhost_limit:is_over_connection_limit(<<"/">>)}."#;
    assert_eq!(eval(world, "mq-0", code).trim(), "{not_found,false}");
}

/// Connects to the broker that no scale-down removes. A refusal may end the forwarding, so don't
/// keep this across a command.
pub(super) fn client(world: &World, password: &str) -> Broker {
    Broker::of(&world.namespace, "mq-0", password)
}

pub(super) fn persistent(count: usize) -> Vec<Message> {
    let properties = BasicProperties::default().with_delivery_mode(2);
    (0..count).map(|number| (number.to_string(), properties.clone())).collect()
}

/// Publishes with confirms.
pub(super) fn publish(broker: &Broker, exchange: &str, key: &str, messages: &[Message]) {
    broker.session(async |channel| {
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        let mut confirms = Vec::new();
        for (body, properties) in messages {
            let (options, properties) = (BasicPublishOptions::default(), properties.clone());
            let sent = channel.basic_publish(
                exchange.into(),
                key.into(),
                options,
                body.as_bytes(),
                properties,
            );
            confirms.push(sent.await?);
        }
        for confirm in confirms {
            assert!(confirm.await?.is_ack(), "the broker did not confirm a message for `{key}`");
        }
        Ok(())
    });
}

/// Consumes all messages. One `get` for each would take too long, but the last one proves that the
/// queue is empty.
pub(super) fn take_all(broker: &Broker, queue: &str) -> Vec<Message> {
    let read =
        |it: &Delivery| (String::from_utf8_lossy(&it.data).into_owned(), it.properties.clone());
    broker.session(async |channel| {
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        let declared = channel.queue_declare(queue.into(), passive, FieldTable::default()).await?;
        let options = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
        let mut consumer = channel
            .basic_consume(queue.into(), "all".into(), options, FieldTable::default())
            .await?;

        let mut taken = Vec::new();
        while taken.len() < declared.message_count() as usize
            && let Some(delivery) = consumer.next().await
        {
            taken.push(read(&delivery?));
        }

        channel.basic_cancel("all".into(), BasicCancelOptions::default()).await?;
        while let Some(delivery) = consumer.next().await {
            taken.push(read(&delivery?));
        }
        while let Some(got) =
            channel.basic_get(queue.into(), BasicGetOptions { no_ack: true }).await?
        {
            taken.push(read(&got.delivery));
        }
        Ok(taken)
    })
}

/// Consumes messages whose bodies are numbers.
pub(super) fn take_numbers(broker: &Broker, queue: &str) -> Vec<usize> {
    take_all(broker, queue).iter().map(|(body, _)| body.parse().expect("a number")).collect()
}

/// Checks that the first deliveries of the `confirmed` numbers are all there, in that order.
#[track_caller]
pub(super) fn assert_in_order(queue: &str, delivered: &[usize], confirmed: &[usize]) {
    let mut missing: BTreeSet<usize> = confirmed.iter().copied().collect();
    let firsts: Vec<usize> = delivered.iter().copied().filter(|it| missing.remove(it)).collect();
    assert!(missing.is_empty(), "`{queue}` has lost {} messages: {missing:?}", missing.len());

    let swapped = firsts.iter().zip(confirmed).find(|(found, expected)| found != expected);
    assert_eq!(swapped, None, "`{queue}` delivered the first of these in place of the second");
}
