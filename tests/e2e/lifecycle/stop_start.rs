//! `mqctl stop` and `mqctl start` with parallel and ordered pods, and with messages.

use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::kills::kill_after;
use crate::harness::messages::drain;
use crate::harness::messages::with_messages;
use crate::harness::operator;
use crate::harness::outage::PODS;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const STOP: [&str; 3] = ["stop", NAME, "--yes"];
const START: [&str; 3] = ["start", NAME, "--yes"];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::family(Family::Stable, Helm::Three, 3)
            .test("stop and start: ordered pods, stable", |world| ordered_pods(world))
            .long(),
    ]
}

fn ordered_pods(world: &World) {
    let password = with_messages(world);
    assert_eq!(
        world.namespace.object("statefulset", NAME)["spec"]["podManagementPolicy"],
        "OrderedReady"
    );
    stop_and_start(world);
    drain(world, &password);
}

/// Kills both commands once and repeats them.
pub(super) fn stop_and_start(world: &World) {
    const KEPT: &str = "services,configmaps,secrets,persistentvolumeclaims,statefulsets";
    let (kept, releases) = (world.namespace.names(KEPT), world.releases());

    kill_after(world, &STOP, "-2 stopped");
    shows(world, &["status", NAME], 1, &["a stop of `mq` was interrupted", "mqctl start mq"]);
    world.mqctl(&STOP).expect(0);
    assert_eq!(world.namespace.names("pods"), [""; 0]);
    assert_eq!((world.namespace.names(KEPT), world.releases()), (kept, releases), "all else stays");
    shows(world, &["stop", NAME], 0, &["nothing to change"]);
    shows(world, &["status", NAME], 1, &["stopped by ", "mqctl start mq"]);
    shows(world, &["doctor", NAME], 4, &["stopped by ", "mqctl start mq"]);
    shows(world, &["upgrade", NAME, "--yes"], 78, &["stopped by ", "mqctl start mq"]);

    kill_after(world, &START, "scaled to 3 brokers");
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
            "`{word}` is not in what it said: {}",
            ran.summary()
        );
    }
}
