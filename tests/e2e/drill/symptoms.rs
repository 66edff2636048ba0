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
    // Khepri waits in silence, so until it gives up, all there is to see is where the log ends.
    ("DNS", "nxdomain|epmd error|coordination|leader|metadata store"),
    ("KHEPRI-LEADER", "coordination|leader|metadata store"),
    ("INCONSISTENT", "disagrees"),
    ("METADATA-LOST", "during startup"),
    ("PROBE-KILL", "Liveness probe"),
    ("UNSCHEDULABLE", "nodes are available"),
    ("UPGRADE-LOCK", "previous_upgrade_failed"),
];

/// Returns the broken promise, if any.
pub(super) fn audit(world: &World, report: &Value) -> Option<String> {
    let (_, line) =
        DECISIVE_LINES.iter().find(|(code, _)| report["findings"][0]["code"] == *code)?;
    let line = Regex::new(line).expect("a pattern");
    let is_shown = |report: &Value| {
        let brokers = report["nodes"].as_array().expect("brokers").iter();
        let down: Vec<&Value> = brokers.filter(|broker| broker["running"] == false).collect();
        down.is_empty() || down.iter().any(|broker| line.is_match(&broker["symptoms"].to_string()))
    };

    // A rule can find the cause on a volume before the broker has run into it.
    let is_kept = is_shown(report)
        || polled(Duration::from_secs(90), Duration::from_secs(5), &mut || {
            is_shown(&world.mqctl(&DOCTOR).json())
        });
    (!is_kept).then(|| format!("no symptom matches `{line}`: {}", report["nodes"]))
}
