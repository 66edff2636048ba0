//! Runs every command over an unreliable link and with missing permissions, and compares it with an
//! undisturbed run.

use std::collections::BTreeSet;

use regex::Regex;
use serde_json::Value;

use crate::commands::{self, Access, CONFIRM, Row};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// The commands that are swept unless `MQCTL_FULL_SWEEPS` is set.
const CORE: [&str; 8] =
    ["status", "doctor", "install", "upgrade", "expose", "delete", "restart", "force-boot"];

/// Changes that leave no trace of whether they ran.
const UNREPEATABLE: [&str; 3] =
    ["mqctl_messages:purge", "mqctl_move:move", "mqctl_connections:close"];

fn rows() -> Vec<Row> {
    let is_full = std::env::var_os("MQCTL_FULL_SWEEPS").is_some();
    let mut rows = commands::all();
    rows.push(Row::new(Access::Deploys, "install prodmq").given(World::new));

    // `ctl` hands the terminal to kubectl, so a failure is the user's to see and repeat.
    rows.retain(|row| row.args[0] != "ctl" && (is_full || CORE.contains(&row.args[0].as_str())));
    rows
}

#[test]
fn every_call_may_fail_once() {
    sweep_flaky_link("request");
}

#[test]
fn every_call_may_lose_its_reply() {
    sweep_flaky_link("reply");
}

fn sweep_flaky_link(lost_part: &str) {
    let mut violations = Vec::new();
    for row in rows() {
        let calm = row.world();
        let expected = row.run(&calm, &CONFIRM);

        let world = row.world();
        world.write("flaky", lost_part);
        let run = row.run(&world, &CONFIRM);

        let functions = run.calls.iter().filter_map(|call| call.function());
        let unrepeatable = functions.filter(|function| UNREPEATABLE.contains(function)).count();
        if lost_part == "reply" && unrepeatable > 0 {
            if unrepeatable > 1 || !run.stderr.contains("may or may not have taken effect") {
                violations.push(format!("it must stop, and say that the result is unknown\n{run}"));
            }
            continue;
        }

        let (expected, actual) = (EndState::of(&calm, &expected), EndState::of(&world, &run));
        if actual != expected {
            violations
                .push(format!("expected {expected:?}\nbut got  {actual:?}\n{}", run.output()));
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

/// Differs if anything was done twice, skipped, or left stopped or locked.
#[derive(Debug, PartialEq)]
struct EndState {
    code: Option<i32>,
    objects: Vec<String>,
    deleted_brokers: Vec<String>,
    helm_revision: Value,
    operation: String,
    outcomes: Vec<Value>,
    data_check: String,
}

impl EndState {
    fn of(world: &World, run: &Transcript) -> Self {
        let read = |file| std::fs::read_to_string(world.path(file)).unwrap_or_default();
        let release: Value = serde_json::from_str(&read("cluster/release")).unwrap_or_default();
        let journal = world.journal();
        let history = journal["history"].as_array().into_iter().flatten();

        Self {
            code: run.code,
            objects: world.files_below("cluster").into_keys().collect(),
            deleted_brokers: read("deleted")
                .lines()
                .filter(|it| is_broker(it))
                .map(str::to_owned)
                .collect(),
            helm_revision: release["revision"].clone(),
            // A restore records the path of its repository, which differs between worlds.
            operation: journal["operation"]
                .to_string()
                .replace(&*world.path("work").to_string_lossy(), ""),
            outcomes: history.map(|entry| entry["outcome"].clone()).collect(),
            data_check: run.comparison.clone(),
        }
    }
}

fn is_broker(file: &str) -> bool {
    file.contains("pod.") && !file.contains("-mqctl-")
}

#[test]
fn no_forbidden_read_passes_for_a_missing_object() {
    let claim =
        Regex::new("(is|are) missing|(n't|not) exist|not installed|no release|not found|has no ")
            .unwrap();
    let brokers =
        |world: &World| world.files_below("cluster").keys().filter(|it| is_broker(it)).count();

    let mut violations = Vec::new();
    for row in rows() {
        let start = row.world();
        let calm = start.copy();
        let expected = row.run(&calm, &CONFIRM);

        for (pattern, permission) in reads_of(&expected) {
            let world = start.copy();
            let refusal = format!(
                "Error from server (Forbidden): it is forbidden: User \"ci\" cannot {permission}"
            );
            world.respond(&pattern, 1, "", &refusal);
            let run = row.run(&world, &CONFIRM);
            let output = run.output();
            if run.plan_changes().is_empty() {
                violations.extend(world.dead_ends(&run));
            }

            let problem =
                if claim.find_iter(&output).count() > claim.find_iter(&expected.output()).count() {
                    "it claims something that it couldn't see"
                } else if run.plan_changes().len() > expected.plan_changes().len() {
                    "it makes additional changes"
                } else if brokers(&world) < brokers(&start).min(brokers(&calm)) {
                    "it leaves brokers stopped"
                } else if run.code == Some(4) && expected.code == Some(0) {
                    "it raises a false alarm"
                } else {
                    continue;
                };
            violations.push(format!("{pattern}: {problem}\n{output}"));
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

/// One call pattern for each permission that a run used for reading, as RBAC would deny it.
fn reads_of(run: &Transcript) -> BTreeSet<(String, String)> {
    let reads = run.calls.iter().chain(&run.journal_calls).filter_map(|call| {
        let (pattern, verb, kind) = match call.words()[..] {
            ["get", "--ignore-not-found", .., object] => {
                let (kind, _) = object.split_once('/')?;
                (format!("kubectl * json {kind}/*"), "get", kind)
            }
            ["get", kind, ..] if call.is_request => {
                (format!("kubectl * get {kind} *"), "list", kind)
            }
            ["logs", ..] => ("kubectl * logs *".to_owned(), "get", "pods/log"),
            ["list", ..] => ("helm list *".to_owned(), "list", "secrets"),
            _ => return None,
        };
        Some((pattern, format!("{verb} resource {kind:?}")))
    });
    reads.collect()
}
