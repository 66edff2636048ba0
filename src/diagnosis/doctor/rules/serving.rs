//! Rules that report the health verdict's own problems, and brokers that have stopped responding.

use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::fixes::definitions;
use crate::diagnosis::doctor::fixes::hostname;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Severity};
use crate::diagnosis::health;
use crate::error::code::ErrorCode;
use crate::rabbitmq::pod_of;
use crate::text::Subcommand;

/// The verdict's problems with these codes.
pub(super) fn problems(snapshot: &Snapshot, codes: &[ErrorCode]) -> Vec<Finding> {
    let mut findings = snapshot.problems.clone();
    findings.retain(|finding| codes.contains(&finding.code));

    // The node name rule has a fix that brings this data back.
    if hostname::needed(snapshot).and(hostname::left_behind(snapshot)).is_some() {
        findings.retain(|finding| finding.code != ErrorCode::OtherData);
    }

    // Without a profile, the Service may well be declared the way it is.
    if snapshot.profile.unmanaged().is_some() {
        let is_patch = |it: &&mut Finding| {
            it.code == ErrorCode::NoEndpoints && !it.fix.runs_any(&[Subcommand::Upgrade])
        };
        for finding in findings.iter_mut().filter(is_patch) {
            finding.fix.notes = vec![fixes::CHANGE_SERVICE_AT_SOURCE.to_owned()];
        }
    }

    // A Raft cluster is briefly short of members whenever a broker restarts.
    for finding in &mut findings {
        let may_end_by_itself =
            matches!(finding.code, ErrorCode::MetadataStore | ErrorCode::StreamCoordinator);
        if may_end_by_itself && snapshot.is_changing() {
            finding.severity = Severity::Info;
        }
    }
    findings
}

/// Also reports closed virtual hosts that the verdict tolerates because others are open.
pub(super) fn closed_vhosts(snapshot: &Snapshot) -> Option<Finding> {
    let finding = snapshot.running().find_map(|broker| {
        let serving = broker.status()?.serving.as_ref()?;
        health::closed_vhosts(&snapshot.target, broker.name(), serving)
    })?;

    Some(match snapshot.boot_definitions.iter().find(|file| file.closes_vhost) {
        Some(file) => {
            let lasting =
                finding.fix.clone().then(definitions::remove_connection_limit(snapshot, file));
            finding.evidence(format!("{file} sets that limit on every boot")).fix(lasting)
        }
        None => finding,
    })
}

/// Symptom: a broker that was serving clients is no longer ready and has stopped logging.
/// Cause: its Erlang VM is suspended or starved. The verdict only detects this while the pod is
/// ready.
/// Source: RabbitMQ documentation, Monitoring, "Health Checks".
pub(super) fn frozen(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let mut reached = snapshot.statuses().flat_map(|peer| peer.reachable.iter().flatten());
    let is_reached = reached.any(|reached| pod_of(reached) == broker.name());
    if !broker.probe.has_timed_out || !broker.pod.is_no_longer_ready() || is_reached {
        return None;
    }

    let finding = health::frozen(&snapshot.target, &[broker.name()]);
    Some(finding.evidence("the pod used to be ready, and its container is still running"))
}
