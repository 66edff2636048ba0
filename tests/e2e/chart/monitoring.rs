//! The built-in chart's monitor, alerts and dashboard, with a real Prometheus.

use serde_json::json;

use super::features::{client, shell};
use crate::harness::application::{self, Application};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

/// What `incidents.py` and `BROKEN_LINKS` must raise, with the queue if the alert names one.
const OF_APPLICATIONS: [&str; 13] = [
    "RabbitMQChannelLeak",
    "RabbitMQClientChurn",
    "RabbitMQConnectionLeak",
    "RabbitMQConsumerStuck stuck",
    "RabbitMQFederationLinkDown",
    "RabbitMQLoginsRefused",
    "RabbitMQManyDeadLetters",
    "RabbitMQMessagesDropped",
    "RabbitMQMessagesDroppedAtLimit",
    "RabbitMQQueueGrowing stuck",
    "RabbitMQQueueWithoutConsumer forgotten",
    "RabbitMQRedeliveryLoop",
    "RabbitMQShovelDown",
];

const BROKEN_LINKS: [&str; 3] = [
    r#"set_parameter shovel s '{"src-uri": "amqp://127.0.0.1:1", "src-queue": "a", "dest-uri": "amqp://"}'"#,
    r#"set_parameter federation-upstream u '{"uri": "amqp://127.0.0.1:1"}'"#,
    r#"set_policy f ^amq.fanout '{"federation-upstream": "u"}'"#,
];

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("alerts and dashboard, 4.3", alerts).long()]
}

fn alerts(world: &mut World) {
    let plugins = ["rabbitmq_shovel_prometheus", "rabbitmq_federation_prometheus"];
    world.set_field("/plugins", json!(plugins));
    world.install();
    world.mqctl(&["export", "chart", "chart"]).expect(0);

    for command in BROKEN_LINKS {
        world.namespace.shell("mq-0", &format!("rabbitmqctl {command}"));
    }
    let credentials = world.credentials();
    let incidents = Application {
        args: &["mq"],
        env: &[("PASSWORD", credentials.password())],
        ..Application::new("incidents", include_str!("incidents.py"))
    };
    incidents.start(&world.namespace);

    let mut expected = OF_APPLICATIONS.to_vec();
    expected.retain(|alert| *alert != unsupported_alert(world));
    assert_eq!(alerts_until(world, &expected), expected);
    application::delete(&world.namespace, incidents.name);

    world.namespace.shell("mq-0", "rabbitmqctl set_vm_memory_high_watermark 0.001");
    alerts_until(world, &["RabbitMQMemoryAlarm", "RabbitMQMemoryHigh"]);
}

/// RabbitMQ 4.0 has no metric for a shovel that cannot connect.
fn unsupported_alert(world: &World) -> &'static str {
    if world.has_version(MNESIA) { "RabbitMQShovelDown" } else { "none" }
}

/// Fails unless every query returns data and these alerts fire. Returns all alerts seen up to that
/// point.
fn alerts_until(world: &World, awaited: &[&str]) -> Vec<String> {
    let render = |key: &str, filter: &str| {
        let helm = "helm template mq chart -n $NS -s templates/monitoring.yaml \
                    --set replicas=1,credentials.existingSecret=a,prometheusRule.ignoredQueues='loop|rejecting'";
        let helm = format!("{helm} --set prometheusRule.disabled={{{}}}", unsupported_alert(world));
        let to_json = "kubectl patch --local -f - --type merge -p {} -o json";
        shell(world, &format!("{helm} --set {key}.enabled=true | {to_json} | jq -r '{filter}'"))
    };
    let pod = world.namespace.object("pod", "mq-0");
    let address = format!("{}:15692", pod["status"]["podIP"].as_str().expect("an address"));
    let arguments = [
        &address,
        &world.namespace.0,
        &render("serviceMonitor", ".spec.endpoints"),
        &render("prometheusRule", ".spec"),
        &render("dashboard", ".data[]"),
    ];

    let alerts = World::run(client("metrics").args(arguments).args(awaited)).expect(0).stdout;
    // Other tests write to the same disk.
    alerts.lines().filter(|alert| *alert != "RabbitMQDiskFilling").map(str::to_owned).collect()
}
