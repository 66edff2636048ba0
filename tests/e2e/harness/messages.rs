//! Messages that a test publishes at the start and expects to find at the end.

use super::amqp::{Broker, Kind, messages};
use super::world::World;

/// The number of messages in each queue.
pub(crate) const MESSAGES: usize = 20;

/// Installs, publishes messages to both kinds of queues, and returns the password.
pub(crate) fn with_messages(world: &World) -> String {
    world.install();
    let password = world.credentials().agree().password().to_owned();

    let broker = Broker::of(&world.namespace, world.pod(0), &password);
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }
    password
}

/// Consumes both queues, and checks that each has all its messages in order.
#[track_caller]
pub(crate) fn drain(world: &World, password: &str) {
    let broker = Broker::of(&world.namespace, world.pod(0), password);
    for kind in Kind::BOTH {
        assert_eq!(broker.drain(kind), messages(kind, MESSAGES), "{kind:?}");
    }
}
