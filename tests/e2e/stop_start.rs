//! `mqctl stop` and `mqctl start` with parallel and ordered pods, and with messages.

use crate::amqp::Kind;
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::family::Family;
use crate::killed::{kill_after, with_messages};
use crate::operator;
use crate::recover::{PODS, drain};
use crate::runner::Test;
use crate::world::{NAME, World};

const STOP: [&str; 3] = ["stop", NAME, "--yes"];
const START: [&str; 3] = ["start", NAME, "--yes"];

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::new("stop and start: parallel pods", || {
            night(&World::new("stop_start: at once", Helm::Four, KHEPRI, 3), "Parallel");
        }),
        Test::new("stop and start: ordered pods", || {
            let mut world = World::new("stop_start: in order", Helm::Three, MNESIA, 3);
            Family::Stable.set_chart(&mut world);
            night(&world, "OrderedReady");
        })
        .long(),
        operator::test("stop and start: operator", Helm::Four, OLD, 3, |world| night(world, "Parallel")).long(),
        Test::new("stop and start: killed after each step", killed_after_each_step).long(),
    ]
}

/// Kills both commands once and repeats them.
fn night(world: &World, policy: &str) {
    const KEPT: &str = "services,configmaps,secrets,persistentvolumeclaims,statefulsets";
    let password = with_messages(world);
    assert_eq!(world.namespace.object("statefulset", world.stateful_set())["spec"]["podManagementPolicy"], policy);
    let (kept, releases) = (world.namespace.names(KEPT), world.releases());

    kill_after(world, &STOP, "-2 stopped");
    shows(world, &["status", NAME], 1, &["only in part", "mqctl start mq"]);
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
    drain(world, &password, &Kind::BOTH);
}

/// Each run is killed one step later than the previous one. On Mnesia, the start works only if the order was kept.
fn killed_after_each_step() {
    let mut world = World::new("stop_start: killed", Helm::Four, OLD, 3);
    Family::Stable.set_chart(&mut world);
    let password = with_messages(&world);
    for words in ["stop recorded", "shutdown announced", "mq-2 stopped", "mq-1 stopped", "mq-0 stopped"] {
        kill_after(&world, &STOP, words);
    }
    world.mqctl(&STOP).expect(0);
    shows(&world, &["status", NAME], 1, &["stopped by ", " since 20"]);
    for words in ["scaled to 3 brokers", "3 brokers ready"] {
        kill_after(&world, &START, words);
    }
    world.mqctl(&START).expect(0);
    world.assert_healthy();
    drain(&world, &password, &Kind::BOTH);
}

#[track_caller]
fn shows(world: &World, args: &[&str], code: i32, words: &[&str]) {
    let ran = world.mqctl(args).expect(code);
    for word in words {
        assert!(ran.everything().contains(word), "`{word}` is not in what it said: {}", ran.summary());
    }
}
