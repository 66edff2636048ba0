//! Migrates from the other public charts.

use std::time::Duration;

use serde_json::json;

use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::migrate::load::{SETTING, assert_configured};
use crate::migrate::to_builtin::{
    NEW, RETIRE, assert_empty, assert_nothing_of_a_move, drained, install_and_fill,
};

/// The number of messages in each of two queues.
const COUNT: usize = 500;
const BOOT: Duration = Duration::from_secs(300);

pub(super) fn tests() -> Vec<Test> {
    vec![Test::new("groundhog2k to the built-in chart", from_groundhog2k).long()]
}

/// Checks that the new release has the built-in chart and matches its profile.
#[track_caller]
fn assert_settled(world: &World, name: &str) {
    let status = world.mqctl(&["status", name, "-o", "json"]).expect(0).json();
    assert_eq!(
        (&status["verdict"], &status["credentialsAgree"]),
        (&json!("healthy"), &json!(true)),
        "{status:#}"
    );
    world.mqctl(&["plan", name, "--detailed-exitcode"]).expect(0);
    let listed = world.helm(&["list", "--output", "json"]).expect(0).json();
    let release = listed
        .as_array()
        .and_then(|all| all.iter().find(|release| release["name"] == name))
        .cloned();
    let made_of =
        release.as_ref().and_then(|release| release["chart"].as_str()).unwrap_or_default();
    assert!(made_of.starts_with("mqctl-rabbitmq-"), "{listed:#}");
}

/// Declares a queue in a virtual host that the profile's user can't access.
fn foreign(world: &World, password: &str) {
    let vhost =
        "rabbitmqctl add_vhost shop && rabbitmqctl set_permissions -p shop user '.*' '.*' '.*'";
    world.namespace.shell("mq-0", vhost);
    Broker::of(&world.namespace, "mq-0", password).at("shop").fill(
        "e2e.foreign",
        Kind::Quorum,
        COUNT,
        None,
    );
    world.namespace.shell("mq-0", "rabbitmqctl clear_permissions -p shop user");
}

fn add_settings(world: &mut World) {
    world.set_field("/values/plugins", json!(["rabbitmq_stomp"]));
    world.set_field("/values/customConfig", json!(SETTING));
}

fn from_groundhog2k() {
    let mut world =
        Setup::family(Family::Groundhog2k, Helm::Four, 1).world("migrate: from groundhog2k");
    add_settings(&mut world);
    let password = install_and_fill(&world, COUNT);
    foreign(&world, &password);

    let migrate =
        ["migrate", NAME, "--chart", "builtin", "--queues", "quorum", "--yes", "-o", "json"];
    let report = world.mqctl(&migrate).expect(0).json();
    let side = |messages: usize| json!({"queues": 3, "messages": messages});
    assert_eq!(
        report["moved"]["after"],
        json!({"old": side(0), "new": side(3 * COUNT)}),
        "{report:#}"
    );
    assert_nothing_of_a_move(&world, "mq-next-0");
    assert_empty(&world);
    assert_settled(&world, NEW);
    uncounted(&world);

    assert_configured(&world, "mq-next-0");
    let listeners = world.namespace.shell("mq-next-0", "rabbitmq-diagnostics -q listeners");
    assert!(listeners.contains("61613"), "{listeners}");

    drained(&world, "mq-next-0", &password, COUNT);
    world.namespace.shell("mq-next-0", "rabbitmqctl set_permissions -p shop user '.*' '.*' '.*'");
    let broker = Broker::of(&world.namespace, "mq-next-0", &password).at("shop");
    assert_eq!(broker.empty("e2e.foreign"), messages(Kind::Quorum, COUNT));
}

/// mqctl can't count the remaining messages while the whole old cluster is down.
fn uncounted(world: &World) {
    world.namespace.kubectl(&["scale", "statefulset", NAME, "--replicas", "0"]);
    world.namespace.until("the old nodes are gone", BOOT, |namespace| {
        !namespace
            .names("pods")
            .iter()
            .any(|pod| pod.starts_with("pod/mq-") && !pod.contains("next"))
    });
    world.mqctl(&RETIRE).expect(78).assert_stderr(&["`mq` is scaled to zero", "mqctl start mq"]);
    for args in [&["delete", NAME, "--yes"][..], &["delete", NAME, "--purge", "--confirm", NAME]] {
        world.mqctl(args).expect(78).assert_stderr(&[
            "its remaining messages cannot be counted",
            "mqctl delete mq --confirm mq",
        ]);
    }
    world.mqctl(&["delete", NAME, "--confirm", NAME]).expect(0);
    assert!(world.namespace.object("statefulset", NAME).is_null());
    assert!(!world.namespace.object("persistentvolumeclaim", "rabbitmq-volume-mq-0").is_null());
}
