//! One broker in a snapshot: its pod, volume, logs and responses.

use super::Snapshot;
use crate::chart::ResourceNames;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::health::TYPICAL_START_TIME;
use crate::diagnosis::lookup::{Lookup, NameKind};
use crate::diagnosis::outage::evidence::BrokerEvidence;
use crate::diagnosis::outage::evidence::probe_script::ProbeResult;
use crate::diagnosis::outage::evidence::read_brokers::PartialReading;
use crate::diagnosis::outage::evidence::saved_readings::SavedReadings;
use crate::diagnosis::symptoms::Details;
use crate::diagnosis::symptoms::probe_failure::{self, ProbeFailure, ProbeKind};
use crate::kube::objects::Event;
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::{ContainerStatus, StateDetails};
use crate::live::state::{BrokerPod, ClusterState, PodState, VolumeClaim};
use crate::rabbitmq::log::{Logs, trusted};
use crate::rabbitmq::{self, BootPhase, BrokerStatus, pod_of};
use crate::system::secret::Fingerprint;
use crate::system::timestamp::Timestamp;
use crate::system::units::parse_bytes;

/// A broker and its pod.
pub struct BrokerSnapshot {
    pub pod: BrokerPod,
    /// The broker's container; empty if the pod does not exist.
    pub container: Container,
    /// How the previous container exited, falling back to the current one; empty if neither has.
    pub last_end: StateDetails,
    pub claim: Option<VolumeClaim>,
    /// What's known about the broker's metadata store and last shutdown.
    pub evidence: BrokerEvidence,
    /// What the probe found in the broker's container.
    pub probe: ProbeResult,
    /// The container's logs, with client-supplied text removed.
    pub logs: Logs,
    /// Both logs, unfiltered. A finding may quote them but must not depend on them.
    pub untrusted_logs: Logs,
    /// The address and time of each connection in the current log.
    pub(crate) accepted: Vec<(String, Option<Timestamp>)>,
    /// Only read if the broker is in trouble.
    pub(crate) details: Details,
    /// The last time the kubelet killed the container for failing a probe.
    pub probe_failure: Option<ProbeFailure>,
    /// The output of the last failed readiness probe in the current container.
    pub readiness_failure: Option<String>,
    /// The kubelet killed the container because its `postStart` hook failed.
    pub has_failed_hook: bool,
    /// The latest Kubernetes warning about the pod.
    pub warning: Option<String>,
    /// The latest Kubernetes warning about the volume claim.
    pub claim_warning: Option<String>,
}

impl BrokerSnapshot {
    pub(crate) fn look_up(&self, kind: NameKind, name: &str) -> Option<Lookup> {
        kind.look_up(name, self.status()?)
    }

    pub(super) fn new(
        reading: PartialReading,
        probe: ProbeResult,
        names: &ResourceNames,
        cluster: &ClusterState,
        saved: &SavedReadings,
    ) -> Self {
        let events = cluster.known_events();
        let pod = &reading.pod.object;
        let status = pod.status.container(&names.container);

        // Once a container is running, warnings from before it started are obsolete.
        let started = match &reading.pod.started {
            Some(time) if reading.pod.is_running() => time.as_str(),
            _ => "",
        };
        let warning = if reading.pod.exists() {
            probe_failure::newest_warning(events, &pod.metadata, started)
                .filter(|warning| reading.pod.node.is_none() || !warning.is_failed_scheduling())
        } else {
            None
        };

        let claim = cluster.claims.iter().find(|claim| claim.metadata.name == reading.claim);
        let claim_warning =
            claim.and_then(|claim| probe_failure::newest_warning(events, &claim.metadata, ""));

        Self {
            container: pod.spec.container(&names.container).cloned().unwrap_or_default(),
            last_end: status
                .and_then(|status| status.last_termination().cloned())
                .unwrap_or_default(),
            probe_failure: ProbeFailure::find(events, &reading.pod.name, &names.container),
            readiness_failure: ProbeKind::Readiness.last_output(events, &reading.pod.name, started),
            has_failed_hook: events.iter().any(|event| {
                event.is_about(&pod.metadata) && event.reason == "FailedPostStartHook"
            }),
            claim: claim.cloned(),
            pod: reading.pod.clone(),
            logs: reading.logs.clone(),
            untrusted_logs: reading.untrusted_logs.clone(),
            accepted: trusted::accepted_connections(&reading.untrusted_logs.current),
            details: Details::default(),
            evidence: reading.into_evidence(saved),
            warning: warning.map(Event::one_line_message),
            claim_warning: claim_warning.map(Event::one_line_message),
            probe,
        }
    }

    pub fn name(&self) -> &str {
        &self.pod.name
    }

    /// Returns whether the broker is serving clients.
    pub fn runs(&self) -> bool {
        self.evidence.runs
    }

