//! Delayed messages that expire while the only broker is restarting.

use std::time::Duration;

use lapin::BasicProperties;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use serde_json::{Value, json};

use super::client::Client;
use super::dead_lettering_to;
use crate::drill::advice::Advised;
use crate::harness::amqp::Kind;
use crate::harness::findings::DOCTOR;
use crate::harness::running::becomes;
use crate::harness::world::{NAME, World, merge};

pub(super) const MESSAGES: u32 = 600;
const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) fn survive_a_restart(world: &mut World) {
    world.link_mqctl();
    world.install();
    let client = Client::of(world, 0);
    let due = client.declare(Kind::Quorum, "due", &json!({}));

    // One queue gets its dead-letter exchange from an argument, and the other from a policy. The
    // second asks for the right strategy, but RabbitMQ ignores that without the right overflow
    // setting.
    let classic = client.declare(Kind::Classic, "delay", &dead_lettering_to(&due));
    let policy = json!({
        "dead-letter-exchange": "", "dead-letter-routing-key": due,
        "dead-letter-strategy": "at-least-once", "message-ttl": 3_600_000,
    });
    let set_policy =
        format!("rabbitmqctl set_policy --priority 5 retries ^quorum.delay '{policy}'");
    world.namespace.shell(world.pod(0), &set_policy);
    let quorum = client.declare(Kind::Quorum, "delay", &json!({"x-overflow": "drop-head"}));
    client.declare(Kind::Classic, "idle", &dead_lettering_to(&due));
    publish(&client, &classic, |_| 3_600_000);

    only_a_shutdown_outlasts_the_delay(world);

    let report = world.mqctl(&[&DOCTOR[..], &["--only", "AT-MOST-ONCE"]].concat()).expect(0).json();
    let [of_classic, of_quorum] = &report["findings"].as_array().unwrap()[..] else {
        panic!("two findings: {report:#}")
    };
    assert_eq!(report["healthy"], true);
    assert_eq!([&of_classic["subjects"][0], &of_quorum["subjects"][0]], [&classic, &quorum]);

    // Apply both fixes as printed.
    Advised::default().follow(world, of_quorum);
    let (_, printed) = of_classic["fix"].as_str().unwrap().split_once("arguments: ").unwrap();
    let mut arguments = dead_lettering_to(&due);
    merge(&mut arguments, serde_json::from_str::<Value>(printed).unwrap());
    let successor = client.declare(Kind::Classic, "successor", &arguments);
    world.namespace.shell(world.pod(0), &format!("rabbitmqctl delete_queue {classic}"));

    for queue in [&quorum, &successor] {
        publish(&client, queue, |number| 2000 + 150 * number);
    }
    assert!(!world.mqctl(&DOCTOR).stdout.contains("AT-MOST-ONCE"));
    let restart = world.mqctl(&["restart", NAME, "--yes"]).expect(0);
    assert!(!restart.stderr.contains("dead-letter"), "{}", restart.stderr);

    let client = Client::of(world, 0);
    becomes(TIMEOUT, || client.ready(&due) >= 2 * MESSAGES);
    let mut arrived = client.0.empty(&due);
    arrived.sort();
    arrived.dedup();
    assert_eq!(arrived.len(), 2 * MESSAGES as usize);
}

fn only_a_shutdown_outlasts_the_delay(world: &World) {
    let loss = "Will lose up to 600 delayed messages in `classic.delay`";
    let plan = |verb| world.mqctl(&[verb, NAME, "--dry-run"]).expect(0).stdout;

    assert!(!plan("restart").contains("Will lose"), "{}", plan("restart"));
    assert!(plan("stop").contains(loss), "{}", plan("stop"));
}

/// Gives each message its own TTL, in milliseconds.
pub(super) fn publish(client: &Client, queue: &str, delay: fn(u32) -> u32) {
    client.0.session(async |channel| {
        channel.confirm_select(ConfirmSelectOptions::default()).await?;

        let mut confirms = Vec::new();
        for number in 0..MESSAGES {
            let properties = BasicProperties::default()
                .with_delivery_mode(2)
                .with_expiration(delay(number).to_string().into());
            let (options, body) = (BasicPublishOptions::default(), format!("{queue} {number}"));
            let sent = channel.basic_publish(
                "".into(),
                queue.into(),
                options,
                body.as_bytes(),
                properties,
            );
            confirms.push(sent.await?);
        }

        for confirm in confirms {
            assert!(confirm.await?.is_ack());
        }
        Ok(())
    });
}
