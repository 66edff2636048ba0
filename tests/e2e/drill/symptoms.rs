//! Checks that `doctor` would show why a broker fails to start even without its catalog. The
//! `symptoms` in its report don't depend on the catalog or on any rule.

use std::time::Duration;

use regex::Regex;
use serde_json::Value;

use crate::harness::findings::DOCTOR;
use crate::harness::running::polled;
use crate::harness::world::World;

/// For each finding about a failed start, the line that an operator would look for.
const DECISIVE_LINES: [(&str, &str); 11] = [
    ("BLANK-VOLUME", "is blank|incompatible_feature_flags|previous_upgrade_failed"),
    ("BOOT-MNESIA", "aiting for Mnesia tables"),
    ("COOKIE", "Invalid challenge|aiting for Mnesia tables"),
    (
        "DAMAGED-DATA",
        r"wal_checksum|unknown_wal_file_format|\.dets|\.segment|\.rdq|schema\.DAT|erl_parse|feature_flags_list|corrupt_cluster_status|rabbit_queue_index",
    ),
    // With the wrong cluster domain, the start gate names the data that has the right one.
    ("DNS", r"nxdomain|epmd error|another database in \S+\.svc\."),
    // Khepri waits in silence, so until it gives up, all there is to see is where the log ends.
    ("KHEPRI-LEADER", "coordination|leader|metadata store"),
    ("INCONSISTENT", "disagrees"),
    ("METADATA-LOST", "during startup"),
    ("PROBE-KILL", "Liveness probe"),
    ("UNSCHEDULABLE", "nodes are available"),
    ("UPGRADE-LOCK", "previous_upgrade_failed"),
];

/// Returns the broken promise, if any.
pub(super) fn audit(world: &World, report: &Value) -> Option<String> {
    let finding = &report["findings"][0];
    let (code, line) = DECISIVE_LINES.iter().find(|(code, _)| finding["code"] == *code)?;

    // Damaged messages are the only one of these faults that a broker can start with.
    if finding["message"].as_str().expect("a message").contains(" cannot read messages in ") {
        return None;
    }

    let line = Regex::new(line).expect("a pattern");
    let is_shown = |report: &Value| {
        let brokers = report["nodes"].as_array().expect("brokers").iter();
        brokers.filter(|broker| broker["running"] == false).any(|broker| {
            line.is_match(&broker["symptoms"].to_string())
                || (*code == "DNS" && shows_failed_lookup(report, broker))
        })
    };

    // A rule can find the cause on a volume before the broker has run into it.
    let mut latest = Value::Null;
    let is_kept = is_shown(report)
        || polled(Duration::from_secs(90), Duration::from_secs(5), &mut || {
            latest = world.mqctl(&DOCTOR).json();
            is_shown(&latest)
        });
    (!is_kept).then(|| format!("no broker is down with the symptom `{line}`: {}", latest["nodes"]))
}

/// Khepri doesn't log that it can't resolve its peers, so the decisive line is the result of a
/// lookup in the pod. That doesn't depend on the catalog either.
fn shows_failed_lookup(report: &Value, broker: &Value) -> bool {
    let lookup = format!("{} cannot resolve ", broker["pod"].as_str().expect("a pod"));
    let has_symptoms = !broker["symptoms"].as_array().expect("symptoms").is_empty();
    has_symptoms && report["findings"][0]["evidence"].to_string().contains(&lookup)
}
