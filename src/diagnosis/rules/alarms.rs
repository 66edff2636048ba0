//! The rule for memory and disk alarms, and the change that ends each of them.

use std::collections::BTreeSet;

use super::applications::usage;
use crate::chart::settings::{self, Place, Setting};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::without_profile;
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::rabbitmq::versions::Series;
use crate::rabbitmq::{BrokerStatus, wal};
use crate::text::{Text, mqctl, text, with_remark};
use crate::ui::output::format_bytes;

const MI: u64 = 1 << 20;

/// Symptom: publishers hang in the whole cluster.
/// Cause: one broker has too little memory or free disk space left, or its limit is too strict.
/// Source: RabbitMQ documentation, Memory and Disk Alarms.
pub(super) fn raised(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (code, resource) in [(ErrorCode::DiskAlarm, "disk"), (ErrorCode::Mem, "memory")] {
        let alarms = snapshot.problems.iter().filter(|problem| problem.code == code);
        let pods: BTreeSet<String> = alarms.flat_map(|alarm| alarm.subjects.clone()).collect();
        if !pods.is_empty() {
            findings.push(finding(snapshot, resource, &pods));
        }
    }
    findings
}

fn finding(snapshot: &Snapshot, resource: &str, pods: &BTreeSet<String>) -> Finding {
    let is_disk = resource == "disk";
    let brokers = snapshot.brokers_where(|broker| pods.contains(broker.name()));
    let measurements = brokers.iter().filter_map(|broker| {
        Some(format!("{}: {}", broker.name(), measure(broker.probe.answer.as_ref()?, is_disk)?))
    });

    let cure = if is_disk { cure_disk } else { cure_memory };
    let fix = brokers.first().and_then(|broker| cure(snapshot, broker));
    let fix = fix.unwrap_or_else(|| "let consumers drain queues".into());

    let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
    let title = format!("{resource} alarm on {}: publishers are blocked", pods.join(", "));
    let finding = if is_disk {
        Finding::error(ErrorCode::DiskAlarm, title).risk(
            "none; but with a very low disk limit the disk may fill up, and the next boot fails",
        )
    } else {
        Finding::error(ErrorCode::Mem, title).risk(
            "the brokers restart one by one; the alarm also ends if consumers drain the queues",
        )
    };
    let mut finding = finding.subjects(pods).evidence_lines(measurements).fix(fix);
    if !is_disk {
        finding = blame_write_ahead_log(finding, snapshot, &brokers);
    }
    match brokers.first() {
        Some(broker) => usage::explain(finding, snapshot, broker, resource),
        None => finding,
    }
}

/// Symptom: a memory alarm stays on although the queues keep their messages on disk.
/// Cause: the write-ahead log is in memory until it is full, and blocked publishers never fill it.
/// Source: RabbitMQ documentation, Quorum Queues, "Resource Use"; seen with 4.3.6.
fn blame_write_ahead_log(
    mut finding: Finding,
    snapshot: &Snapshot,
    brokers: &[&BrokerSnapshot],
) -> Finding {
    let mut roll_overs = Vec::new();
    let mut smaller_log = None;
    for broker in brokers {
        let status = broker.probe.answer.as_ref().filter(|status| is_filled_by_log(status));
        let Some(status) = status else { continue };
        let Some((log, watermark)) = status.wal.zip(status.watermark) else { continue };

        finding = finding.evidence(format!(
            "{}: the write-ahead log of the quorum queues keeps {} in memory until it reaches {}",
            broker.name(),
            format_bytes(log.bytes),
            format_bytes(log.limit)
        ));
        let eval = snapshot.target.exec(broker.name(), &["rabbitmqctl", "eval", wal::ROLL_OVER]);
        roll_overs.push(eval);

        let limit = wal::limit_for(watermark);
        let series = status.version.as_deref().and_then(Series::parse);
        if let Some(series) = series.filter(|_| limit < log.limit) {
            smaller_log = Some(format!("{} = {limit}", wal::key(wal::SIZE, series)));
        }
    }
    if roll_overs.is_empty() {
        return finding;
    }

    let mut fix = Text::join(roll_overs, "; ");
    let mut risk =
        "none: the log is written to disk, which ends the alarm without a restart".to_owned();
    if let Some(line) = smaller_log {
        let setting = Setting::new(Place::Configuration, &[], line);
        fix = text![fix, "; then, so that it doesn't return: ", roll_out(snapshot, setting)];
        risk += "; the upgrade restarts the brokers one by one";
    }
    finding.fix(fix).risk(risk)
}

