//! Only one mqctl process changes a release: two parallel runs, and an outdated plan.

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, Running};
use crate::harness::terminal::open_terminal;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::{INSTALL, finish_install};
use crate::program;

const LEASE: &str = "mq-mqctl";
const LIMIT: Duration = Duration::from_secs(240);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("lock: two installs at once", two_at_once).long(),
        Test::new("lock: a release changes while a plan waits", outdated_plan),
    ]
}

/// One install completes. The other one stops or finds nothing to do, and both have the same
/// secrets.
fn two_at_once() {
    let world = World::new("lock: two parallel installs", Helm::Four, KHEPRI, 1);
    // Both runs also race to create the namespace.
    world.become_cluster_admin();

    let elsewhere = world.root().join("elsewhere");
    std::fs::create_dir_all(elsewhere.join("profiles")).expect("a directory");
    std::fs::copy(world.work().join("profiles/mq.yaml"), elsewhere.join("profiles/mq.yaml"))
        .expect("the profile");
    let start =
        |dir: &Path| Running::start(world.command(program::mqctl()).args(INSTALL).current_dir(dir));
    let both = [start(&world.work()), start(&elsewhere)];
    let ended = both.map(|running| running.wait(LIMIT));
    let said: Vec<String> = ended.iter().map(RunResult::summary).collect();
    assert!(ended.iter().any(|ran| ran.code == Some(0)), "neither run succeeded: {said:?}");
    for ran in &ended {
        let outrun = ran.code == Some(75) && ran.stderr.contains("another mqctl ");
        assert!(ran.code == Some(0) || outrun, "{}", ran.summary());
    }
    // Whichever came second picks up the existing state.
    start(&elsewhere).wait(LIMIT).expect(0);
    if !world.secrets_file().exists() {
        std::fs::copy(elsewhere.join("profiles/mq.secrets.yaml"), world.secrets_file())
            .expect("the first one has the secrets file");
    }
    finish_install(&world);
    assert!(world.namespace.object("lease", LEASE).is_null(), "the Lease was not released");
}

/// The old plan would scale the cluster back down to one broker. The other checkout also protects
/// the release.
fn outdated_plan() {
    let mut world = World::new("lock: outdated plan", Helm::Three, KHEPRI, 1);
    world.install();
    let elsewhere = world.root().join("elsewhere");
    std::fs::create_dir_all(elsewhere.join("profiles")).expect("a directory");
    let mut larger = world.profile.clone();
    larger["replicas"] = 3.into();
    let profile = format!("protected: true\n{}", serde_yaml::to_string(&larger).expect("YAML"));
    std::fs::write(elsewhere.join("profiles/mq.yaml"), profile).expect("the profile");

    world.set_field("/values/podLabels", json!({"team": "shop"}));
    let mut upgrade = open_terminal(&world, &["upgrade", NAME]);
    upgrade.exp_string("Continue?").expect("a prompt");
    World::run(world.mqctl_command(&["upgrade", NAME, "--yes"]).current_dir(&elsewhere)).expect(0);
    let pods = world.namespace.pods();

    upgrade.send_line("y").expect("a terminal takes keys");
    upgrade.exp_string("`mq` has changed since the plan was made").expect("a refusal");
    upgrade.send_line("n").ok();
    upgrade.exp_eof().expect("an end");
    assert_eq!(pods.len(), 3);
    assert_eq!(world.namespace.pods(), pods);
    assert!(world.namespace.object("lease", LEASE).is_null());

    world
        .mqctl(&["delete", NAME, "--purge", "--confirm", NAME])
        .expect(64)
        .assert_stderr(&["`mq` is protected"]);
}
