//! `mqctl scale` changes profile, brokers and queue members together.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::restart::{QUEUES, answer, queue, with_queues};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const DOWN: [&str; 5] = ["scale", "prodmq", "2", "--confirm", "prodmq"];

/// Adds the queues of `with_queues`. The classic queue has 12 messages.
pub fn with_messages(world: World) -> World {
    let mails = json!({"vhost": objects::base64("/"), "name": objects::base64("mails"), "ready": 10, "unacked": 2});
    world.object("census.prodmq", &json!({"queues": [mails]}));
    with_queues(world)
}

fn profile(world: &World) -> String {
    std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap()
}

fn refused(world: &World, args: &[&str], code: i32) -> Transcript {
    let before = profile(world);
    let run = world.run(args).assert_exit(code);
    run.assert_unchanged();
    assert_eq!(profile(world), before);
    run
}

fn with_set(change: impl FnOnce(&mut Value)) -> World {
    let world = with_messages(World::installed());
    let mut set = objects::stateful_set(3, &world.digest());
    change(&mut set);
    world.object("statefulset.prodmq", &set);
    world
}

fn steps(run: &Transcript) -> Vec<String> {
    let describe = |step: &Value| format!("{} {}", step["danger"].as_str().unwrap(), step["title"].as_str().unwrap());
    run.json()["steps"].as_array().unwrap().iter().map(describe).collect()
}

#[test]
fn moves_members_before_a_broker_leaves() {
    let world = with_messages(World::installed());
    let run = refused(&world, &["scale", "prodmq", "2", "--dry-run", "-o", "json"], 0);
    assert_snapshot!(steps(&run).join("\n"), @"
    changes profiles/prodmq.yaml
    reads save the definitions
    changes move queue members
    destroys forget prodmq-2
    changes stop prodmq-2
    changes helm upgrade
    waits 2 brokers booted
    reads login as user
    ");
    assert!(run.stdout.contains("2 brokers tolerate no more failures than 1"), "{run}");
}

#[test]
fn adds_members_after_brokers_have_joined() {
    let world = with_messages(World::installed());
    let run = refused(&world, &["scale", "prodmq", "5", "--dry-run", "-o", "json"], 0);
    assert_snapshot!(steps(&run).join("\n"), @"
    changes profiles/prodmq.yaml
    changes helm upgrade
    waits 2 brokers booted
    reads login as user
    changes add queue members
    ");
    let run = refused(&world, &["scale", "prodmq", "3"], 0);
    assert!(run.stdout.contains("nothing to change"), "{run}");
}

#[test]
fn needs_the_release_name_to_lose_classic_queues() {
    let run = refused(&with_messages(World::installed()), &["scale", "prodmq", "2", "--yes"], 64);
    assert!(run.stderr.contains("lost with prodmq-2: `mails` (12 messages)"), "{run}");
    assert!(run.stderr.contains("--confirm prodmq"), "{run}");
}

#[test]
fn keeps_the_pod_of_a_broker_that_cannot_leave() {
    let world = World::installed();
    world.respond("kubectl * exec * prodmq-2 * <*mqctl_membership*", 70, "", "1 queues still need this broker");
    world.respond("kubectl * exec * <*mqctl_membership*", 0, "ok", "");
    let world = with_messages(world);
    let run = world.run(&DOWN).assert_exit(1);
    assert!(run.stderr.contains("still need this broker") && !run.changing_verbs().contains(&"scale"), "{run}");
    assert_eq!(profile(&world), PROFILE.replace("namespace", "replicas: 2\nnamespace"));
    let run = refused(&world, &["upgrade", "prodmq", "--yes"], 78);
    assert!(run.stderr.contains("hint: mqctl scale prodmq 2"), "{run}");
}

#[test]
fn does_not_roll_back_to_the_old_number_of_brokers() {
    let world = with_messages(World::installed());
    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = refused(&world, &["scale", "prodmq", "2", "--dry-run"], 0);
    assert!(run.stdout.contains("delete the Helm release record") && !run.stdout.contains("roll back"), "{run}");
}

#[test]
fn refuses_to_remove_brokers_from_an_unhealthy_cluster() {
    let with_answer = |code, text: &str| {
        let world = World::installed();
        world.respond(QUEUES, code, text, "");
        with_messages(world)
    };
    let stuck = [queue("orders", "quorum", &[0, 1, 2], &[2])];
    let unscheduled = with_messages(World::installed());
    unscheduled.object("pod.prodmq-2", &objects::pod(PODS[2], &objects::unscheduled()));
    let scaled_by_hand = with_set(|set| set["spec"]["replicas"] = 2.into());
    let deletes = with_set(|set| set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"}));
    let errors = [
        refused(&with_answer(124, ""), &DOWN, 69),
        refused(&with_answer(0, &answer(&[0, 2], &[])), &DOWN, 78),
        refused(&with_answer(0, &answer(&[0, 1, 2], &stuck)), &DOWN, 78),
        refused(&unscheduled, &DOWN, 78),
        refused(&scaled_by_hand, &DOWN, 78),
        refused(&deletes, &DOWN, 78),
    ];
    assert_snapshot!(errors.map(|run| run.stderr).concat(), @r#"
    error: cannot read which queues need which broker: the broker did not answer in 25 s; nothing was changed
    hint: mqctl doctor prodmq
    error: `prodmq-1` does not run in the cluster, so it cannot take over queues; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain NOT-WHOLE
    error: the members of 1 queue without a leader cannot move: `orders`; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain NOT-WHOLE
    error: `prodmq-2` is a member of the cluster and must run to leave it; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain FEWER-NODES
    error: `prodmq-2` is a member of the cluster and must run to leave it; nothing was changed
    hint: mqctl scale prodmq 3   # starts it; then the same command again
    see: mqctl explain FEWER-NODES
    error: Kubernetes deletes the volumes of `prodmq` when its brokers stop (`whenScaled: Delete`); nothing was changed
    hint: kubectl --context test --namespace rabbitmq patch statefulset prodmq --patch '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}'
    see: mqctl explain RETENTION
    "#);
}

#[test]
fn refuses_a_new_version_and_impossible_numbers() {
    let world = with_messages(World::installed());
    for brokers in ["0", "10", "many"] {
        assert!(refused(&world, &["scale", "prodmq", brokers], 64).calls.is_empty());
    }
    world.profile("prodmq", &format!("{PROFILE}version: 4.2.5\n"));
    let run = refused(&world, &DOWN, 78);
    assert!(run.stderr.contains("also changes the version"), "{run}");
}