/// Returns whether the log is a large part of the broker's memory, and the broker would be below
/// its watermark without it. In memory, the log takes up to twice its size on disk.
fn is_filled_by_log(status: &BrokerStatus) -> bool {
    let (Some(log), Some(used), Some(watermark)) = (status.wal, status.memory, status.watermark)
    else {
        return false;
    };
    log.bytes >= used / 5 && used.saturating_sub(log.bytes.saturating_mul(2)) < watermark
}

/// `420Mi used, the alarm begins at 245Mi`
fn measure(status: &BrokerStatus, is_disk: bool) -> Option<String> {
    let (bytes, state, limit) = if is_disk {
        (status.disk_free?, "free", status.disk_limit)
    } else {
        (status.memory?, "used", status.watermark)
    };

    let limit = limit.map(|limit| format!(", the alarm begins at {}", format_bytes(limit)));
    Some(format!("{} {state}{}", format_bytes(bytes), limit.unwrap_or_default()))
}

/// Doubles the memory, unless the watermark leaves most of it unused. RabbitMQ's defaults are 0.4
/// and 0.6.
fn cure_memory(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Text> {
    let status = broker.probe.answer.as_ref()?;
    let available = status.memory_limit.into_iter().chain(broker.memory_limit()).min()?;

    if status.watermark.is_none_or(|watermark| watermark >= available / 3) {
        let doubled = format!("{}Mi", 2 * broker.memory_limit().unwrap_or(available) / MI);
        let in_cluster = without_profile::set_memory(snapshot, broker, &doubled);
        let limit = Setting::new(Place::Resources, &["limits", "memory"], doubled);
        return in_cluster.or_else(|| Some(roll_out(snapshot, limit)));
    }

    // A fraction refers to the memory that the broker assumes, which may be that of the whole node.
    let bytes = (available / 10 * 6).to_string();
    let (line, arguments) = if status.memory_limit == Some(available) {
        ("relative = 0.6".to_owned(), vec!["0.6"])
    } else {
        (format!("absolute = {bytes}"), vec!["absolute", &bytes])
    };
    Some(set_limit(snapshot, broker, "vm_memory_high_watermark", &line, &arguments))
}

/// Doubles the volumes, unless the limit keeps most of a volume unused.
fn cure_disk(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Text> {
    let size = broker.claim.as_ref()?.requested_bytes()?;

    if broker.probe.answer.as_ref()?.disk_limit.is_some_and(|limit| limit > size / 2) {
        let bytes = (size / 8).to_string();
        let line = format!("absolute = {bytes}");
        return Some(set_limit(snapshot, broker, "disk_free_limit", &line, &[&bytes]));
    }

    let doubled = Setting::new(Place::VolumeSize, &[], format!("{}Mi", 2 * size / MI));
    let upgrade = mqctl!["upgrade", snapshot.profile.name];
    let fix = text![in_profile(snapshot, &[doubled]), ", then: ", upgrade];
    Some(with_remark(fix, "if the StorageClass allows expansion"))
}

/// Sets a limit in the running broker and in the profile. The profile alone would not help if it
/// has this line already, and a user has changed the limit with `rabbitmqctl`.
fn set_limit(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    key: &str,
    line: &str,
    arguments: &[&str],
) -> Text {
    let at_once = snapshot.target.exec(broker.name(), &["rabbitmqctl", &format!("set_{key}")]);
    let setting = Setting::new(Place::Configuration, &[], format!("{key}.{line}"));
    text![at_once.args(arguments), "; then ", roll_out(snapshot, setting)]
}

/// Returns the fix for a setting that restarts the brokers. An alarm makes the readiness probes of
/// most charts fail, and Kubernetes replaces such pods only with the policy `Parallel`.
fn roll_out(snapshot: &Snapshot, setting: Setting) -> Text {
    let mut changes = in_profile(snapshot, &[setting]);
    let mut upgrade = mqctl!["upgrade", snapshot.profile.name];

    let is_ready = snapshot.brokers.iter().all(|broker| broker.pod.state == PodState::Ready);
    if !is_ready && !snapshot.is_parallel() {
        changes = text![Text::setting(snapshot.profile.parallel_setting()), " and ", changes];
        upgrade = upgrade.args(["--recreate-statefulset"]);
    }
    text![changes, ", then: ", upgrade]
}

fn in_profile(snapshot: &Snapshot, changes: &[Setting]) -> Text {
    with_remark(Text::setting(settings::lines(snapshot.profile.keys(), changes)), "in the profile")
}
