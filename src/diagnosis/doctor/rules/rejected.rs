//! Rules for brokers that refuse to start because of an earlier start or an upgrade.

use std::collections::BTreeSet;

use regex::Regex;

use super::blank_volume;
use super::downgrade;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, boot_failure};
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::outage::strategy::next_step::last_resort;
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::events;
use crate::rabbitmq::versions::Series;
use crate::text::mqctl;

/// Symptom: every start fails with `previous_upgrade_failed`.
/// Cause: a RabbitMQ 3 broker was killed during its first boot or a schema upgrade, and left its
/// lock file on the volume.
/// Source: RabbitMQ 3.x, `rabbit_upgrade.erl`, `ensure_backup_taken`.
pub(super) fn upgrade_lock(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons_with(broker, Name::UpgradeLock)?;
    if blank_volume::is_blank_member(snapshot, broker) {
        return None;
    }

    let title = format!(
        "{} was killed during a schema upgrade, and the leftover lock file keeps it from starting",
        broker.name()
    );
    let caution = "but after an upgrade, keep the NODE-upgrade-backup directory \
         until all queues are back; if the volume was replaced, `recover` shows what was lost";
    let finding = failed_start(ErrorCode::UpgradeLock, title, &reasons)
        .fix(Fix::operation(mqctl!["recover", snapshot.profile.name]))
        .caution(caution);
    Some(finding)
}

/// Symptom: every start fails with `required feature flag not enabled` or `unsupported; aborting`.
/// Cause: RabbitMQ was upgraded before the feature flag was enabled, or the upgrade skipped a
/// required intermediate version.
/// Source: RabbitMQ documentation, Feature Flags, "Required feature flags"; Upgrading RabbitMQ;
/// seen with 4.0.5 and 4.3.6.
pub(super) fn feature_flag(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if downgrade::affects(snapshot, broker) {
        return None;
    }

    let finding = missing_flag(snapshot, broker).or_else(|| unsupported_flag(snapshot, broker))?;
    Some(finding.caution(
        "only go back if the broker never booted with the new version, and keep the volumes",
    ))
}

/// Symptom: a broker can't rejoin, or the cluster looks healthy but is still on Mnesia.
/// Cause: a broker stopped while RabbitMQ was moving the metadata to Khepri.
/// Source: rabbitmq-server, `rabbit_ff_controller`; seen with 4.2.5.
pub(super) fn interrupted_migration(snapshot: &Snapshot) -> Option<Finding> {
    let name = &snapshot.profile.name;
    let title = "the move from Mnesia to Khepri was interrupted";
    let finding = Finding::error(ErrorCode::KhepriMigration, title)
        .subjects(snapshot.brokers.iter().map(BrokerSnapshot::name))
        .evidence("enabling `khepri_db` by hand now can delete all queues and users");

    // Mnesia only makes a table writable again once all brokers have loaded it.
    let cannot_load = |it| boot_failure::stopped_broker_event(it, Name::ReadOnlyTables).is_some();
    if snapshot.brokers.iter().any(cannot_load) {
        let (command, loss) = last_resort(name, &snapshot.cluster);
        let drain = Fix::manual("let consumers drain the brokers that are still running");
        let finding = finding.evidence("it left tables read-only, and mqctl can't repair that");
        return Some(finding.fix(drain.then(Fix::operation(command))).risk(loss));
    }

    snapshot.statuses().find(|status| status.has_interrupted_migration == Some(true))?;

    let resume = match snapshot.cluster.unfinished(&snapshot.profile) {
        Some(operation) if operation.kind.deploys() => operation.finish,
        _ => mqctl!["upgrade", name, "--enable-feature-flags"],
    };
    Some(finding.fix(Fix::operation(resume).note("repairs it first")))
}

fn missing_flag(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons_with(broker, Name::FlagRequired)?;
    let flags = captured_names(Name::FlagRequired.pattern(), &reasons);
    let noun = if flags.len() == 1 { "flag" } else { "flags" };
    let title = format!(
        "{} cannot start: its version needs the feature {noun} {}",
        broker.name(),
        quoted(&flags)
    );

    let name = &snapshot.profile.name;
    let mut fix = fixes::previous_version(snapshot, broker);
    if snapshot.profile.discovered.is_none() {
        fix = fix.then(Fix::operation(mqctl!["upgrade", name, "--enable-feature-flags"]));
    } else {
        let enable = mqctl!["ctl", name, "--", "enable_feature_flag", "all"];
        fix =
            fix.note(format!("then upgrade one series at a time, running `{enable}` before each"));
    }

    Some(failed_start(ErrorCode::VersionStep, title, &reasons).fix(fix))
}

/// Reports nothing if the cluster also lost its metadata, because METADATA-LOST has the fix.
fn unsupported_flag(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons_with(broker, Name::FlagUnsupported)?;
    let previous = running_tag(snapshot)?;
    if snapshot.evidence.damaged().next().is_some() {
        return None;
    }

    let title = format!(
        "{} cannot start: the other brokers do not support its feature flag {}",
        broker.name(),
        quoted(&captured_names(Name::FlagUnsupported.pattern(), &reasons))
    );

    let mut fix = fixes::previous_version(snapshot, broker);
    if let Some(series) = broker.pod.tag().and_then(Series::parse)
        && Series::parse(previous) != Some(series)
        && snapshot.profile.discovered.is_none()
    {
        let show_path = mqctl!["upgrade", snapshot.profile.name, "--to", series, "--dry-run"];
        fix = fix.then(Fix::inspect(show_path)).note("the dry run prints the upgrade path");
    }

    Some(failed_start(ErrorCode::VersionStep, title, &reasons).fix(fix))
}

/// Returns the reasons why a stopped broker last failed to start, if any of them matches `cause`.
/// Matching reasons come first.
pub(super) fn reasons_with(broker: &BrokerSnapshot, cause: Name) -> Option<Vec<String>> {
    if broker.runs() {
        return None;
    }

    let cause = cause.pattern();
    let mut reasons = events::latest_reasons(&broker.logs);
    reasons.sort_by_key(|reason| !cause.is_match(reason));
    cause.is_match(reasons.first()?).then_some(reasons)
}

/// Returns the names in the first group of each match. A group may be a comma-separated list.
pub(super) fn captured_names<'a>(pattern: &Regex, lines: &'a [String]) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for groups in lines.iter().flat_map(|line| pattern.captures_iter(line)) {
        if let Some(list) = groups.iter().skip(1).flatten().next() {
            names.extend(list.as_str().split(',').map(str::trim));
        }
    }
    names
}

/// The running brokers' image tag. After a failed upgrade, that's the previous one.
fn running_tag(snapshot: &Snapshot) -> Option<&str> {
    snapshot.running().find_map(|broker| broker.pod.tag())
}

pub(super) fn quoted(names: &BTreeSet<&str>) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

pub(super) fn failed_start(code: ErrorCode, title: String, reasons: &[String]) -> Finding {
    Finding::error(code, title)
        .evidence_lines(reasons.iter().map(|reason| format!("log: {reason}")))
}
