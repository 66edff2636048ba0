//! The rule for memory and disk alarms, and the fixes that clear them.

use std::collections::BTreeSet;

use super::applications::usage;
use super::disk;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::ClientEffect;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::versions::Series;
use crate::rabbitmq::{BrokerStatus, wal};
use crate::ui::output::format_bytes;

/// Symptom: publishers hang throughout the cluster.
/// Cause: one broker is low on memory or disk space, or its limit is too strict.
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
        Some(format!("{}: {}", broker.name(), measure(broker.status()?, is_disk)?))
    });

    let remedy = if is_disk { disk_remedy } else { memory_remedy };
    let fix = brokers.first().and_then(|broker| remedy(snapshot, broker));
    let fix = fix.unwrap_or_else(|| Fix::manual("let consumers drain the queues"));

    let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
    let title = format!("{resource} alarm on {}: publishers are blocked", pods.join(", "));
    let finding = if is_disk {
        Finding::error(ErrorCode::DiskAlarm, title)
            .caution("but with a very low disk limit, the disk may fill up and break the next boot")
    } else {
        Finding::error(ErrorCode::Mem, title)
            .caution("the alarm also clears if consumers drain the queues")
    };
    let mut finding = finding.subjects(pods).evidence_lines(measurements).fix(fix);
    finding.mark_failing(ClientEffect::Blocked, []);
    if brokers.iter().any(|broker| broker.readiness_failure.is_some() && !broker.pod.gets_traffic())
    {
        finding =
            finding.evidence("the readiness probe fails too, so not even consumers can connect");
    }
    if !is_disk {
        finding = blame_write_ahead_log(finding, snapshot, &brokers);
    }
    match brokers.first() {
        Some(broker) => usage::explain(finding, snapshot, broker, resource),
        None => finding,
    }
}

/// Symptom: a memory alarm won't clear, even though the queues keep their messages on disk.
/// Cause: the write-ahead log stays in memory until it's full, and blocked publishers never fill
/// it.
/// Source: RabbitMQ documentation, Quorum Queues, "Resource Use"; seen with 4.3.6.
fn blame_write_ahead_log(
    mut finding: Finding,
    snapshot: &Snapshot,
    brokers: &[&BrokerSnapshot],
) -> Finding {
    let mut roll_overs = Vec::new();
    let mut smaller_log = None;
    for broker in brokers {
        let status = broker.status().filter(|status| is_filled_by_log(status));
        let Some(status) = status else { continue };
        let Some((log, watermark)) = status.wal.zip(status.watermark) else { continue };

        finding = finding.evidence(format!(
            "{}: the quorum queue write-ahead log keeps {} in memory until it reaches {}",
            broker.name(),
            format_bytes(log.bytes),
            format_bytes(log.limit)
        ));
        let eval = snapshot.target.exec(broker.name(), &["rabbitmqctl", "eval", wal::ROLL_OVER]);
        roll_overs.push(Fix::in_place(eval));

        let limit = wal::limit_for(watermark);
        let series = status.version.as_deref().and_then(Series::parse);
        if let Some(series) = series
            && limit < log.limit
        {
            smaller_log = Some(Change::configure(&wal::key(wal::SIZE, series), &limit));
        }
    }
    if roll_overs.is_empty() {
        return finding;
    }

    let mut fix = Fix::from_iter(roll_overs);
    if let Some(change) = smaller_log {
        fix = fix
            .then(fixes::apply(snapshot, &[change]))
            .note("the smaller log keeps this from happening again");
    }
    finding.fix(fix).caution("flushing the log to disk clears the alarm without a restart")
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

/// For example, `420Mi used, alarm threshold 245Mi`.
fn measure(status: &BrokerStatus, is_disk: bool) -> Option<String> {
    let (bytes, state, limit) = if is_disk {
        (status.disk_free?, "free", status.disk_limit)
    } else {
        (status.memory?, "used", status.watermark)
    };

    let limit = limit.map(|limit| format!(", alarm threshold {}", format_bytes(limit)));
    Some(format!("{} {state}{}", format_bytes(bytes), limit.unwrap_or_default()))
}

/// Doubles the memory, unless the watermark leaves most of it unused. RabbitMQ's defaults are 0.4
/// and 0.6.
fn memory_remedy(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Fix> {
    let status = broker.status()?;
    let available = status.memory_limit.into_iter().chain(broker.memory_limit()).min()?;

    if status.watermark.is_none_or(|watermark| watermark >= available / 3) {
        // Without a limit, the broker already has all of its node's memory.
        return broker.memory_limit().map(|_| fixes::memory::resize(snapshot));
    }

    // A fraction is relative to the memory that the broker thinks it has, which may be the whole
    // node's.
    let bytes = (available / 10 * 6).to_string();
    let (line, arguments) = if status.memory_limit == Some(available) {
        (("relative", "0.6"), vec!["0.6"])
    } else {
        (("absolute", bytes.as_str()), vec!["absolute", &bytes])
    };
    Some(set_limit(snapshot, broker, "vm_memory_high_watermark", line, &arguments))
}

/// Doubles the volume size, unless the limit leaves most of the volume unused.
fn disk_remedy(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Fix> {
    let size = broker.claim.as_ref()?.requested_bytes()?;

    if broker.status()?.disk_limit.is_some_and(|limit| limit > size / 2) {
        let bytes = (size / 8).to_string();
        return Some(set_limit(
            snapshot,
            broker,
            "disk_free_limit",
            ("absolute", &bytes),
            &[&bytes],
        ));
    }

    Some(disk::larger_volumes(snapshot, size))
}

/// Sets a limit both in the running broker and in its configuration. The configuration alone
/// wouldn't help if it already has this line and someone overrode it with `rabbitmqctl`.
fn set_limit(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    key: &str,
    (form, value): (&str, &str),
    arguments: &[&str],
) -> Fix {
    let immediate = snapshot.target.exec(broker.name(), &["rabbitmqctl", &format!("set_{key}")]);
    let persistent = fixes::apply(snapshot, &[Change::configure(&format!("{key}.{form}"), &value)]);
    Fix::in_place(immediate.args(arguments)).then(persistent)
}
