//! An install that's waiting at the start gate says so, and can be deleted.

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::assert_stopped;

pub(super) fn tests() -> Vec<Test> {
    vec![Test::new("obstacles: held at the start gate, then deleted", held)]
}

#[track_caller]
fn install_in_vain(world: &World, seconds: &str) -> RunResult {
    let ran = world.mqctl(&["install", NAME, "--yes", "--timeout", seconds]).expect(75);
    // Helm has finished, and what it created is left for the next run.
    ran.assert_stderr(&["hint:", "brokers ready"])
}

fn held() {
    let world = World::new("unready: held", Helm::Four, KHEPRI, 1).with_patient_pre_stop_hook();
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    world.namespace.kubectl(&["create", "configmap", "mq-hold", "--from-literal", "pods=mq-0"]);

    // A hold on all brokers is how a recovery prepares an install, so the first one doesn't wait.
    world.mqctl(&["install", NAME, "--yes"]).expect(3).assert_stderr(&["mqctl recover mq"]);
    install_in_vain(&world, "20s").assert_stderr(&["mq-0", "at the start gate"]);
    world.delete();
    assert_stopped(&world);
}
