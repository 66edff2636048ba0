//! The rules that report problems of the verdict itself, and brokers that run without being ready.

use crate::diagnosis::finding::{Finding, Severity};
use crate::diagnosis::health;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot, USUAL_START};
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::rabbitmq::pod_of;

/// Returns the problems of the verdict with these codes.
pub(super) fn problems(snapshot: &Snapshot, codes: &[ErrorCode]) -> Vec<Finding> {
    let mut findings = snapshot.problems.clone();
    findings.retain(|finding| codes.contains(&finding.code));

    // A Raft cluster lacks members for a moment whenever a broker restarts.
    for finding in &mut findings {
        let may_end_by_itself =
            matches!(finding.code, ErrorCode::MetadataStore | ErrorCode::StreamCoordinator);
        if may_end_by_itself && snapshot.is_changing() {
            finding.severity = Severity::Information;
        }
    }
    findings
}

/// Also reports the virtual hosts that the verdict accepts, because others are open.
pub(super) fn closed_vhosts(snapshot: &Snapshot) -> Option<Finding> {
    snapshot.running().find_map(|broker| {
        let serving = broker.probe.answer.as_ref()?.serving.as_ref()?;
        health::closed_vhosts(&snapshot.target, broker.name(), serving)
    })
}

/// Symptom: the broker runs, but the Service sends no client to it.
/// Cause: its readiness probe fails, for example because it logs in with another password.
/// Source: Kubernetes documentation, Configure Probes, "Define readiness probes".
pub(super) fn failing_readiness(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let is_unready = broker.runs() && matches!(broker.pod.state, PodState::Booting(_));
    let is_explained = snapshot.problems.iter().any(|problem| {
        matches!(problem.code, ErrorCode::Maintenance | ErrorCode::Listener | ErrorCode::Loopback)
            && problem.is_about(broker.name())
    });
    let uptime = broker.probe.answer.as_ref()?.uptime?;
    if !is_unready || is_explained || uptime < USUAL_START.unsigned_abs() {
        return None;
    }

    let warning = broker.warning.as_ref().filter(|text| text.contains("Readiness probe failed"))?;
    let title = format!("{} runs, but gets no clients: its readiness probe fails", broker.name());
    let finding = Finding::error(ErrorCode::NotReady, title)
        .evidence(format!("Kubernetes: {warning}"))
        .fix(snapshot.then_upgrade("correct the readiness probe in the profile"));
    Some(finding)
}

/// Symptom: a broker that has served clients is no longer ready, and logs nothing more.
/// Cause: its Erlang VM is stopped or starved. The verdict finds this only while the pod is ready.
/// Source: RabbitMQ documentation, Monitoring, "Health Checks".
pub(super) fn frozen(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let is_reached = snapshot
        .running()
        .filter_map(|peer| peer.probe.answer.as_ref()?.reachable.as_ref())
        .flatten()
        .any(|reached| pod_of(reached) == broker.name());
    if !broker.probe.has_timed_out || !broker.pod.is_no_longer_ready() || is_reached {
        return None;
    }

    let finding = health::frozen(&snapshot.target, &[broker.name()]);
    Some(finding.evidence("the pod was ready, and its container still runs"))
}
