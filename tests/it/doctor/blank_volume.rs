//! A member with a blank volume is held back by the built-in chart, but fails on other charts.

use std::path::Path;

use mqctl::diagnosis::doctor::rules;
use mqctl::error::code::ErrorCode;
use serde_json::json;

use crate::fixtures::recordings::{Scenario, recorded_scenario};

const REPLACE: &str = "mqctl recover rmq --strategy replace --broker rmq-2";

fn assert_replaces_the_last_broker(scenario: &Scenario) {
    let page = scenario.page();
    assert!(page.contains("BLANK-VOLUME") && page.contains(REPLACE), "{page}");

    let run = scenario.world().run(&["recover", "rmq", "--evidence-only", "-o", "json"]);
    let evidence: serde_json::Value = serde_json::from_str(&run.stdout).unwrap();
    let strategies = evidence["strategies"].as_array().unwrap().iter();
    let allowed = strategies.filter(|option| option["allowed"] == true);
    let allowed: Vec<_> = allowed.map(|option| &option["strategy"]).collect();
    assert_eq!(allowed, ["replace", "give-up"], "{run}");
}

#[test]
fn replaces_a_member_that_the_chart_holds_back() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.silent(2);
    scenario.pod(2)["status"] = json!({
        "phase": "Pending",
        "initContainerStatuses": [{
            "name": "peer-check",
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 75}},
        }],
    });
    assert_replaces_the_last_broker(&scenario);
}

#[test]
fn replaces_a_member_that_times_out_only_if_it_has_never_booted() {
    let mut scenario = recorded_scenario("healthy-khepri");
    let status = &mut scenario.pod(2)["status"]["containerStatuses"][0];
    status["ready"] = json!(false);
    status["restartCount"] = json!(1);
    scenario.probes[2] = scenario.probes[2].replace(r#""running":true"#, r#""running":false"#);
    scenario.logs[2].clear();
    scenario.previous[2] = "2026-11-22 14:00:00.153678+00:00 [error] <0.216.0> \
                            Error during startup: {error,{incompatible_feature_flags,timeout}}"
        .to_owned();
    assert!(!scenario.page().contains(REPLACE), "{}", scenario.page());

    scenario.probes[2] = scenario.probes[2].replace("rabbit_serial", "other");
    assert_replaces_the_last_broker(&scenario);
}

/// RabbitMQ 3 copies the member list from its peer before it fails.
#[test]
fn a_member_that_died_while_it_joined_is_blank_unless_it_has_messages() {
    let mut scenario = recorded_scenario("healthy-mnesia");
    let status = &mut scenario.pod(2)["status"]["containerStatuses"][0];
    status["ready"] = json!(false);
    status["restartCount"] = json!(1);
    scenario.probes[2] = scenario.probes[2]
        .replace(r#""running":true"#, r#""running":false"#)
        .replace("@@ times\n", "@@ times\n1795359000 schema_upgrade_lock\n");
    scenario.logs[2].clear();
    scenario.previous[2] = "2026-11-22 14:00:00.153678+00:00 [error] <0.216.0> \
                            Error during startup: {error,previous_upgrade_failed}"
        .to_owned();
    assert_eq!(scenario.codes(), [ErrorCode::UpgradeLock], "{}", scenario.page());

    scenario.probes[2] = scenario.probes[2].replace("msg_stores", "other");
    assert_eq!(scenario.codes(), [ErrorCode::BlankVolume], "{}", scenario.page());
}

#[test]
fn warns_about_an_affected_version_on_another_chart() {
    let is_warned = |version: &str| {
        let mut scenario = recorded_scenario("healthy-khepri");
        scenario.answers(r#""version":"4.0.5""#, &format!(r#""version":"{version}""#));

        let mut snapshot = scenario.picture();
        let profile = "format: 1\nnamespace: rabbitmq\nreplicas: 3\n\
                       chart: {ref: bitnami/rabbitmq, version: 14.7.0}\n\
                       image: {repository: bitnami/rabbitmq, tag: 4.0.5}\n";
        snapshot.profile = mqctl::profile::read(profile, Path::new("profiles/rmq.yaml")).unwrap();
        rules::findings(&snapshot).iter().any(|(_, finding)| finding.code == ErrorCode::BlankVolume)
    };

    assert!(is_warned("4.0.5") && is_warned("4.2.5"));
    assert!(!is_warned("4.2.7") && !is_warned("4.3.8"));
}

#[test]
fn reports_a_virtual_host_whose_messages_a_broker_has_deleted() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.logs[0] += "\n2026-11-22 14:00:00.153678+00:00 [warning] <0.916.0> \
                         Virtual host '/' is gone. Stopping its top level supervisor.";
    assert_eq!(scenario.codes(), [ErrorCode::DataLost]);
    assert!(scenario.page().contains("treated a virtual host as deleted"));
}
