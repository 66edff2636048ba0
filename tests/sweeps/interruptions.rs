//! Kills each command at each of its changes, and then finishes it, abandons it, or runs another one.

use std::collections::BTreeSet;

use crate::fixtures::interruptions::{RECREATE, ROTATE, ROTATE_COOKIE, with_own_password};
use crate::fixtures::interruptions::{arguments, assert_whole, run, status};
use crate::fixtures::outages::all_brokers_waiting;
use crate::fixtures::queues::with_queues;
use crate::fixtures::releases::{wanting_larger_volumes, wanting_more_memory};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// A command, and the world in which it changes something.
type Case = (&'static str, fn() -> World);

const CASES: [Case; 11] = [
    ("install prodmq", World::with_secrets),
    ("upgrade prodmq", wanting_more_memory),
    (RECREATE, wanting_larger_volumes),
    ("restart prodmq", || with_queues(World::installed())),
    ("stop prodmq", World::installed),
    ("start prodmq", stopped),
    ("delete prodmq", World::installed),
    ("delete prodmq --purge", World::installed),
    (ROTATE, with_own_password),
    (ROTATE_COOKIE, World::installed),
    ("rebuild prodmq", World::installed),
];

fn stopped() -> World {
    let world = World::installed();
    run(&world, "stop prodmq").assert_exit(0);
    world
}

/// Every distinct state that killing the command can leave behind.
fn killed_worlds((line, new): Case) -> Vec<World> {
    let changes = run(&new(), line).assert_exit(0).plan_changes().len();

    let mut seen = BTreeSet::new();
    let mut worlds = Vec::new();
    for change in 0..changes {
        for (moment, done) in [("kill/before", change), ("kill/after", change + 1)] {
            let world = new();
            let killed = world.run_killed(moment, &change.to_string(), &arguments(line));
            if seen.insert((done, killed.wrote)) {
                worlds.push(world);
            }
        }
    }
    worlds
}

/// Runs the one command that `abandon` suggests for repairing the release.
#[track_caller]
fn follow_next_step(world: &World, abandoned: &Transcript) {
    let mut closing = abandoned.stdout.lines().skip_while(|line| !line.starts_with("Abandoned "));
    let next = closing.find_map(|line| line.strip_prefix("Next: "));
    if let Some(line) = next {
        let ran = run(world, line);
        assert_eq!(ran.code, Some(0), "{}\n{}", abandoned.output(), ran.output());
    }
}

#[test]
fn both_ways_out_work_after_each_kill() {
    std::thread::scope(|scope| {
        for case in CASES {
            scope.spawn(move || assert_ways_out(case));
        }
    });
}

fn assert_ways_out(case: Case) {
    let mut has_been_unfinished = false;
    for (number, world) in killed_worlds(case).iter().enumerate() {
        let story = format!("`{}` was killed in state {number}", case.0);
        let report = status(world);
        if report["unfinished"].is_null() {
            assert_whole(world, &story);
            continue;
        }
        assert_ne!(report["verdict"], "healthy", "{story}");
        has_been_unfinished = true;

        for way in ["finish", "abandon"] {
            let line = report["unfinished"][way].as_str().unwrap();
            let world = world.copy();
            let ran = run(&world, line);
            let story = format!("{story}\n{}", ran.output());
            assert_eq!(ran.code, Some(0), "{story}");
            assert!(!ran.stderr.contains("; to finish it: "), "{story}");
            follow_next_step(&world, &ran);
            assert_whole(&world, &story);
        }
    }
    assert!(has_been_unfinished, "{}", case.0);
}

/// Covering every kill point takes several thousand runs, so only `tests/run --all` does it.
#[test]
fn each_other_command_is_refused_or_leaves_a_whole_release() {
    let recovery: Case = ("recover prodmq --strategy auto", all_brokers_waiting);
    let tries_all = std::env::var_os("MQCTL_FULL_SWEEPS").is_some();

    std::thread::scope(|scope| {
        for case in CASES.into_iter().chain([recovery]) {
            scope.spawn(move || {
                let worlds = killed_worlds(case);
                for (number, killed) in worlds.iter().enumerate() {
                    if tries_all || number == worlds.len() / 2 {
                        assert_other_commands(killed, case.0, number);
                    }
                }
            });
        }
    });
}

fn assert_other_commands(killed: &World, line: &str, number: usize) {
    let before = status(killed)["unfinished"].take();
    // A recovery that has not begun leaves the outage as it was.
    if before.is_null() && line.starts_with("recover") {
        return;
    }
    let others = CASES.map(|(line, _)| line).into_iter().chain(["abandon prodmq"]);

    for other in others.filter(|other| *other != line) {
        let world = killed.copy();
        let ran = run(&world, other);
        let story = format!("`{line}` was killed in state {number}\n{}", ran.output());

        follow_next_step(&world, &ran);
        if ran.code != Some(0) {
            ran.assert_unchanged();
            assert!(ran.code == Some(78) && ran.stderr.contains("hint: "), "{story}");
        } else if before.is_null() || status(&world)["unfinished"] != before {
            assert_whole(&world, &story);
        }
    }
}
