//! Healthy applications never make a good change fail, however awkward their habits are.

use serde_json::json;

use crate::harness::amqp::{Broker, Kind};
use crate::harness::application::Application;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const OTHERS: [&str; 12] = [
    "feeder",
    "fast-worker",
    "long-job",
    "crasher",
    "per-job",
    "batch",
    "web",
    "rpc-server",
    "rpc-client",
    "mqtt",
    "celery-worker",
    "celery-client",
];

/// Celery 5.2 relies on this.
const TRANSIENT_QUEUES: &str = "deprecated_features.permit.transient_nonexcl_queues = true";

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::builtin(Helm::Four, KHEPRI, 3);
    vec![
        setup.test("ten good changes", ten_changes).long(),
        setup.test("ten restarts under transient traffic", ten_restarts).long(),
    ]
}

/// Consumers keep up, so nothing is a backlog, although each restart interrupts them.
fn ten_restarts(world: &mut World) {
    world.set_field("/configuration", json!(TRANSIENT_QUEUES));
    world.install();
    let password = world.credentials().password().to_owned();

    Broker::of(&world.namespace, "mq-0", &password).fill("dead", Kind::Classic, 5, None);
    let policy = json!({"dead-letter-exchange": "", "dead-letter-routing-key": "dead"});
    let set_policy =
        format!("rabbitmqctl set_policy --apply-to queues dead-letters '.*' '{policy}'");
    world.namespace.shell("mq-0", &set_policy);
    for name in ["click-worker", "click-publisher", "celery-worker", "celery-client"] {
        start(world, &password, name);
    }
    world.namespace.until("both workers consume", BOOT, |namespace| {
        let consumers = namespace.shell("mq-0", "rabbitmqctl list_consumers");
        consumers.contains("clicks") && consumers.contains("celery")
    });

    for _ in 0..10 {
        let ran = world.mqctl(&["restart", NAME, "--yes"]).expect(0);
        println!("{}", ran.stderr);
        assert!(ran.stderr.contains("as can rejected ones"), "{}", ran.stderr);
        assert!(!ran.stderr.contains("Lost as planned"), "{}", ran.stderr);
    }
}

fn ten_changes(world: &mut World) {
    // A shorter wait saves time, and only makes a false alarm more likely.
    world.set_field("/timeouts/reconnect", json!("20s"));
    world.set_field("/backup", json!({"repository": "../backups"}));
    world.set_field("/plugins", json!(["rabbitmq_mqtt", "rabbitmq_shovel"]));
    world.set_field("/configuration", json!(TRANSIENT_QUEUES));

    let password = with_slow_consumer(world);
    for name in OTHERS {
        start(world, &password, name);
    }
    let shovel = json!({"src-uri": "amqp://", "src-queue": "shoveled", "dest-uri": "amqp://", "dest-queue": "fast"});
    world.namespace.shell("mq-0", &format!("rabbitmqctl set_parameter shovel relay '{shovel}'"));

    // Every change stops all three brokers, because the others hold no roll call.
    let commands = [&["upgrade"][..], &["restart"], &["backup", "create"]];
    let mut delays = Vec::new();
    for (round, command) in commands.into_iter().cycle().take(10).enumerate() {
        if command == ["upgrade"] {
            world.set_field("/values/podLabels", json!({"round": format!("round-{round}")}));
        }
        let ran = world.mqctl(&[command, &[NAME, "--yes", "-o", "json"]].concat()).expect(0);
        println!("{}", ran.stderr);

        // Success means little unless both checks had something to look at.
        let report = ran.json();
        let (applications, data) = (&report["applications"], &report["comparison"]);
        assert_eq!(applications["missing"], json!([]), "{report:#}");
        assert!(applications["expected"].as_u64() >= Some(3), "{report:#}");
        assert!(data["queues"].as_u64() >= Some(5), "{report:#}");
        assert!(data["messages"].as_u64() >= Some(500), "{report:#}");

        let late = applications["unconfirmed"].as_array().expect("a list");
        delays.extend(late.iter().map(|it| it["delay"]["reason"].clone()));
    }

    for reason in ["backOff", "longJob"] {
        assert!(delays.contains(&json!(reason)), "no change ran into {reason}");
    }
}

/// Installs, fills `orders`, starts a worker that takes one message every five seconds, and returns
/// the password.
pub(crate) fn with_slow_consumer(world: &World) -> String {
    world.install();
    let password = world.credentials().password().to_owned();
    fill_orders(world, &password);

    start(world, &password, "orders");
    world.namespace.until("the worker consumes", BOOT, |namespace| {
        namespace.shell("mq-0", "rabbitmqctl list_consumers").contains("orders")
    });
    password
}

pub(crate) fn fill_orders(world: &World, password: &str) {
    let broker = Broker::of(&world.namespace, "mq-0", password);
    broker.fill("orders", Kind::Classic, 2000, Some("client-local"));
}

fn start(world: &World, password: &str, name: &str) {
    let url = format!("amqp://user:{password}@mq:5672/%2F");
    let application = Application::new(name, include_str!("healthy.py"));
    Application { args: &[name], env: &[("URL", &url)], ..application }.start(&world.namespace);
}
