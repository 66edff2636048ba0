//! One of three brokers comes back with a blank volume and boots slowly.

use serde_json::json;

use crate::drill::advice::Advised;
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::Helm;
use crate::harness::findings::until_first;
use crate::harness::messages::MESSAGES;
use crate::harness::outage::{BOOT, is_refused, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

const HEALTHY: [&str; 2] = ["mq-0", "mq-1"];

pub(super) fn tests() -> Vec<Test> {
    let affected = Setup::builtin(Helm::Four, "4.2.5-management", 3);
    vec![affected.test("a slow blank broker, 4.2.5", is_held_back).long().needs_version("4.2.5")]
}

fn is_held_back(world: &mut World) {
    let password = lose_the_last_volume(world);

    world.namespace.until("the blank broker is refused, or has booted", BOOT, |namespace| {
        let pod = namespace.object("pod", "mq-2");
        is_refused(&pod) || ready(&pod)
    });
    assert_no_vhost_is_gone(world);
    assert_eq!(world.namespace.log("mq-2"), "", "the blank broker has started");

    follow_doctor(world, &password);
}

/// Fills a classic queue on each of the other brokers first. Returns the password.
fn lose_the_last_volume(world: &mut World) -> String {
    world.set_field("/values/resources/limits/cpu", json!("150m"));
    world.link_mqctl();
    world.install();

    let password = world.credentials().agree().password().to_owned();
    for pod in HEALTHY {
        let broker = Broker::of(&world.namespace, pod, &password);
        broker.fill(pod, Kind::Classic, MESSAGES, Some("client-local"));
    }

    world.namespace.kubectl(&["delete", "persistentvolumeclaim", &world.claim(2), "--wait=false"]);
    world.namespace.kubectl(&["delete", "pod", "mq-2"]);
    password
}

fn follow_doctor(world: &mut World, password: &str) {
    let report = until_first(world, "BLANK-VOLUME");
    let fix = report["findings"][0]["fix"].as_str().expect("a fix");
    assert!(fix.ends_with("--strategy replace --broker mq-2"), "{fix}");

    let mut advised = Advised::default();
    advised.follow(world, &report["findings"][0]);
    println!("{}", advised.transcript());
    world.assert_healthy();

    assert_no_vhost_is_gone(world);
    for pod in HEALTHY {
        let kept = Broker::of(&world.namespace, pod, password).empty(pod);
        assert_eq!(kept, messages(Kind::Classic, MESSAGES), "the classic queue of {pod}");
    }
}

#[track_caller]
fn assert_no_vhost_is_gone(world: &World) {
    for pod in HEALTHY {
        let log = world.namespace.log(pod);
        assert!(!log.contains("' is gone"), "{pod} has deleted its messages:\n{log}");
    }
}
