//! Interrupted commands followed by the opposite command. A partial change must not block the next command.

use std::time::Duration;

use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::kills::kill_after;
use crate::harness::runner::Test;
use crate::harness::watch::Watch;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::{INSTALL, assert_stopped, finish_install};

pub(super) fn tests() -> Vec<Test> {
    vec![
        test("only mqctl is killed", Helm::Three, MNESIA, 1, mqctl_alone_is_killed),
        test("delete before the brokers start", Helm::Four, KHEPRI, 3, delete_before_the_boot),
        test("Ctrl-C", Helm::Three, KHEPRI, 1, ctrl_c),
    ]
}

fn test(name: &'static str, helm: Helm, tag: &'static str, replicas: u32, body: fn(&World)) -> Test {
    Test::new(name, move || body(&World::new(name, helm, tag, replicas).with_patient_pre_stop_hook())).long()
}

/// Helm ends together with mqctl, and the same command completes the work.
fn mqctl_alone_is_killed(world: &World) {
    let watch = Watch::start(world);
    let mut run = world.start(&INSTALL);
    watch.until_seen(1, 1);
    run.kill_alone();
    run.wait(Duration::from_secs(20));
    finish_install(world);
}

/// The containers run, but the brokers have not started, so mqctl must not wait for a quorum or a login.
fn delete_before_the_boot(world: &World) {
    kill_after(world, &INSTALL, "helm release installed");
    world.delete();
    assert_stopped(world);
    finish_install(world);
}

fn ctrl_c(world: &World) {
    let mut run = world.start(&["install", NAME, "--yes"]);
    run.wait_for_stderr("helm release installed", Duration::from_secs(60));
    run.signal("INT");
    let ran = run.wait(Duration::from_secs(30)).expect(130).assert_stderr(&[
        "interrupted",
        "steps not run:",
        "login as user",
    ]);
    assert!(ran.stderr.contains("helm release installed"), "the account says what was done: {}", ran.summary());
    finish_install(world);
}
