//! `--to-origin` only delivers to a queue that the message could have come from.

use lapin::types::{AMQPValue, FieldTable};
use serde_json::json;

use super::client::{Client, EXCHANGE, properties, routing_key};
use super::{await_ready, dead_lettering_to, follow, queues};
use crate::harness::amqp::Kind;
use crate::harness::world::World;

/// Publishes a message that claims to be dead-lettered from `origin`.
fn forge(client: &Client, queue: &str, origin: &str) {
    let text = |text: &str| AMQPValue::LongString(text.into());
    let mut death = FieldTable::default();
    death.insert("queue".into(), text(origin));
    death.insert("reason".into(), text("rejected"));
    death.insert("exchange".into(), text(EXCHANGE));
    death.insert("routing-keys".into(), AMQPValue::FieldArray(vec![text(origin)].into()));
    death.insert("count".into(), AMQPValue::LongLongInt(1));
    death.insert("time".into(), AMQPValue::Timestamp(1_767_276_131));

    let mut headers = FieldTable::default();
    let deaths = vec![AMQPValue::FieldTable(death)];
    headers.insert("x-death".into(), AMQPValue::FieldArray(deaths.into()));
    client.publish_copies(queue, 1, b"forged", &properties().with_headers(headers));
}

pub(super) fn forged_origins_get_nothing(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);

    for kind in Kind::BOTH {
        let [dead, aside] = ["dead", "aside"].map(|role| client.declare(kind, role, &json!({})));
        let through_exchange_to = |queue: &str| json!({"x-dead-letter-exchange": EXCHANGE, "x-dead-letter-routing-key": routing_key(queue)});
        let orders = client.declare(kind, "orders", &through_exchange_to(&dead));
        client.publish(&orders, 0..1);
        client.reject(&orders, 1, false);
        await_ready(world, &client, &dead, 1);

        let moved = queues(world, "move", &[&dead, "--to-origin"]).expect(0);
        moved.assert_stderr(&[&format!("Messages may go to `{orders}`")]);
        client.assert_has(&orders, 0..1);

        // The last one does dead-letter to the queue, but not through the publisher's exchange.
        for (role, arguments) in [
            ("plain", json!({})),
            ("other-key", through_exchange_to(&aside)),
            ("other-exchange", dead_lettering_to(&dead)),
        ] {
            let victim = client.declare(kind, role, &arguments);
            forge(&client, &dead, &victim);

            let refused = queues(world, "move", &[&dead, "--to-origin"]).expect(1);
            let refused = refused.assert_stderr(&["cannot have been dead-lettered"]);
            assert_eq!(client.ready(&victim), 0);
            follow(world, &refused.stderr.replace("QUEUE", &aside)).expect(0);
        }
        assert_eq!(client.ready(&aside), 3);
    }
}
