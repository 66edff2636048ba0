//! `mqctl stop` and `mqctl start`, as part of the test in `scale.rs`.

use crate::harness::kills::kill_after;
use crate::harness::operator;
use crate::harness::outage::PODS;
use crate::harness::world::{NAME, World};

const STOP: [&str; 3] = ["stop", NAME, "--yes"];
const START: [&str; 3] = ["start", NAME, "--yes"];

/// Kills both commands once and repeats them.
pub(super) fn stop_and_start(world: &World) {
    const KEPT: &str = "services,configmaps,secrets,persistentvolumeclaims,statefulsets";
    let (kept, releases) = (world.namespace.names(KEPT), world.releases());

    kill_after(world, &STOP, &format!("Stopped {}", world.pod(2)));
    shows(world, &["status", NAME], 4, &["a shutdown of `mq` was interrupted", "mqctl abandon mq"]);
    world.mqctl(&STOP).expect(0);
    assert_eq!(world.namespace.names("pods"), [""; 0]);
    assert_eq!(
        (world.namespace.names(KEPT), world.releases()),
        (kept, releases),
        "objects changed"
    );
    shows(world, &["stop", NAME], 0, &["nothing to change"]);
    shows(world, &["status", NAME], 4, &["stopped by ", "mqctl start mq"]);
    shows(world, &["doctor", NAME], 4, &["stopped by ", "mqctl start mq"]);
    shows(world, &["upgrade", NAME, "--yes"], 78, &["stopped by ", "mqctl start mq"]);

    kill_after(world, &START, "Scaled the StatefulSet to 3 brokers");
    world.mqctl(&START).expect(0);
    shows(world, &["start", NAME], 0, &["nothing to change"]);
    assert_eq!(world.namespace.pods().len(), PODS.len());
    operator::assert_in_charge(world);
    world.assert_healthy();
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

#[track_caller]
fn shows(world: &World, args: &[&str], code: i32, words: &[&str]) {
    let ran = world.mqctl(args).expect(code);
    for word in words {
        assert!(
            ran.everything().contains(word),
            "`{word}` is not in the output: {}",
            ran.summary()
        );
    }
}
