//! Compares starts with and without the start gate's check for stale and empty data.

use std::time::Instant;

use serde_json::Value;

use super::recovery_time::{median, until_ready};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::outage::{PODS, Removed, halt};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const ROUNDS: usize = 3;

pub(super) fn tests() -> Vec<Test> {
    let test = |what: &str, tag, goal, stops: &'static [&'static [&'static str]]| {
        let name = format!("{what}, with vs. without the start gate");
        Setup::builtin(Helm::Four, tag, 3).test(&name.clone(), move |world| {
            world.install();
            let set = world.namespace.object("statefulset", NAME);
            let gate = &set["spec"]["template"]["spec"]["containers"][0]["args"];

            let round = |_| (start(world, stops, gate), start(world, stops, &Value::Null));
            let (with, without) = (0..ROUNDS).map(round).unzip();
            super::figure(&name, goal, median(with), median(without));
        })
    };

    vec![
        test("a full Khepri start", KHEPRI, 1.1, &[&PODS]),
        test("one Mnesia broker's restart", MNESIA, 1.1, &[&["mq-2"]]),
        // mq-1 has to wait at the gate until mq-2 has booted.
        test("a full Mnesia start", MNESIA, 2.0, &[&["mq-0"], &["mq-1"], &["mq-2"]]),
    ]
}

/// Stops these groups in turn, and returns the seconds until their new pods are ready. `args` is
/// for the broker's container.
fn start(world: &World, stops: &[&[&str]], args: &Value) -> f64 {
    let mut set = Removed::new(world, NAME);
    for (index, pods) in stops.iter().enumerate() {
        if index == 1 {
            world.namespace.shell(pods[0], "rabbitmqctl set_global_parameter changed $(date +%s)");
        }
        halt(world, pods);
    }

    // The pods that are still running keep their template.
    let spec = &mut set.0["spec"];
    spec["template"]["spec"]["containers"][0]["args"] = args.clone();
    spec["updateStrategy"] = serde_json::json!({"type": "OnDelete"});

    let begun = Instant::now();
    set.restore(world, "Parallel");
    until_ready(world, begun)
}
