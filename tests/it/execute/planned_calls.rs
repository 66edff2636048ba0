//! A plan shows every call that changes something, and its hints target the same cluster.

use crate::fixtures::migrations::ready_to_migrate;
use crate::fixtures::outages::{majority_lost, one_volume_lost};
use crate::fixtures::queues::with_queues;
use crate::harness::world::World;

/// Returns the plan's calls as one string, without quotes.
fn planned_calls(world: &World, args: &[&str]) -> String {
    let plan = world.run(&[args, &["--dry-run", "-o", "json"]].concat()).assert_exit(0).json();
    let calls =
        plan["steps"].as_array().unwrap().iter().flat_map(|step| step["calls"].as_array().unwrap());
    calls.map(|call| call.as_str().unwrap().replace('\'', "")).collect::<Vec<_>>().join("\n")
}

#[test]
fn json_contains_every_call_that_the_run_makes() {
    let installed = || with_queues(World::installed());
    let cases: [(World, &[&str]); 8] = [
        (World::new(), &["install", "prodmq"]),
        (installed(), &["delete", "prodmq", "--purge"]),
        (installed(), &["restart", "prodmq"]),
        (installed(), &["credentials", "rotate", "prodmq"]),
        (installed(), &["credentials", "rotate", "prodmq", "--cookie"]),
        (ready_to_migrate(), &["migrate", "prodmq", "--chart", "builtin", "--as", "prodmq-next"]),
        (one_volume_lost(), &["recover", "prodmq", "--strategy", "forget"]),
        (majority_lost(), &["recover", "prodmq", "--strategy", "khepri-standalone"]),
    ];
    for (world, args) in cases {
        let consent: &[&str] =
            if args[0] == "migrate" { &["--yes"] } else { &["--confirm", "prodmq"] };
        if args[0] == "recover" {
            // A dry run starts no helper pods, so it plans from the saved evidence.
            world.run(&["recover", "prodmq", "--evidence-only", "--yes"]);
        }
        let planned = planned_calls(&world, args);

        let run = world.run(&[args, consent].concat()).assert_exit(0);
        let is_reading_volumes =
            |text: &str| text.contains("-mqctl-reader-") || text.contains("evidence.json");
        for call in run.plan_changes() {
            let line = format!("{} {}", call.program, call.args.join(" "));
            let is_planned = planned.contains(&line)
                || is_reading_volumes(&line)
                || is_reading_volumes(&call.stdin);
            assert!(is_planned, "{args:?} ran\n{line}\nbut planned\n{planned}");
        }
    }
}

#[test]
fn json_shows_the_code_that_runs_in_a_broker_without_its_secrets() {
    let calls = planned_calls(&World::installed(), &["credentials", "rotate", "prodmq"]);
    assert!(calls.contains("change_password"), "{calls}");
    assert!(
        !calls.contains(&crate::harness::objects::base64(crate::harness::objects::PASSWORD)),
        "{calls}"
    );
}

#[test]
fn hints_in_a_plan_name_the_context_once() {
    for output in ["text", "json"] {
        let stop = ["stop", "prodmq", "--yes", "--context", "test", "-o", output];
        let run = World::installed().run(&stop).assert_exit(0);
        assert!(run.stdout.contains("mqctl --context test start prodmq"), "{run}");
    }
}
