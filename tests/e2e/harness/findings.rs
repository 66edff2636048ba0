//! The findings of `mqctl doctor`.

use std::time::Duration;

use serde_json::Value;

use super::running::polled;
use super::world::{NAME, World};

pub(crate) const DOCTOR: [&str; 4] = ["doctor", NAME, "-o", "json"];

/// A broker with a new volume looks for its peers for minutes before it starts alone.
const LIMIT: Duration = Duration::from_secs(300);
const PAUSE: Duration = Duration::from_secs(2);

/// Returns a report's errors and warnings, without their consequences. Application findings are
/// omitted because most tests fill queues that have no consumer.
fn serious(report: &Value) -> impl Iterator<Item = &Value> {
    let findings = report["findings"].as_array().expect("findings");
    findings
        .iter()
        .filter(|finding| finding["severity"] != "info" && finding["layer"] != "applications")
}

/// Returns the errors and warnings except for forecasts, which some charts' defaults always
/// trigger.
pub(crate) fn problems(report: &Value) -> Vec<&Value> {
    serious(report).filter(|finding| finding["forecast"] != true).collect()
}

/// Returns the codes of all errors and warnings.
pub(crate) fn codes(report: &Value) -> Vec<String> {
    serious(report).map(|finding| finding["code"].as_str().expect("a code").to_owned()).collect()
}

/// Waits until the first finding has this code, or one of `A|B`, and returns the report.
#[track_caller]
pub(crate) fn until_first(world: &World, code: &str) -> Value {
    let mut report = Value::Null;
    let is_found = polled(LIMIT, PAUSE, &mut || {
        report = world.mqctl(&DOCTOR).json();
        code.split('|').any(|code| report["findings"][0]["code"] == code)
    });

    assert!(is_found, "{code} is not the first finding: {report:#}");
    report
}
