//! The JSON that `status` prints.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::history::{self, PastCommand};
use super::last_backup::LastBackup;
use super::report::{Phase, StatusReport};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::drift::DriftEntry;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::error::code::ErrorCode;
use crate::kube::objects::Service;
use crate::kube::target::Target;
use crate::live::failed_read::FailedRead;
use crate::live::state::external_service::{ExternalAddress, ServiceSummary};
use crate::live::state::{ScaledToZero, StoppedBy, Unfinished};
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::queue_report::QueueSize;
use crate::rabbitmq::queues::QueueState;
use crate::rabbitmq::traffic::Activity;
use crate::text::Command;

/// The result of `status`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Status", rename_all = "camelCase")]
pub(crate) struct StatusDocument<'a> {
    target: &'a Target,
    verdict: HealthVerdict,
    state: Phase,
    /// What keeps the release from being healthy.
    problems: &'a [Finding],
    /// These don't change the verdict.
    warnings: Vec<StatusWarning<'a>>,
    failed_reads: &'a [FailedRead],
    release: Option<HelmRevision<'a>>,
    nodes: Vec<BrokerState<'a>>,
    volumes: Vec<VolumeState<'a>>,
    scaled_to_zero: Option<StoppedBy<'a>>,
    /// The Service that `mqctl expose` created.
    exposed: Option<ExposedService<'a>>,
    exposed_by_chart: Vec<ExposedService<'a>>,
    locked_by: Option<LockHolder<'a>>,
    unfinished: Option<Unfinished>,
    /// The strategy of an unfinished recovery.
    recovery: Option<String>,
    rebuild_interrupted: bool,
    last_backup: &'a LastBackup,
    /// The objects in the Helm release record that use a removed Kubernetes API version.
    outdated_record: Vec<String>,
    drift: Vec<DriftEntry<'a>>,
    queues: Option<u64>,
    queue_states: Option<&'a BTreeMap<QueueState, u64>>,
    largest_queues: &'a [QueueSize],
    messages: MessageTotals,
    clients: Option<Activity>,
    credentials_agree: Option<bool>,
    /// The last 50 commands that changed the release, oldest first. Null if the journal is
    /// unreadable.
    history: Option<Vec<PastCommand<'a>>>,
}

#[derive(Serialize, JsonSchema)]
struct StatusWarning<'a> {
    code: ErrorCode,
    message: &'a str,
    evidence: &'a [String],
    fix: Command,
}

#[derive(Serialize, JsonSchema)]
struct HelmRevision<'a> {
    revision: &'a str,
    status: &'a str,
    chart: &'a str,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct BrokerState<'a> {
    pod: &'a str,
    /// The Kubernetes node that the pod runs on.
    node: Option<&'a str>,
    zone: Option<&'a str>,
    /// Whether the cluster and its replicated queues keep their majorities without this broker.
    safe_to_stop: Option<bool>,
    /// What stopping this broker would interrupt.
    stop_effect: Option<String>,
    state: String,
    restarts: Option<u64>,
    broker: Option<&'a BrokerStatus>,
    /// Why the broker didn't respond.
    message: Option<&'a String>,
}

#[derive(Serialize, JsonSchema)]
struct VolumeState<'a> {
    name: &'a str,
    size: String,
    phase: &'a str,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ExposedService<'a> {
    #[serde(flatten)]
    summary: ServiceSummary,
    source_ranges: &'a [String],
}

#[derive(Serialize, JsonSchema)]
struct LockHolder<'a> {
    holder: &'a str,
    since: &'a str,
    /// The holder has stopped renewing the lock.
    expired: bool,
}

/// A script could mistake a partial sum for the total, so all are `None` unless every queue was
/// counted.
#[derive(Serialize, JsonSchema)]
struct MessageTotals {
    ready: Option<u64>,
    unacked: Option<u64>,
    /// Waiting in a quorum queue for a retry, or for their dead-letter target.
    delayed: Option<u64>,
}

impl StatusReport<'_> {
    pub(super) fn document(&self) -> StatusDocument<'_> {
        let state = &self.state;
        let warnings = self.queues.missing_copies.iter().map(|missing| StatusWarning {
            code: ErrorCode::QqMembers,
            message: &missing.message,
            evidence: &missing.details,
            fix: self.add_members_command(),
        });
        let release = state.release.get().map(|release| HelmRevision {
            revision: &release.revision,
            status: &release.status,
            chart: &release.chart,
        });
        let pods = self.release.names.pods.iter();
        let nodes = pods.zip(&self.answers).map(|(pod, answer)| BrokerState {
            pod,
            node: self.node_of(pod),
            zone: self.zone_of(pod),
            safe_to_stop: self.stop_safety(pod).is_safe(),
            stop_effect: self.stop_safety(pod).reason(),
            state: self.pod_state(pod).to_string(),
            restarts: self.pod(pod).map(|pod| pod.restarts),
            broker: answer.as_ref().ok(),
            message: answer.as_ref().err(),
        });
        let volumes = state.claims.iter().map(|claim| VolumeState {
            name: &claim.metadata.name,
            size: claim.size(),
            phase: &claim.status.phase,
        });
        let locked_by = state.lease.as_ref().map(|lease| LockHolder {
            holder: &lease.holder,
            since: &lease.acquired,
            expired: lease.is_expired,
        });
        let messages = if self.uncounted_queues() == 0 {
            MessageTotals {
                ready: self.sum(|broker| broker.ready),
                unacked: self.sum(|broker| broker.unacked),
                delayed: self.sum(|broker| broker.delayed),
            }
        } else {
            MessageTotals { ready: None, unacked: None, delayed: None }
        };

        StatusDocument {
            target: &self.release.target,
            verdict: self.verdict,
            state: self.phase(),
            problems: &self.problems,
            warnings: warnings.collect(),
            failed_reads: &self.failed,
            release,
            nodes: nodes.collect(),
            volumes: volumes.collect(),
            scaled_to_zero: self.scaled_to_zero.as_ref().map(ScaledToZero::summary),
            exposed: self.external_service().map(|service| self.exposed(service)),
            exposed_by_chart: state.open_services.iter().map(|it| self.exposed(it)).collect(),
            locked_by,
            unfinished: self.unfinished(),
            recovery: state.recovery(),
            rebuild_interrupted: state.journal.rebuild().is_some(),
            last_backup: &self.last_backup,
            outdated_record: self.objects_with_removed_apis(),
            drift: self.drift.iter().map(DriftEntry::from).collect(),
            queues: self.queues.total,
            queue_states: self.queues.states.as_ref(),
            largest_queues: &self.queues.largest,
            messages,
            clients: self.activity(),
            credentials_agree: self.credentials_agree(),
            history: history::past_commands(state),
        }
    }

    fn exposed<'a>(&self, service: &'a Service) -> ExposedService<'a> {
        let summary = match ExternalAddress::from_service(service, &self.state.nodes) {
            Some(address) => address.summary(&self.release.profile.credentials.username),
            None => ServiceSummary {
                kind: service.service_type().to_owned(),
                ..ServiceSummary::default()
            },
        };
        ExposedService { summary, source_ranges: &service.spec.load_balancer_source_ranges }
    }
}