    /// Whether `message` is in the log of this run or the previous one.
    pub(crate) fn has_logged(&self, message: Name) -> bool {
        self.logs.iter().any(|log| message.pattern().is_match(log))
    }

    /// What the broker said about itself, if it responded.
    pub(crate) fn status(&self) -> Option<&BrokerStatus> {
        self.probe.answer.as_ref()
    }

    /// The version that the broker reports, or else its image tag.
    pub(crate) fn version(&self) -> Option<&str> {
        self.status().and_then(|status| status.version.as_deref()).or(self.pod.tag())
    }

    /// Whether clients should be able to reach the broker, but can't. Even a running broker gets
    /// no traffic while its readiness probe or a sidecar is failing.
    pub(crate) fn is_in_trouble(&self, snapshot: &Snapshot) -> bool {
        if self.pod.exists() {
            return !self.runs() || !self.pod.gets_traffic();
        }
        match &snapshot.cluster.stateful_set {
            Some(set) => snapshot.cluster.pods.len() < set.replicas as usize,
            None => snapshot.cluster.rabbitmq_cluster.is_some(),
        }
    }

    /// Whether the broker is unready because it rejects a probe's login.
    pub(crate) fn refuses_probe_login(&self) -> bool {
        let kill_output = self.probe_failure.as_ref().and_then(|kill| kill.output.as_deref());
        let reasons = [self.readiness_failure.as_deref(), kill_output].map(probe_failure::reason);
        self.pod.state != PodState::Ready
            && reasons.iter().flatten().any(|found| found.message.name == Some(Name::ProbeRefused))
    }

    /// Returns the highest layer that the broker has reached.
    pub fn reached(&self) -> Layer {
        match self.pod.state {
            PodState::Missing | PodState::Rejected(_) => Layer::Admission,
            PodState::Unschedulable(_) | PodState::NodeLost => Layer::Scheduling,
            PodState::ImagePullFailed(_) | PodState::Creating(_) => Layer::Image,
            PodState::Unstartable(_) | PodState::HeldBack => Layer::Start,
            _ if self.runs() && self.probe.answer.is_some() => Layer::Applications,
            _ => Layer::Boot,
        }
    }

    /// Returns the seconds since the pod was created, or `None` if that is unknown.
    pub fn pod_age(&self, snapshot: &Snapshot) -> Option<i64> {
        snapshot.age(&self.pod.object.metadata.creation_timestamp)
    }

    /// Returns the seconds since the broker's container started or, if it has not started, since
    /// its pod was created.
    pub fn running_for(&self, snapshot: &Snapshot) -> i64 {
        let age = match &self.pod.started {
            Some(time) => snapshot.age(time),
            None => self.pod_age(snapshot),
        };
        age.unwrap_or(i64::MAX)
    }

    /// Returns whether the pod is stopping, or is on its first start and not yet overdue.
    pub fn is_young(&self, snapshot: &Snapshot) -> bool {
        let is_first_start = self.pod.restarts == 0 && self.pod.exists();
        self.pod.state == PodState::Terminating
            || (is_first_start && self.running_for(snapshot) < TYPICAL_START_TIME)
    }

    pub fn phase(&self) -> BootPhase {
        rabbitmq::phase(&self.logs.current, &self.pod.name)
    }

    /// Describes the pod's state, or a booting broker's progress according to its log.
    pub fn state(&self) -> String {
        match self.pod.state {
            PodState::Booting(_) => self.phase().to_string(),
            // A pod without a readiness probe is ready from the start.
            PodState::Ready if !self.runs() => self.phase().to_string(),
            ref other => other.to_string(),
        }
    }

    /// Returns the pods of the brokers that this broker counts as members of its cluster.
    pub fn members(&self) -> Option<Vec<String>> {
        let members = self.status()?.members.as_ref()?;
        Some(members.iter().map(|member| pod_of(member)).collect())
    }

    /// Returns the memory limit of the broker's container in bytes.
    pub fn memory_limit(&self) -> Option<u64> {
        parse_bytes(self.container.resources.limit("memory")?)
    }

    /// The broker can't start until all init containers succeed.
    pub fn failed_init_container(&self) -> Option<&ContainerStatus> {
        let mut all = self.pod.object.status.init_container_statuses.iter();
        all.find(|it| !it.ready && it.latest_exit().is_some_and(|exit| exit.exit_code != 0))
    }

    /// Returns the fingerprint of the Erlang cookie in use, falling back to the one on the volume.
    pub fn cookie(&self) -> Option<String> {
        let running = self.status().and_then(|answer| answer.cookie.as_deref());
        match running.and_then(Fingerprint::from_hex) {
            Some(fingerprint) => Some(fingerprint.long()),
            None => self.evidence.reading.as_ref()?.cookie.clone(),
        }
    }
}
