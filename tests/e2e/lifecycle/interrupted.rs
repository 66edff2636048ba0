//! Rotations that are abandoned, or that meet an outage of the API server.

use std::time::Duration;

use crate::drill::advice::shell;
use crate::harness::api_proxy::ApiProxy;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::{STEP, kill_after};
use crate::harness::messages::{drain, with_messages};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Three, KHEPRI, 1)
            .test("abandoned rotations, and one that outlasts the Lease", rotations)
            .long(),
    ]
}

/// Runs the command that `status` prints for abandoning the operation that is half done.
fn abandon(world: &World) {
    let status = world.mqctl(&["status", NAME, "-o", "json"]).expect(1).json();
    let command = status["unfinished"]["abandon"].as_str().expect("a way back");
    World::run(&mut shell(world, command)).expect(0);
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
