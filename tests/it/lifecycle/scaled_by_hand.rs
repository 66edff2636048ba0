//! After `kubectl scale`, the brokers without a pod are still members, and still have their data.

use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::{edit_object, read_object};
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{migration_waiting_for_publishers, on_bitnami, ready_to_migrate};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::objects::PODS;
use crate::harness::world::{PROFILE, World};

const STOP: [&str; 3] = ["stop", "prodmq", "--yes"];
const START: [&str; 3] = ["start", "prodmq", "--yes"];

fn scaled_to_one(world: World, members: &[u32]) -> World {
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["replicas"] = 1.into();
        set["status"]["readyReplicas"] = 1.into();
        set["status"]["updatedReplicas"] = 1.into();
    });
    PODS[1..].iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    world.object("members", &json!({"members": members, "ready": [0]}));
    world
}

fn with_absent_members(world: World) -> World {
    scaled_to_one(world, &[0, 1, 2])
}

#[test]
fn what_needs_every_member_is_refused_until_they_are_back() {
    let cases: [(World, &[&str]); 6] = [
        (World::installed(), &["credentials", "rotate", "prodmq", "--cookie", "--yes"]),
        (World::installed(), &["credentials", "rotate", "prodmq", "--yes"]),
        (World::installed(), &["restart", "prodmq", "--yes"]),
        (ready_to_migrate(), &MIGRATE),
        (on_bitnami(), &["migrate", "prodmq", "--chart", "builtin", "--yes"]),
        (migration_waiting_for_publishers(), &["migrate", "prodmq", "--retire", "--yes"]),
    ];
    for (world, command) in cases {
        let world = with_absent_members(world);
        let run = world.run(command).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("was scaled to 1 of 3 brokers"), "{run}");
        assert_eq!(run.hint(), "mqctl start prodmq");

        world.run(&START).assert_exit(0);
        assert_eq!(read_object(&world, "statefulset.prodmq")["spec"]["replicas"], 3);
    }
}

#[test]
fn stop_and_start_keep_the_members() {
    let world = with_absent_members(World::installed());
    let run = world.run(&STOP).assert_exit(0);
    assert!(run.stderr.contains("all 3 brokers will start next time"), "{run}");

    world.run(&START).assert_exit(0);
    assert_eq!(read_object(&world, "statefulset.prodmq")["spec"]["replicas"], 3);
}

#[test]
fn delete_keeps_the_members() {
    let world = with_absent_members(World::installed());
    world.run(&["delete", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(world.journal()["sizeBeforeShutdown"], 3);
}

#[test]
fn the_volumes_of_brokers_that_have_left_do_not_count() {
    let world = scaled_to_one(World::installed(), &[0]);
    world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0);
    world.run(&STOP).assert_exit(0);
    assert_eq!(world.journal()["stop"]["replicas"], 1);
}

#[test]
fn a_profile_with_one_broker_does_not_make_it_healthy() {
    let world = with_absent_members(with_doctor_probes(World::installed()));
    world.write(PROFILE_FILE, &format!("{}replicas: 1\n", PROFILE.replace("replicas: 3\n", "")));

    for command in ["status", "doctor"] {
        let run = world.run(&[command, "prodmq"]);
        assert!(run.code != Some(0) && run.stdout.contains("was scaled away"), "{run}");
    }
}
