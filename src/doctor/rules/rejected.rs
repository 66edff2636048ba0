//! Rules for brokers that refuse to start because of an earlier start or an upgrade.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::doctor::failure;
use crate::doctor::finding::{Finding, plural};
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::tools::pattern::{LogPattern, log_pattern};
use crate::tools::rabbitmq::versions::Series;

static LOCK: LazyLock<LogPattern> = LazyLock::new(|| log_pattern("schema_upgrade_lock|previous_upgrade_failed"));
static UNSUPPORTED: LazyLock<LogPattern> =
    LazyLock::new(|| log_pattern(r"Feature flags: `(?<flag>[\w.]+)`: unsupported; aborting"));
static REQUIRED: LazyLock<LogPattern> =
    LazyLock::new(|| log_pattern(r"`(?<flag>[\w.]+)`: required feature flag not enabled"));

/// Returns why the last start of a stopped broker failed, if one of the reasons matches `cause`. Those that match come
/// first.
pub(super) fn reasons(broker: &BrokerSnapshot, cause: &LogPattern) -> Option<Vec<String>> {
    if broker.runs() {
        return None;
    }
    let mut reasons = failure::last_reasons(broker);
    reasons.sort_by_key(|reason| !cause.is_match(reason));
    cause.is_match(reasons.first()?).then_some(reasons)
}

/// Returns the names that the groups of a pattern match in these lines.
pub(super) fn matches<'a>(pattern: &LogPattern, lines: &'a [String]) -> BTreeSet<&'a str> {
    let found = lines.iter().flat_map(|line| pattern.captures_iter(line));
    let names = found.filter_map(|found| found.iter().skip(1).flatten().next().map(|name| name.as_str()));
    names.flat_map(|list| list.split(',')).map(str::trim).collect()
}

pub(super) fn quoted(names: &BTreeSet<&str>) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

pub(super) fn failed_start(code: ErrorCode, title: String, reasons: &[String]) -> Finding {
    Finding::error(code, title).evidence_lines(reasons.iter().map(|reason| format!("log: {reason}")))
}

/// Symptom: each start ends with `previous_upgrade_failed`.
/// Cause: a broker of RabbitMQ 3 was killed during its first start or during a schema upgrade, and its lock file is
/// still on the volume.
/// Source: RabbitMQ 3.x, `rabbit_upgrade.erl`, `ensure_backup_taken`.
pub(super) fn upgrade_lock(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons(broker, &LOCK)?;
    let title = format!("{} was killed during a schema upgrade, and its lock file blocks each start", broker.name());
    Some(
        failed_start(ErrorCode::UpgradeLock, title, &reasons)
            .fix(format!("mqctl recover {}", snapshot.profile.name))
            .risk("none for a first start; after an upgrade, keep the folder NODE-upgrade-backup until you see all queues"),
    )
}

/// Symptom: each start ends with `required feature flag not enabled`, or with `unsupported; aborting`.
/// Cause: RabbitMQ was upgraded before the feature flag was enabled, or the upgrade skipped a version that is required
/// in between.
/// Source: RabbitMQ documentation, Feature Flags, "Required feature flags"; Upgrading RabbitMQ; seen with 4.0.5 and
/// 4.3.6.
pub(super) fn feature_flag(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let finding = missing_flag(snapshot, broker).or_else(|| unsupported_flag(snapshot, broker))?;
    Some(finding.risk("none for a broker that never booted with the new version; keep the volumes"))
}

fn missing_flag(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons(broker, &REQUIRED)?;
    let flags = matches(&REQUIRED, &reasons);
    let (pod, what, names) = (broker.name(), plural(flags.len(), "flag", "flags"), quoted(&flags));
    let title = format!("{pod} does not start: its version needs the feature {what} {names}");
    let previous = match snapshot.running().find_map(|broker| broker.pod.tag()) {
        Some(tag) => snapshot.profile.line_for_tag(tag),
        None => "set the previous `image.tag`".to_owned(),
    };
    let enable = format!("mqctl upgrade {} --enable-feature-flags", snapshot.profile.name);
    let fix = format!("{}; {enable}", snapshot.upgrade_with(&previous));
    Some(failed_start(ErrorCode::VersionStep, title, &reasons).fix(fix))
}

/// If the cluster also lost its metadata, there is no finding here, because METADATA-LOST names the fix.
fn unsupported_flag(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons(broker, &UNSUPPORTED)?;
    let previous = snapshot.running().find_map(|broker| broker.pod.tag())?;
    if snapshot.evidence.damaged().next().is_some() {
        return None;
    }
    let flags = quoted(&matches(&UNSUPPORTED, &reasons));
    let title = format!("{} does not start: the other brokers do not support its feature flag {flags}", broker.name());
    let mut fix = snapshot.upgrade_with(&snapshot.profile.line_for_tag(previous));
    if let Some(series) =
        broker.pod.tag().and_then(Series::parse).filter(|series| Series::parse(previous) != Some(*series))
    {
        fix += &format!("; mqctl upgrade {} --to {series} --dry-run     prints the steps", snapshot.profile.name);
    }
    Some(failed_start(ErrorCode::VersionStep, title, &reasons).fix(fix))
}
