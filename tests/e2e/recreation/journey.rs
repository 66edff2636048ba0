//! Turns a classic queue into a quorum queue, and then goes from three brokers to one.

use std::cmp::Reverse;

use lapin::options::{ExchangeDeclareOptions, QueueBindOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, ExchangeKind};
use serde_json::{Value, json};

use super::ledger::Ledger;
use super::queues::{
    Message, PLAN, SYNC, UPGRADE, assert_nothing_left, client, declare, entry, install, list,
    persistent, publish, take_all, take_numbers, write_file,
};
use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD, version};
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, problems};
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

/// `orders` is converted, `audit` stays where it is, and the others are carried.
const QUEUES: [(&str, u32, &str); 4] = [
    ("audit", 0, ""),
    ("orders", 1, ""),
    ("mail", 1, ""),
    ("urgent", 2, r#"{<<"x-max-priority">>, long, 3}"#),
];

pub(super) fn tests() -> Vec<Test> {
    let builtin = |helm, tag| {
        Setup::builtin(helm, tag, 3)
            .test(&format!("under traffic, {}", version(tag)), |world| under_traffic(world, true))
            .long()
    };
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 3).test("convert and scale down", at_rest),
        builtin(Helm::Three, OLD),
        builtin(Helm::Four, MNESIA),
        builtin(Helm::Three, KHEPRI),
        // The broker count is in this chart's configuration, so the last broker may restart.
        Setup::family(Family::Bitnami, Helm::Four, 3)
            .test("under traffic, bitnami", |world| under_traffic(world, false))
            .long(),
    ]
}

fn at_rest(world: &mut World) {
    let password = with_queues(world, true);
    let converted = [entry("orders", "quorum", json!({}))];

    convert(world, &converted);
    scale_down(world);

    assert_kept(&client(world, &password), true);
    assert_usable(world, &password, &converted);
}

fn under_traffic(world: &mut World, has_transient: bool) {
    let password = with_queues(world, has_transient);
    let converted = ["orders", "busy-orders"].map(|name| entry(name, "quorum", json!({})));
    declare(world, &[("busy-orders", 1, ""), ("busy-mail", 2, "")]);
    let ledgers = ["busy-orders", "busy-mail"]
        .map(|queue| Ledger::open(world, &password, queue, has_transient));

    ledgers.iter().for_each(Ledger::await_traffic);
    convert(world, &converted);
    ledgers.iter().for_each(Ledger::await_traffic);
    scale_down(world);
    ledgers.iter().for_each(Ledger::await_traffic);

    for ledger in ledgers {
        ledger.audit(world, &password);
    }
    assert_kept(&client(world, &password), has_transient);
    assert_usable(world, &password, &converted);
}

/// Installs the release, fills and binds the queues, and returns the password.
fn with_queues(world: &mut World, has_transient: bool) -> String {
    let password = install(world);
    declare(world, &QUEUES);

    let broker = client(world, &password);
    for (queue, ..) in QUEUES {
        bind(&broker, queue);
        publish(&broker, "amq.direct", queue, &messages(queue, has_transient));
    }
    password
}

/// Binds the queue to `amq.headers`, and to an auto-delete exchange that has no other binding.
fn bind(broker: &Broker, queue: &str) {
    let (own, none) = (format!("only-{queue}"), FieldTable::default);
    broker.session(async |channel| {
        let options = ExchangeDeclareOptions {
            durable: true,
            auto_delete: true,
            ..ExchangeDeclareOptions::default()
        };
        channel
            .exchange_declare(own.as_str().into(), ExchangeKind::Fanout, options, none())
            .await?;

        for (exchange, arguments) in [(own.as_str(), none()), ("amq.headers", addressed_to(queue))]
        {
            let options = QueueBindOptions::default();
            channel
                .queue_bind(queue.into(), exchange.into(), "".into(), options, arguments)
                .await?;
        }
        Ok(())
    });
}

