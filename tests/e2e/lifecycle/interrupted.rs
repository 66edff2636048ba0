//! Interrupted commands followed by the opposite command. A partial change must not block the next
//! command.

use std::time::Duration;

use serde_json::json;

use crate::drill::advice::shell;
use crate::harness::api_proxy::ApiProxy;
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::kills::{STEP, kill_after};
use crate::harness::messages::{drain, with_messages};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::watch::Watch;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::{INSTALL, assert_stopped, finish_install};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Three, MNESIA, 1)
            .test("only mqctl is killed", |world| mqctl_alone_is_killed(world))
            .long(),
        Test::new(
            "Ctrl-C, delete before the brokers start, an outage of the API server",
            first_start,
        )
        .long(),
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("other commands after a killed recreation of the StatefulSet", killed_recreation)
            .long()
            .on_test_cluster("ipv4"),
        Setup::builtin(Helm::Three, KHEPRI, 1)
            .test("abandoned rotations, and one that outlasts the Lease", rotations)
            .long(),
    ]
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

fn first_start() {
    let mut world = World::new("interrupted", Helm::Four, KHEPRI, 3).with_patient_pre_stop_hook();
    ctrl_c(&world);

    // The containers run, but the brokers have not started, so mqctl must not wait for a quorum or
    // a login.
    world.delete();
    assert_stopped(&world);

    install_during_an_outage(&mut world);
    finish_install(&world);
}

fn ctrl_c(world: &World) {
    let mut run = world.start(&INSTALL);
    run.wait_for_stderr("helm release installed", BOOT);
    run.signal("INT");

    let ran = run.wait(Duration::from_secs(30)).expect(130);
    ran.assert_stderr(&["interrupted", "steps not run:", "login as user"]);
}

fn install_during_an_outage(world: &mut World) {
    let proxy = ApiProxy::open(&world.namespace, &world.root());
    world.kubeconfig = Some(proxy.kubeconfig.clone());
    let mut install = world.start(&INSTALL);
    install.wait_for_stderr("helm release installed", BOOT);
    proxy.shut_for(Duration::from_secs(20));

    let outage = "the API server does not answer; mqctl keeps waiting";
    let ran = install.wait(STEP).expect(0).assert_stderr(&["the API server answers again"]);
    assert_eq!(ran.stderr.matches(outage).count(), 1, "{}", ran.summary());
    world.kubeconfig = None;
}

/// Runs the command that `status` prints for abandoning the operation that is half done.
fn abandon(world: &World) {
    let status = world.mqctl(&["status", NAME, "-o", "json"]).expect(1).json();
    let command = status["unfinished"]["abandon"].as_str().expect("a way back");
    World::run(&mut shell(world, command)).expect(0);
}

fn killed_recreation(world: &mut World) {
    world.link_mqctl();
    let password = with_messages(world);
    let pods = world.namespace.pods();
    let kill = |world: &mut World, size: &str| {
        world.set_field("/storage/size", json!(size));
        let recreate = ["upgrade", NAME, "--recreate-statefulset", "--yes"];
        kill_after(world, &recreate, "deleted without its pods");
        world.mqctl(&["stop", NAME, "--yes"]).expect(78).assert_stderr(&["the recreation of"]);
    };

    kill(world, "2Gi");
    abandon(world);
    world.mqctl(&["status", NAME]).expect(0);

    kill(world, "3Gi");
    world.mqctl(&INSTALL).expect(0);
    assert_eq!(world.namespace.pods(), pods, "no pod was restarted");

    kill(world, "4Gi");
    world.delete();
    assert_eq!(world.namespace.names("pods"), [""; 0]);
    world.mqctl(&INSTALL).expect(0);
    world.assert_healthy();
    drain(world, &password);
}

fn rotations(world: &mut World) {
    const COOKIE: [&str; 5] = ["credentials", "rotate", NAME, "--cookie", "--yes"];
    world.link_mqctl();
    let password = with_messages(world);
    let before = world.credentials().agree();

    kill_after(world, &["credentials", "rotate", NAME, "--yes"], "stored in the Secret");
    abandon(world);
    kill_after(world, &COOKIE, "mq-0 stopped");
    abandon(world);
    assert_eq!(world.credentials().agree(), before);
    world.assert_healthy();

    // The outage begins while the broker starts, and is longer than the duration of the Lease. A
    // stop can be over before mqctl has seen it.
    let proxy = ApiProxy::open(&world.namespace, &world.root());
    world.kubeconfig = Some(proxy.kubeconfig.clone());
    let mut rotate = world.start(&COOKIE);
    rotate.wait_for_stderr("mq-0 starting", STEP);
    proxy.shut_for(Duration::from_secs(50));
    rotate.wait(STEP).expect(0).assert_stderr(&["the API server answers again"]);
    world.kubeconfig = None;

    assert_ne!(world.credentials().agree(), before);
    world.assert_healthy();
    drain(world, &password);
}
