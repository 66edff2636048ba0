//! Runs `docs/deleted-namespace.md`.

use std::time::Duration;

use serde_json::json;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::messages::{drain, with_messages};
use crate::harness::runner::Test;
use crate::harness::running::becomes;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::shown::Page;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 2).test("a deleted namespace", bind_again).long(),
        Setup::builtin(Helm::Three, KHEPRI, 1)
            .test("install finds released volumes", follow_install)
            .long(),
    ]
}

fn bind_again(world: &mut World) {
    let namespace = &world.namespace;
    let page = Page::read("docs/deleted-namespace.md");
    let blocks: Vec<String> = page.blocks("sh").map(|text| text.replace("prodmq", NAME)).collect();
    let [find, bind, install] = &blocks[..] else { panic!("three blocks: {blocks:?}") };

    // PersistentVolumes don't belong to a namespace.
    world.become_cluster_admin();
    let password = with_messages(world);
    set_reclaim_policy(world, "Retain");
    namespace.kubectl(&["delete", "namespace", &namespace.0]);

    world.link_mqctl();
    let run = |script: &str| {
        World::run(world.command("sh").args(["-ec", script]).env("MQCTL_YES", "true")).expect(0)
    };
    for row in run(&find.replace("rabbitmq", &namespace.0)).stdout.lines().skip(1) {
        let (volume, _) = row.split_once(' ').expect("a table");
        run(&format!("VOLUME={volume}\n{bind}"));
    }
    set_reclaim_policy(world, "Delete");

    run(install).assert_stderr(&["Will reuse existing volumes", "didn't compare messages"]);
    world.assert_healthy();
    drain(world, &password);
}

fn follow_install(world: &mut World) {
    world.become_cluster_admin();
    let password = with_messages(world);
    set_reclaim_policy(world, "Retain");
    world.namespace.kubectl(&["delete", "namespace", &world.namespace.0]);

    // Kubernetes takes a moment to mark a volume as released.
    let is_noticed = || world.mqctl(&["plan", NAME]).stdout.contains("will start empty");
    assert!(becomes(Duration::from_secs(60), is_noticed));
    let refusal = world.mqctl(&["install", NAME, "--yes"]).expect(64).stderr;
    let lines = refusal.lines().map(str::trim_start);
    for command in lines.filter(|line| line.starts_with("kubectl ") || line.starts_with("echo ")) {
        World::run(world.command("sh").args(["-ec", command])).expect(0);
    }

    world.install().assert_stderr(&["Will reuse existing volumes"]);
    set_reclaim_policy(world, "Delete");
    drain(world, &password);
}

fn set_reclaim_policy(world: &World, policy: &str) {
    for claim in world.namespace.list("persistentvolumeclaims") {
        let volume = claim["spec"]["volumeName"].as_str().expect("a bound claim");
        let patch = json!({"spec": {"persistentVolumeReclaimPolicy": policy}});
        world.namespace.patch(&format!("persistentvolume/{volume}"), &patch);
    }
}
