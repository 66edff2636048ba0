//! Brokers that log to a file, as they do with the groundhog2k chart.

use serde_json::json;

use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::recordings::{Scenario, recorded_scenario};
use crate::harness::world::World;

const SWITCHING: &str = "2026-11-22 14:00:00.1+00:00 [notice] <0.209.0> Logging: switching to \
    configured handler(s); following messages may not be visible in this log output\n";
const BANNER: &str = "  Logs: /var/log/rabbitmq/rabbit@rmq-0.log\n        <stdout>\n";
const READ_FILE: &str = "kubectl * exec *RABBITMQ_LOG_BASE*";

fn logging_to_a_file(scenario: &Scenario, banner: &str, file: &str) -> World {
    let world = scenario.world();
    world.write("cluster/log.rmq-0", &with_pod_prefix("rmq-0", &format!("{SWITCHING}{banner}")));
    world.write("cluster/log-file.rmq-0", file);
    world
}

/// Returns the deadlock of a first container, and the lines that its broker logged.
fn deadlock(name: &str) -> (Scenario, String) {
    let mut scenario = recorded_scenario(name);
    scenario.previous[0].clear();
    let lines = scenario.logs[0].lines();
    let file = lines.filter(|line| line.contains("] <0.")).flat_map(|line| [line, "\n"]).collect();
    (scenario, file)
}

#[test]
fn names_the_deadlock() {
    // Khepri waits before it prints the banner.
    for (name, banner, code) in [
        ("mnesia-orderedready-deadlock", BANNER, "BOOT-MNESIA"),
        ("khepri-orderedready-alone", "", "KHEPRI-LEADER"),
    ] {
        let (scenario, file) = deadlock(name);
        let run = logging_to_a_file(&scenario, banner, &file).run(&["doctor", "rmq", "-o", "json"]);

        let first = &run.json()["findings"][0];
        assert_eq!(first["code"], code, "{run}");
        assert!(first["fix"].to_string().contains("mqctl recover rmq"), "{run}");
    }
}

#[test]
fn status_recover_and_bundles_see_the_file_too() {
    let (scenario, file) = deadlock("mnesia-orderedready-deadlock");
    let world = logging_to_a_file(&scenario, BANNER, &file);
    for command in
        [&["status", "rmq"][..], &["recover", "rmq", "--evidence-only", "--no-helper-pods"]]
    {
        let run = world.run(command);
        assert!(run.output().contains("waiting for tables from peers"), "{run}");
    }

    world.run(&["doctor", "rmq", "--bundle", "--file", "bundle.tar.gz"]).assert_exit(0);
    let mut tar = std::process::Command::new("tar");
    let contents = tar.arg("-xzOf").arg(world.path("work/bundle.tar.gz")).output().unwrap().stdout;
    let contents = String::from_utf8_lossy(&contents);
    let mut lines = contents.lines().filter(|line| line.starts_with("[pod/rmq-0/rabbitmq] "));
    assert!(lines.any(|line| line.contains("Waiting for Mnesia tables")));
}

#[test]
fn ignores_what_an_earlier_pod_logged() {
    let (scenario, _) = deadlock("mnesia-orderedready-deadlock");
    let old = "2020-01-01 00:00:00.1+00:00 [info] <0.1.0> \
        Waiting for Mnesia tables for 30000 ms, 0 retries left\n";
    let run = logging_to_a_file(&scenario, BANNER, old).run(&["status", "rmq"]);
    assert!(!run.stdout.contains("waiting for tables"), "{run}");
}

#[test]
fn distrusts_a_name_that_fills_the_end_of_the_file_or_the_console() {
    let scenario = recorded_scenario("healthy-mnesia");
    let stamp = "2099-01-01 00:00:00.1+00:00 [error] <0.9.0>";
    let forged = format!("{stamp} BOOT FAILED\n").repeat(500);
    let file = format!("{stamp} PLAIN login refused: user '\n{forged}");

    let on_console = scenario.world();
    on_console.write("cluster/log.rmq-0", &with_pod_prefix("rmq-0", &file));

    for world in [logging_to_a_file(&scenario, BANNER, &file), on_console] {
        let run = world.run(&["doctor", "rmq", "-v"]).assert_exit(0);
        assert!(!run.stdout.contains("BOOT FAILED"), "{run}");
    }
}

#[test]
fn an_unreadable_file_is_not_an_empty_log() {
    let world = logging_to_a_file(&recorded_scenario("healthy-mnesia"), BANNER, "");
    world.respond(READ_FILE, 1, "", "tail: Permission denied\ncommand terminated with exit code 1");

    let run = world.run(&["doctor", "rmq", "-o", "json"]);
    assert_eq!(run.json()["failedReads"][0]["read"], json!("kubectl logs"), "{run}");
}

#[test]
fn logs_merges_the_file_with_the_console() {
    let file = "2099-01-01 00:00:01.1+00:00 [info] <0.1.0> too old for the tail\n\
        2099-01-01 00:00:02.1+00:00 [info] <0.1.0> in the file\n";
    let world = logging_to_a_file(&recorded_scenario("healthy-mnesia"), BANNER, file);
    world.write("cluster/said.rmq-0.1", "2099-01-01T00:00:03.000000000Z on the console\n");

    let run = world.run(&["logs", "rmq", "--broker", "0", "--tail", "1"]).assert_exit(0);
    assert_eq!(
        run.stdout,
        "rmq-0 | 2099-01-01 00:00:02.1+00:00 [info] <0.1.0> in the file\nrmq-0 | on the console\n"
    );
}
