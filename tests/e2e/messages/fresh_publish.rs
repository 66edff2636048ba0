//! A moved message is at least as safe as one that a client consumed and republished.

use lapin::BasicProperties;
use serde_json::json;

use super::client::Client;
use super::{await_ready, dead_lettering_to, peek, queues};
use crate::harness::amqp::Kind;
use crate::harness::outage::{BOOT, halt, ready};
use crate::harness::world::{NAME, World};

/// A message that fails in `work` waits in `retry`, expires there, and ends up in `parked`.
pub(super) fn no_dead_letter_cycle(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);

    for kind in Kind::BOTH {
        let parked = client.declare(kind, "parked", &json!({}));
        let expiring_to = |role: &str, next: &str| {
            let mut arguments = dead_lettering_to(next);
            arguments["x-message-ttl"] = 200.into();
            client.declare(kind, role, &arguments)
        };
        let retry = expiring_to("retry", &parked);
        let work = expiring_to("work", &retry);
        client.publish(&work, 0..5);

        for _ in 0..2 {
            await_ready(world, &client, &parked, 5);
            queues(world, "move", &[&parked, "--to", &work, "--confirm", NAME]).expect(0);
        }
        await_ready(world, &client, &parked, 5);

        // A message that's merely set aside still records where it came from.
        let aside = client.declare(kind, "aside", &json!({}));
        queues(world, "move", &[&parked, "--to", &aside]).expect(0);
        let origins = json!([{"reason": "expired", "queue": retry, "count": 5}]);
        assert_eq!(peek(world, &aside)["deadLetters"], origins);

        // Nothing dead-letters to that queue, so only the real one vouches for the origin.
        queues(world, "move", &[&aside, "--to-origin"]).expect(1);
        queues(world, "move", &[&aside, "--to", &parked]).expect(0);
        queues(world, "move", &[&parked, "--to-origin"]).expect(0);
        await_ready(world, &client, &parked, 5);
        client.assert_has(&parked, 0..5);
    }
}

pub(super) fn transient_messages_stay_safe(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);
    let [quorum, classic] =
        [Kind::Quorum, Kind::Classic].map(|kind| client.declare(kind, "transient", &json!({})));
    client.publish_copies(&quorum, 50, b"no mode", &BasicProperties::default());
    client.publish_copies(
        &quorum,
        50,
        b"mode 1",
        &BasicProperties::default().with_delivery_mode(1),
    );

    queues(world, "move", &[&quorum, "--to", &classic]).expect(0);
    halt(world, &[world.pod(0)]);
    world.namespace.until("the broker is back", BOOT, |namespace| {
        ready(&namespace.object("pod", world.pod(0)))
    });

    assert_eq!(Client::of(world, 0).ready(&classic), 100);
}
