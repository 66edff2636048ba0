//! The warning about delayed and dead-lettered messages, in every plan that stops a broker.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::world::World;

const AT_RISK: &str = "kubectl * mqctl_dead_letters:at_risk";

fn with_delays(world: World) -> World {
    let queues = json!([
        {"vhost": "/", "name": "delay", "messages": 600},
        {"vhost": "shop", "name": "retry\nerror: forged", "messages": null},
    ]);
    world.answer(AT_RISK, &json!({"total": 14, "queues": queues}));
    world
}

fn warnings(world: &World, command: &str) -> String {
    let words: Vec<&str> = command.split(' ').chain(["--dry-run", "-o", "json"]).collect();
    let run = world.run(&words).assert_exit(0);
    run.assert_unchanged();
    run.json()["warnings"].to_string()
}

#[test]
fn names_the_queues_before_a_restart() {
    let run =
        with_delays(with_doctor_probes(World::installed())).run(&["restart", "prodmq", "--yes"]);
    let run = run.assert_exit(0);
    assert_snapshot!(run.stderr.lines().find(|line| line.starts_with("warning")).unwrap(), @r"warning: delayed and dead-lettered messages can be lost if they expire or are rejected while a broker stops or starts. These queues dead-letter at most once: `delay` (600 messages), `retry\nerror: forged` in virtual host `shop`, and 12 more. To prevent that, see:");
    assert!(run.stderr.contains("see:\n         mqctl explain "), "{run}");
}

#[test]
fn every_command_that_stops_a_broker_warns() {
    let world = with_delays(with_doctor_probes(World::installed()));
    for command in ["stop prodmq", "delete prodmq", "credentials rotate prodmq --cookie"] {
        assert!(warnings(&world, command).contains("`delay` (600 messages)"), "{command}");
    }

    let world = with_delays(wanting_more_memory());
    for command in ["plan prodmq", "upgrade prodmq", "install prodmq"] {
        assert!(warnings(&world, command).contains("`delay` (600 messages)"), "{command}");
    }
}

#[test]
fn a_change_without_a_restart_does_not_warn() {
    let world = with_delays(with_next_manifest(
        &DEPLOYED_MANIFEST.replace("maxUnavailable: 1", "maxUnavailable: 0"),
    ));
    assert_eq!(warnings(&world, "upgrade prodmq"), "[]");
}

#[test]
fn promises_nothing_if_the_broker_does_not_answer() {
    let world = with_doctor_probes(World::installed());
    world.refuse(AT_RISK, "timeout");
    assert!(warnings(&world, "stop prodmq").contains("could not check which queues have any"));
}
