//! Helper pods with an injected sidecar, and helper pods that outlast `--timeout`.

use serde_json::{Value, json};

use crate::fixtures::commands::{COLLECT_EVIDENCE, RECOVER_AUTO};
use crate::fixtures::outages::{first_broker_waiting, with_damaged_file};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const HELPER: &str = "prodmq-mqctl-reader-1";

fn set_helper(world: &World, phase: &str, state: &Value) {
    let sidecar = json!({"name": "mesh-proxy", "state": {"running": {}}});
    let status =
        json!({"phase": phase, "containerStatuses": [sidecar, {"name": "reader", "state": state}]});
    world.object("helper-status.1", &status);
}

fn repair(phase: &str, state: &Value) -> (World, Transcript) {
    let world = with_damaged_file("feature-flags");
    set_helper(&world, phase, state);
    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "1s"]].concat());
    (world, run)
}

#[test]
fn only_the_exit_code_of_the_script_counts() {
    for (phase, code) in [("Running", 0), ("Failed", 0), ("Running", 1)] {
        let (_, run) = repair(phase, &json!({"terminated": {"exitCode": code}}));
        let run = run.assert_exit(code);

        let mut logs = run.calls.iter().filter(|call| call.has("logs"));
        assert!(logs.all(|call| call.has("--container")), "{run}");
    }
}

#[test]
fn a_slow_repair_times_out_but_is_neither_killed_nor_ruled_out() {
    let (world, run) = repair("Running", &json!({"running": {}}));
    let run = run.assert_exit(75);

    assert!(run.stderr.contains(&format!("{HELPER} running")), "{run}");
    assert!(run.stderr.contains("did not complete within 1s"), "{run}");
    assert!(world.path(&format!("cluster/pod.{HELPER}")).exists());
    assert_eq!(world.journal()["timedOutStrategy"], Value::Null);
}

#[test]
fn a_short_timeout_does_not_skip_a_volume() {
    let world = first_broker_waiting();
    set_helper(&world, "Running", &json!({"running": {}}));
    world.respond("*logs*mqctl/reader=*", 0, "", "");

    let run = world.run(&[&COLLECT_EVIDENCE[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert!(run.stderr.contains("the helper pods did not complete within 1s"), "{run}");
}
