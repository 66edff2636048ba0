//! Queues that can't be recreated stay as they are, until the user has followed the advice.

use serde_json::json;

use super::queues::{
    PLAN, SYNC, UPGRADE, assert_nothing_left, client, declare, entry, install, list, persistent,
    publish, take_numbers, write_file,
};
use crate::harness::amqp::Kind;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

const MESSAGES: usize = 10;

const DELAY: &str = r#"{<<"x-message-ttl">>, long, 3600000},
    {<<"x-dead-letter-exchange">>, longstr, <<>>},
    {<<"x-dead-letter-routing-key">>, longstr, <<"due">>}"#;
const SHOVEL: &str = r#"rabbitmqctl set_parameter shovel feed \
    '{"src-uri": "amqp://", "src-queue": "inbox", "dest-uri": "amqp://", "dest-queue": "fed"}'"#;

/// These stop a scale-down too.
const OBSTACLES: [&str; 3] = [
    "is an endpoint of the shovel `feed`",
    "has messages that can expire",
    "`delay` has messages that can be dead-lettered to",
];

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 2).test("refusals and their cures", refusals).long()]
}

fn refusals(world: &mut World) {
    world.set_field("/plugins", json!(["rabbitmq_shovel"]));
    let password = install(world);
    declare(
        world,
        &[("inbox", 0, ""), ("fed", 1, ""), ("delay", 1, DELAY), ("due", 1, ""), ("long", 1, "")],
    );
    world.namespace.shell("mq-0", SHOVEL);

    let broker = client(world, &password);
    for queue in ["fed", "delay", "due", "long"] {
        publish(&broker, "amq.direct", queue, &persistent(MESSAGES));
    }
    broker.fill("replicated", Kind::Quorum, MESSAGES, None);
    broker.fill_stream("events", MESSAGES);

    // A queue that was recreated would have another process.
    let state = |world: &World| (list(world, "type arguments pid"), world.namespace.pods());
    let before = state(world);

    world.set_field("/replicas", 1.into());
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&OBSTACLES);
    world.set_field("/replicas", 2.into());

    let file = |limit: usize, replicated: &str, events: &str| {
        let delay = json!({"x-message-ttl": 3_600_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "due"});
        [
            entry("fed", "quorum", json!({})),
            entry("delay", "quorum", delay),
            entry("due", "quorum", json!({})),
            entry("long", "classic", json!({"x-max-length": limit})),
            entry("replicated", replicated, json!({})),
            entry("events", events, json!({})),
        ]
    };
    write_file(world, &file(MESSAGES - 1, "classic", "quorum"));
    let output = world.mqctl(&SYNC).expect(3).everything();
    let reasons = [
        "`max-length` could drop the messages of",
        "never turns a quorum queue into a classic one",
        "only recreates classic and quorum queues",
    ];
    for reason in OBSTACLES.iter().chain(&reasons) {
        assert!(output.contains(reason), "`{reason}` is not in: {output}");
    }
    assert_eq!(state(world), before);
    assert_nothing_left(world);

    let all: Vec<usize> = (0..MESSAGES).collect();
    world.namespace.shell("mq-0", "rabbitmqctl clear_parameter shovel feed");
    assert_eq!(take_numbers(&client(world, &password), "delay"), all);
    write_file(world, &file(MESSAGES, "quorum", "stream"));
    world.mqctl(&SYNC).expect(0).assert_stderr(&["Recreated 4 queues with 30 messages"]);
    world.mqctl(&PLAN).expect(0);

    world.set_field("/replicas", 1.into());
    world.mqctl(&UPGRADE).expect(0);
    assert_nothing_left(world);

    let broker = client(world, &password);
    for queue in ["fed", "due", "long"] {
        assert_eq!(take_numbers(&broker, queue), all, "{queue}");
    }
    assert_eq!(broker.empty("replicated").len(), MESSAGES);
    assert_eq!(broker.read_stream("events", MESSAGES).len(), MESSAGES);

    write_file(world, &[entry("inbox", "classic", json!({"x-max-length": 1000}))]);
    world.namespace.shell("mq-0", r#"rabbitmqctl set_vhost_limits '{"max-queues": 1}'"#);
    assert!(world.mqctl(&SYNC).expect(3).everything().contains("no room for 1 more"));
    world.namespace.shell("mq-0", "rabbitmqctl clear_vhost_limits");
    world.mqctl(&SYNC).expect(0).assert_stderr(&["Recreated 1 queue"]);
}
