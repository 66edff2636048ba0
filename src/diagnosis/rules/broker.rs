//! Rules for brokers that lack memory.

use crate::chart::settings::{Place, Setting};
use crate::diagnosis::evidence::probe_script::Process;
use crate::diagnosis::finding::{Finding, pods_do};
use crate::diagnosis::remedy::more_memory;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::system::timestamp::Timestamp;
use crate::ui::output::{format_age, format_bytes};

/// Seconds for which a container that was killed is a finding.
const RECENT: i64 = 3600;
/// Seconds after which a CLI command counts as hanging. No command takes this long, and mqctl ends
/// its own earlier.
const HANG_SECONDS: u64 = 120;

/// Symptom: the container ends with `OOMKilled`.
/// Cause: the memory limit is too small, or hanging commands in the container use its memory
/// (CLI-HUNG), or the broker assumes that it can use all memory of the node.
/// Source: RabbitMQ documentation, Memory Threshold; Kubernetes documentation, Resource Management.
pub(super) fn memory(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut others = Vec::new();
    for broker in &snapshot.brokers {
        match hanging_commands(snapshot, broker).or_else(|| killed(snapshot, broker)) {
            Some(finding) => findings.push(finding),
            None => others.push(broker),
        }
    }

    findings.extend(ignored_limit(snapshot, &others));
    findings
}

fn hanging_commands(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    // The first VM is the broker's own.
    let hanging: Vec<&Process> =
        broker.probe.vms.iter().skip(1).filter(|vm| vm.age > HANG_SECONDS).collect();
    let (commands_hang, use_memory) = match hanging.len() {
        0 => return None,
        1 => ("1 command hangs".to_owned(), "uses its memory"),
        count => (format!("{count} commands hang"), "use its memory"),
    };

    let pod = broker.name();
    let ages: Vec<String> = hanging.iter().map(|vm| format_age(vm.age)).collect();
    let pids = hanging.iter().map(|vm| vm.pid.to_string());
    let was_killed = was_killed(snapshot, broker);

    let title = format!("{commands_hang} in the container of {pod} and {use_memory}");
    let finding = Finding::error(ErrorCode::CliHung, title)
        .warning_if(!was_killed)
        .subjects([pod])
        .evidence(format!("Erlang VMs besides the broker's, by age: {}", ages.join(", ")))
        .evidence_lines(was_killed.then_some("the container was OOMKilled"))
        .fix(snapshot.target.exec(pod, &["kill"]).args(pids))
        .risk("none; about seven such commands use so much memory that the broker is killed");
    Some(finding)
}

fn killed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if !was_killed(snapshot, broker) {
        return None;
    }

    let time = broker.last_end.finished_at.as_deref().unwrap_or("an unknown time");
    let limit = broker.memory_limit().map_or_else(|| "none".to_owned(), format_bytes);

    let title = format!("{} was killed because it used too much memory", broker.name());
    let finding = Finding::error(ErrorCode::Mem, title)
        .warning_if(broker.runs())
        .subjects([broker.name()])
        .evidence(format!("OOMKilled at {time}; limit {limit}"))
        .fix(more_memory(snapshot, broker))
        .risk("each time, messages that were not confirmed are lost");
    Some(finding)
}

fn was_killed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let end = &broker.last_end;
    let finished = end.finished_at.as_deref().and_then(Timestamp::read);
    end.reason == "OOMKilled" && finished.is_none_or(|time| snapshot.now.0 - time.0 < RECENT)
}

/// Returns one finding for all brokers that assume more memory than their limit, because their pods
/// have the same template.
fn ignored_limit(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<Finding> {
    let mut pods = Vec::new();
    let mut amounts = Vec::new();
    for broker in brokers {
        let assumed = broker.probe.answer.as_ref().and_then(|answer| answer.memory_limit);
        // Up to 5 % more than the limit is no finding.
        if let Some((assumed, limit)) = assumed.zip(broker.memory_limit())
            && assumed > limit / 20 * 21
        {
            pods.push(broker.name());
            amounts.push((assumed, limit));
        }
    }
    let (assumed, limit) = *amounts.first()?;

    let title =
        format!("{} more memory than the container's limit", pods_do(&pods, "assumes", "assume"));
    let line = format!("total_memory_available_override_value = {limit}");
    let finding = Finding::warning(ErrorCode::Mem, title)
        .subjects(pods)
        .evidence(format!("assumed: {}; limit: {}", format_bytes(assumed), format_bytes(limit)))
        .fix(snapshot.upgrade_with_setting(Setting::new(Place::Configuration, &[], line)));
    Some(finding)
}
