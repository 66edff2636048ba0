//! A stream with several segments is damaged in the middle. The ledger's stream has only one.

use crate::drill::advice::Advised;
use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::findings::until_first;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

const STREAM: &str = "long";
const SEGMENTS: usize = 5;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("a long stream is damaged", keeps_the_newer)
            .long(),
    ]
}

/// Each segment gets one message. The second one is zeroed, and so is the index of the fourth.
fn keeps_the_newer(world: &mut World) {
    world.link_mqctl();
    world.install();
    let credentials = world.credentials().agree();
    let policy = r#"rabbitmqctl set_policy small '^long$' '{"stream-max-segment-size-bytes": 20}'"#;
    world.namespace.shell("mq-0", policy);

    let broker = Broker::of(&world.namespace, "mq-0", credentials.password());
    for _ in 0..SEGMENTS {
        broker.fill_stream(STREAM, 1);
    }

    let damage = "cd /var/lib/rabbitmq/mnesia/rabbit@*/stream/*/; for file in *01.segment *03.index; \
                  do dd if=/dev/zero of=$file bs=20 count=1 conv=notrunc; done";
    world.namespace.shell("mq-0", damage);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);

    let report = until_first(world, "DAMAGED-DATA");
    let mut advised = Advised::default();
    advised.follow(world, &report["findings"][0]);
    assert!(advised.transcript().contains("all older ones too"), "{}", advised.transcript());
    world.assert_healthy();

    let broker = Broker::of(&world.namespace, "mq-0", credentials.password());
    assert_eq!(broker.read_stream(STREAM, SEGMENTS - 2).len(), SEGMENTS - 2);
}
