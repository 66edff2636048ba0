//! Rules for brokers that run, but block publishers or lack memory.

use std::collections::{BTreeMap, BTreeSet};

use super::disk::larger_volume;
use crate::chart::settings::{Place, Setting, lines};
use crate::doctor::finding::{Finding, plural, pods_do};
use crate::doctor::probe_script::Process;
use crate::doctor::remedy;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::terminal::output::{format_age, format_bytes};
use crate::tools::rabbitmq::alarm;
use crate::tools::timestamp::Timestamp;

/// Seconds for which a container that was killed is a finding.
const RECENT: i64 = 3600;
/// Seconds after which a CLI command counts as hanging. No command takes this long, and mqctl ends its own earlier.
const HANG_SECONDS: u64 = 120;

/// Symptom: publishers hang in the whole cluster.
/// Cause: one broker has too little memory or free disk space left.
/// Source: RabbitMQ documentation, Memory and Disk Alarms.
pub(super) fn alarms(snapshot: &Snapshot) -> Vec<Finding> {
    let mut pods: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    // Each broker reports the alarms of the whole cluster.
    let terms = snapshot.running().filter_map(|broker| broker.probe.answer.as_ref()?.alarms.as_ref()).flatten();
    for (resource, pod) in terms.filter_map(|term| alarm::parse(term)) {
        pods.entry(resource).or_default().insert(pod);
    }
    pods.iter().map(|(what, pods)| alarm_finding(snapshot, what, pods)).collect()
}

fn alarm_finding(snapshot: &Snapshot, what: &str, pods: &BTreeSet<String>) -> Finding {
    let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
    let brokers: Vec<&BrokerSnapshot> =
        snapshot.brokers.iter().filter(|broker| pods.contains(&broker.name())).collect();
    let is_disk = what == "disk";
    let measured = brokers.iter().filter_map(|broker| {
        let answer = broker.probe.answer.as_ref()?;
        let (bytes, state) = if is_disk { (answer.disk_free?, "free") } else { (answer.memory?, "used") };
        Some(format!("{}: {} {state}", broker.name(), format_bytes(bytes)))
    });
    let enlarge = brokers.first().map_or_else(String::new, |broker| {
        format!("; then {}", if is_disk { larger_volume(snapshot, broker) } else { more_memory(snapshot, broker) })
    });
    let (code, risk) = if is_disk {
        (ErrorCode::DiskAlarm, "none; but with a lower disk limit the disk may fill up, and the next boot fails")
    } else {
        (ErrorCode::Mem, "none; but with a watermark above 0.8 of the memory limit, the broker is killed instead")
    };
    Finding::error(code, format!("{what} alarm on {}: publishers are blocked", pods.join(", ")))
        .subjects(pods)
        .evidence_lines(measured)
        .fix(format!("let consumers drain queues{enlarge}"))
        .risk(risk)
}

fn more_memory(snapshot: &Snapshot, broker: &BrokerSnapshot) -> String {
    snapshot.upgrade_with(&remedy::more_memory(snapshot, broker))
}

/// Symptom: the container ends with `OOMKilled`.
/// Cause: the memory limit is too small, or hanging commands in the container use its memory (CLI-HUNG), or the broker
/// assumes that it can use all memory of the node.
/// Source: RabbitMQ documentation, Memory Threshold; Kubernetes documentation, Resource Management.
pub(super) fn memory(snapshot: &Snapshot) -> Vec<Finding> {
    let (mut findings, mut others) = (Vec::new(), Vec::new());
    for broker in &snapshot.brokers {
        match hanging_commands(snapshot, broker).or_else(|| killed(snapshot, broker)) {
            Some(finding) => findings.push(finding),
            None => others.push(broker),
        }
    }
    findings.extend(ignored_limit(snapshot, &others));
    findings
}

fn was_killed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let end = &broker.last_end;
    let finished = end.finished_at.as_deref().and_then(Timestamp::read);
    end.reason == "OOMKilled" && finished.is_none_or(|time| snapshot.now.0 - time.0 < RECENT)
}

fn hanging_commands(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    // The first VM is the broker's own.
    let hanging: Vec<&Process> = broker.probe.vms.iter().skip(1).filter(|vm| vm.age > HANG_SECONDS).collect();
    if hanging.is_empty() {
        return None;
    }
    let (pod, count) = (broker.name(), hanging.len());
    let what = plural(count, "command hangs", "commands hang");
    let ages: Vec<String> = hanging.iter().map(|vm| format_age(vm.age)).collect();
    let pids: Vec<String> = hanging.iter().map(|vm| vm.pid.to_string()).collect();
    let kill: Vec<&str> = std::iter::once("kill").chain(pids.iter().map(String::as_str)).collect();
    let was_killed = was_killed(snapshot, broker);
    Some(
        Finding::error(ErrorCode::CliHung, format!("{count} {what} in the container of {pod} and use its memory"))
            .warning_if(!was_killed)
            .subjects([pod])
            .evidence(format!("Erlang VMs besides the broker's, by age: {}", ages.join(", ")))
            .evidence_lines(was_killed.then_some("the container was OOMKilled"))
            .fix(snapshot.target.exec(pod, &kill))
            .risk("none; about seven such commands use so much memory that the broker is killed"),
    )
}

fn killed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if !was_killed(snapshot, broker) {
        return None;
    }
    let time = broker.last_end.finished_at.as_deref().unwrap_or("an unknown time");
    let limit = broker.memory_limit().map_or_else(|| "none".to_owned(), format_bytes);
    Some(
        Finding::error(ErrorCode::Mem, format!("{} was killed because it used too much memory", broker.name()))
            .warning_if(broker.runs())
            .subjects([broker.name()])
            .evidence(format!("OOMKilled at {time}; limit {limit}"))
            .fix(more_memory(snapshot, broker))
            .risk("each time, messages that were not confirmed are lost"),
    )
}

/// Returns one finding for all brokers that assume more memory than their limit, because their pods have the same
/// template.
fn ignored_limit(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<Finding> {
    let (mut pods, mut amounts) = (Vec::new(), Vec::new());
    for broker in brokers {
        let assumed = broker.probe.answer.as_ref().and_then(|answer| answer.memory_limit);
        if let Some((assumed, limit)) = assumed.zip(broker.memory_limit())
            && assumed > limit / 20 * 21
        {
            pods.push(broker.name());
            amounts.push((assumed, limit));
        }
    }
    let (assumed, limit) = *amounts.first()?;
    let line = format!("total_memory_available_override_value = {limit}");
    let setting = Setting::new(Place::Configuration, &[], line);
    let assume = pods_do(&pods, "assumes", "assume");
    Some(
        Finding::warning(ErrorCode::Mem, format!("{assume} more memory than the container's limit"))
            .subjects(pods)
            .evidence(format!("assumed: {}; limit: {}", format_bytes(assumed), format_bytes(limit)))
            .fix(snapshot.upgrade_with(&lines(snapshot.profile.keys(), &[setting]))),
    )
}
