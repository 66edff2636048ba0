//! The fixes for memory and disk alarms, which depend on the limits that the broker reports.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::recordings::{Scenario, recorded_scenario};

/// Returns the steps of each fix, one per line.
fn steps(scenario: &Scenario) -> String {
    let findings = mqctl::diagnosis::doctor::rules::findings(&scenario.picture());
    let errors = findings.iter().filter(|(_, finding)| finding.title.contains(" alarm on "));
    let steps = errors.flat_map(|(_, finding)| json!(finding)["steps"].as_array().unwrap().clone());
    steps.map(|step| step.to_string()).collect::<Vec<_>>().join("\n")
}

fn with_limits(watermark: u64, disk_limit: u64) -> Scenario {
    let mut scenario = recorded_scenario("memory-and-disk-alarms");
    let limits = format!(r#""watermark":{watermark},"diskLimit":{disk_limit},"diskFree":"#);
    scenario.answers(r#""diskFree":"#, &limits);
    scenario
}

#[test]
fn adds_memory_and_disk_space_if_the_limits_are_usual() {
    assert_snapshot!(steps(&with_limits(245 << 20, 128 << 20)), @r#"
    {"profile":{"storage":{"size":"2048Mi"}}}
    {"command":"mqctl upgrade rmq"}
    {"profile":{"values":{"resources":{"limits":{"memory":"1024Mi"}}}}}
    {"command":"mqctl upgrade rmq"}
    "#);
}

#[test]
fn relaxes_limits_that_leave_most_of_the_resource_unused() {
    assert_snapshot!(steps(&with_limits(40 << 20, 2 << 30)), @r#"
    {"command":"kubectl --namespace rabbitmq exec rmq-1 --container rabbitmq -- rabbitmqctl set_disk_free_limit 134217728"}
    {"profile":{"values":{"configuration":"disk_free_limit.absolute = 134217728"}}}
    {"command":"mqctl upgrade rmq"}
    {"command":"kubectl --namespace rabbitmq exec rmq-0 --container rabbitmq -- rabbitmqctl set_vm_memory_high_watermark 0.6"}
    {"profile":{"values":{"configuration":"vm_memory_high_watermark.relative = 0.6"}}}
    {"command":"mqctl upgrade rmq"}
    "#);
}

#[test]
fn rolls_over_a_write_ahead_log_that_fills_the_memory() {
    let with_log = |bytes: u64| {
        let mut scenario = with_limits(245 << 20, 128 << 20);
        let log = json!({"bytes": bytes, "limit": 512 << 20});
        scenario.answers(r#""diskFree":"#, &format!(r#""wal":{log},"diskFree":"#));
        steps(&scenario)
    };

    assert_snapshot!(with_log(200 << 20), @r#"
    {"profile":{"storage":{"size":"2048Mi"}}}
    {"command":"mqctl upgrade rmq"}
    {"command":"kubectl --namespace rabbitmq exec rmq-0 --container rabbitmq -- rabbitmqctl eval 'rabbit_quorum_queue:wal_force_roll_over(node()).'"}
    {"profile":{"values":{"configuration":"raft.wal_max_size_bytes = 31457280"}}}
    {"command":"mqctl upgrade rmq"}
    "#);
    assert_eq!(with_log(1 << 20), steps(&with_limits(245 << 20, 128 << 20)));
}

#[test]
fn keeps_ordered_pods_even_if_the_alarm_makes_one_unready() {
    let mut scenario = with_limits(245 << 20, 128 << 20);
    scenario.object("StatefulSet", "rmq")["spec"]["podManagementPolicy"] = json!("OrderedReady");
    scenario.pod(0)["status"]["containerStatuses"][0]["ready"] = json!(false);
    assert_snapshot!(steps(&scenario), @r#"
    {"profile":{"storage":{"size":"2048Mi"}}}
    {"command":"mqctl upgrade rmq"}
    {"profile":{"values":{"resources":{"limits":{"memory":"1024Mi"}}}}}
    {"command":"mqctl upgrade rmq"}
    "#);
}
