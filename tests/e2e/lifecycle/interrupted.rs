//! Interrupted commands followed by the opposite command. A partial change must not block the next
//! command.

use std::time::Duration;

use crate::harness::api_proxy::ApiProxy;
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::kills::STEP;
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::watch::Watch;
use crate::harness::world::World;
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
