//! A failing probe and an OOM kill are symptoms. `doctor` reports what's behind them.

use mqctl::error::code::ErrorCode;
use serde_json::{Value, json};

use crate::doctor::findings::{at, boots, killed, waits};
use crate::fixtures::recordings::{Scenario, recorded_scenario};

const FORBIDDEN: &str = "2026-11-22 15:00:20.1+00:00 [error] <0.210.0> \
                         Failed to fetch a list of nodes from Kubernetes API: 403";

/// The third pod's previous container logged these lines, then terminated for this reason.
pub fn ended(reason: &str, log: &str) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    waits(&mut scenario, 2, "CrashLoopBackOff", "back-off 40s restarting failed container");
    log.clone_into(&mut scenario.logs[2]);
    log.clone_into(&mut scenario.previous[2]);

    let end = json!({
        "reason": reason, "exitCode": 137,
        "startedAt": at(&scenario, -200), "finishedAt": at(&scenario, -20),
    });
    let status = &mut scenario.pod(2)["status"]["containerStatuses"][0];
    status["restartCount"] = json!(3);
    status["lastState"] = json!({"terminated": end});
    scenario
}

pub fn killed_by_probe(log: &str, output: &str) -> Scenario {
    let mut scenario = ended("Error", log);
    let kill = killed("rmq-2", &at(&scenario, -50));

    let mut failure = kill.clone();
    failure["reason"] = json!("Unhealthy");
    failure["message"] = json!(format!("Liveness probe failed: {output}"));
    scenario.objects.extend([kill, failure]);
    scenario
}

#[test]
fn searches_the_log_of_a_broker_that_waits() {
    let mut scenario = recorded_scenario("healthy-khepri");
    boots(&mut scenario, 2, 30);
    FORBIDDEN.clone_into(&mut scenario.logs[2]);

    let page = scenario.page();
    assert!(
        page.contains("is not allowed to list endpoints") && page.contains("create role"),
        "{page}"
    );
}

#[test]
fn does_not_blame_a_probe_for_a_cause_in_the_log() {
    let scenario = killed_by_probe(FORBIDDEN, "connection refused");
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::NotReady], "{page}");
    assert!(page.contains("is not allowed to list endpoints"), "{page}");
}

#[test]
fn says_why_a_probe_fails() {
    let refusal = "curl: (22) The requested URL returned error: 401";
    let scenario = killed_by_probe(" Server startup complete; 4 plugins started.", refusal);
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::ProbeKill], "{page}");
    assert!(page.contains("the broker rejects the probe's password"), "{page}");
}

#[test]
fn more_memory_is_only_for_a_broker_that_respects_its_limit() {
    let page = |alarm: u64, total: u64| {
        let log = format!(
            "2026-11-22 15:00:20.1+00:00 [info] <0.210.0> Memory high watermark set to {} MiB \
             ({alarm} bytes) of {} MiB ({total} bytes) total",
            alarm >> 20,
            total >> 20,
        );
        ended("OOMKilled", &log).page()
    };

    let of_node = page(6 << 30, 16 << 30);
    assert!(of_node.contains("killed because it assumes more memory than"), "{of_node}");
    assert!(of_node.contains("total_memory_available_override_value"), "{of_node}");
    assert!(!of_node.contains("1024Mi"), "{of_node}");

    let of_container = page(240 << 20, 400 << 20);
    assert!(of_container.contains("1024Mi"), "{of_container}");
    assert!(!of_container.contains("override"), "{of_container}");
}

fn template(scenario: &mut Scenario) -> &mut Value {
    &mut scenario.object("StatefulSet", "rmq")["spec"]["template"]["spec"]["containers"][0]
}

#[test]
fn an_unexpanded_variable_is_no_problem_of_dns() {
    let mut scenario = ended("Error", "ERROR: epmd error for host $(IP): nxdomain");
    template(&mut scenario)["env"] = json!([
        {"name": "RABBITMQ_NODENAME", "value": "rabbit@$(IP)"},
        {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
    ]);

    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::NotReady], "{page}");
    assert!(page.contains(r#"[{"name":"IP"},{"name":"RABBITMQ_NODENAME"}]"#), "{page}");
}

#[test]
fn a_hook_that_starts_too_early_gets_a_wait_without_being_printed() {
    let mut scenario = ended("Error", "");
    let hook = json!({"exec": {"command": ["rabbitmqctl", "add_user", "app", "Canary"]}});
    template(&mut scenario)["lifecycle"] = json!({"postStart": hook});

    let mut event = killed("rmq-2", &at(&scenario, -50));
    event["reason"] = json!("FailedPostStartHook");
    scenario.objects.push(event);

    let page = scenario.page();
    assert!(page.contains("its postStart hook failed") && page.contains("await_startup"), "{page}");
    assert!(!page.contains("Canary"), "{page}");
}