fn addressed_to(queue: &str) -> FieldTable {
    let mut headers = FieldTable::default();
    headers.insert("for".into(), AMQPValue::LongString(queue.into()));
    headers
}

fn messages(queue: &str, has_transient: bool) -> Vec<Message> {
    let message = |number: u8| {
        let mut properties = BasicProperties::default()
            .with_delivery_mode(if has_transient && number % 2 == 1 { 1 } else { 2 })
            .with_content_type("text/plain".into())
            .with_message_id(format!("id-{number}").into())
            .with_timestamp(1_700_000_000 + u64::from(number))
            .with_headers(addressed_to(queue));
        if queue == "urgent" {
            properties = properties.with_priority(number % 3);
        }
        (format!("{queue} é {number}"), properties)
    };
    (0..30).map(message).collect()
}

fn convert(world: &World, queues: &[Value]) {
    write_file(world, queues);
    world.mqctl(&PLAN).expect(2);

    let output = world.mqctl(&["install", NAME, "--yes"]).expect(3).everything();
    let hint = hints::pasteable(&output).find(|hint| hint.contains("definitions sync"));
    let hint = hint.unwrap_or_else(|| panic!("no hint leads to `definitions sync`: {output}"));

    world.link_mqctl();
    World::run(world.command("sh").args(["-c", hint]))
        .expect(0)
        .assert_stderr(&["clients were kept out"]);
    world.mqctl(&PLAN).expect(0);

    // Before RabbitMQ 4, a quorum queue has no limit by default.
    let limit = r#"{ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"orders">>)),
        rabbit_quorum_queue = amqqueue:get_type(Queue),
        {ok, #{machine := #{config := Config}}, _} = ra:member_overview(amqqueue:get_pid(Queue)),
        map_get(delivery_limit, Config)."#;
    if world.has_version(OLD) {
        assert!(list(world, "type").contains(&"orders\tquorum".to_owned()));
    } else {
        assert_eq!(eval(world, "mq-0", limit).trim(), "1000000000");
    }
}

fn scale_down(world: &mut World) {
    world.set_field("/replicas", 1.into());
    world
        .mqctl(&UPGRADE)
        .expect(0)
        .assert_stderr(&["clients were kept out", "Removed mq-1 from the cluster"]);
    assert_nothing_left(world);
}

/// Checks the bodies, properties and order, and then that each binding still routes.
fn assert_kept(broker: &Broker, has_transient: bool) {
    for (queue, ..) in QUEUES {
        let mut expected = messages(queue, has_transient);
        expected.sort_by_key(|(_, properties)| Reverse(*properties.priority()));
        let found: Vec<Message> = take_all(broker, queue).into_iter().map(without_counts).collect();
        assert_eq!(found, expected, "{queue}");

        for exchange in ["amq.direct", "amq.headers", &format!("only-{queue}")] {
            publish(broker, exchange, queue, &expected[..1]);
        }
        assert_eq!(take_all(broker, queue).len(), 3, "the bindings of {queue}");
    }
}

/// A quorum queue adds these headers itself.
fn without_counts((body, properties): Message) -> Message {
    let mut headers = properties.headers().clone().unwrap_or_default().inner().clone();
    headers.retain(|name, _| !["x-delivery-count", "x-acquired-count"].contains(&name.as_str()));
    (body, properties.with_headers(headers.into()))
}

/// A broker that still expected three members would skip the new queue.
fn assert_usable(world: &World, password: &str, queues: &[Value]) {
    write_file(world, &[queues, &[entry("new", "quorum", json!({}))]].concat());
    world.mqctl(&SYNC).expect(0);

    let broker = client(world, password);
    publish(&broker, "", "new", &persistent(1));
    assert_eq!(take_numbers(&broker, "new"), [0]);

    let report = world.mqctl(&DOCTOR).json();
    assert!(problems(&report).is_empty(), "{report:#}");
}
