//! Interrupted commands followed by the opposite command. A partial change must not block the next command.

use std::time::Duration;

use crate::environment::{Helm, KHEPRI, MNESIA};
use crate::killed::{DELETE, INSTALL, assert_back, assert_stopped, finish_install, kill_after, with_messages};
use crate::runner::Test;
use crate::watch::Watch;
use crate::world::{NAME, World};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test("interrupted: install after a partial delete", Helm::Four, KHEPRI, 1, install_after_half_a_delete).long(),
        test("interrupted: only mqctl is killed", Helm::Three, MNESIA, 1, mqctl_alone_is_killed).long(),
        test("interrupted: delete before the brokers start", Helm::Four, KHEPRI, 3, delete_before_the_boot).long(),
        test("interrupted: Ctrl-C", Helm::Three, KHEPRI, 1, ctrl_c),
    ]
}

fn test(name: &'static str, helm: Helm, tag: &'static str, replicas: u32, body: fn(&World)) -> Test {
    Test::new(name, move || body(&World::new(name, helm, tag, replicas).with_patient_pre_stop_hook()))
}

/// `delete` has changed the replicas through kubectl. Helm 4 uses server-side apply, and must not report a conflict.
fn install_after_half_a_delete(world: &World) {
    let password = with_messages(world);
    kill_after(world, &DELETE, "mq-0 stopped");
    assert_back(world, &password);

    kill_after(world, &DELETE, "shutdown announced");
    finish_install(world);
    let annotation = world.namespace.object("pod", "mq-0").pointer("/metadata/annotations/mqctl~1stopping").cloned();
    assert_eq!(annotation, None, "the announcement of a stop that did not come is taken back");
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
