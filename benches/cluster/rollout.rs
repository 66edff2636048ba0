//! What pacing costs, and how long clients suffer from a bad change.

use std::time::Instant;

use serde_json::json;

use super::figure;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::STEP;
use crate::harness::messages::with_messages;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 3).test("a paced rollout", measure)]
}

fn measure(world: &mut World) {
    world.set_field("/storage/size", json!("8000Gi"));
    with_messages(world);

    let chart = world.chart().display().to_string();
    let began = Instant::now();
    world
        .helm(&["upgrade", NAME, &chart, "--reuse-values", "--set", "podLabels.by=helm", "--wait"])
        .expect(0);
    let reference = began.elapsed().as_secs_f64();

    // Undoing Helm's label would need the release name.
    world.set_field("/values/podLabels", json!({"by": "helm", "then": "mqctl"}));

    // The trial broker has a figure of its own.
    let seconds = time_between(world, "Saved", "3 brokers are ready", 0);
    figure("rollout of three brokers vs. `helm upgrade --wait`", 1.15, seconds, reference);

    // The alarm blocks publishers on all brokers, from its broker's boot until that one stops.
    // Both lines are outside of that span, so this overstates it.
    world.set_field("/configuration", json!("disk_free_limit.absolute = 4000GB"));
    let seconds = time_between(world, "mq-2 starting", "Rolled back mq-2", 78);
    figure("blocked clients after a bad change vs. one restart", 2.0, seconds, reference / 3.0);
}

/// Upgrades, and returns the seconds between two lines of the log.
fn time_between(world: &World, first: &str, last: &str, code: i32) -> f64 {
    let mut run = world.start(&["upgrade", NAME, "--yes"]);
    run.wait_for_stderr(first, STEP);
    let began = Instant::now();
    run.wait_for_stderr(last, STEP);
    let seconds = began.elapsed().as_secs_f64();

    println!("{}", run.wait(STEP).expect(code).stderr);
    seconds
}
