//! Reads all brokers of a release in parallel, in their containers or in the start gate. Creates no pod.

use anyhow::Result;

use super::probe_script::{script, script_for_vm};
use super::unread;
use crate::chart::ResourceNames;
use crate::cluster::{ClusterState, Pod, PodState};
use crate::context::Context;
use crate::profile::Release;
use crate::recovery::evidence::{Evidence, NodeEvidence};
use crate::recovery::last_run::LastRun;
use crate::recovery::node_reading::NodeReading;
use crate::recovery::saved_readings::SavedReadings;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::rabbitmq::broker_log::{self, LOG_LINES};
use crate::tools::rabbitmq::{self, BootPhase};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::timestamp::Timestamp;
use crate::tools::verdict::FailedRead;

/// The release whose brokers are read.
pub(crate) struct ReadRequest<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// The readings that were saved earlier in this outage, or in an earlier one.
    pub(crate) saved: &'a SavedReadings,
    pub(crate) taken: Timestamp,
}

/// What was read from the brokers of a release.
pub(crate) struct NodeReadings {
    pub(crate) evidence: Evidence,
    /// The readings to save in the cluster.
    pub(crate) fresh: Vec<NodeReading>,
    /// The helper pods that were created, and are deleted again.
    pub(crate) readers: Vec<String>,
    /// Logs that could not be read, and brokers that seem to run but did not answer.
    pub(crate) failed: Vec<FailedRead>,
    pub(super) nodes: Vec<PartialReading>,
}

impl NodeReadings {
    /// Assesses the readings together with the saved ones.
    pub(super) fn new(
        request: &ReadRequest<'_>,
        nodes: Vec<PartialReading>,
        failed: Vec<FailedRead>,
        readers: Vec<String>,
    ) -> Self {
        let mut complete = nodes.clone();
        complete.iter_mut().for_each(PartialReading::attach_last_run);
        // While a broker serves clients, there is no outage whose readings should be saved.
        let stopped = !nodes.iter().any(PartialReading::runs);
        let fresh = complete.iter().filter(|_| stopped).filter_map(|node| node.reading.clone().ok()).collect();
        let earlier = SavedReadings::default();
        let saved = if is_current_outage(request.saved, &nodes) { request.saved } else { &earlier };
        let evidence = complete.into_iter().map(|node| node.into_evidence(saved)).collect();
        Self { evidence: Evidence::assess(request.taken, evidence), fresh, readers, failed, nodes }
    }
}

/// The reading of one broker while it is put together.
#[derive(Clone)]
pub(super) struct PartialReading {
    pub(super) pod: Pod,
    pub(super) claim: String,
    pub(super) reading: Result<NodeReading, String>,
    /// The last lines of the current or last container, then those of the container before it, without text from clients.
    pub(super) logs: [String; 2],
    /// The same lines as the broker has logged them.
    pub(super) untrusted_logs: [String; 2],
}

pub(super) fn is_current_outage(saved: &SavedReadings, found: &[PartialReading]) -> bool {
    saved.is_same_outage(found.iter().filter_map(|node| node.reading.as_ref().ok()))
}

/// The logs and the output of the probes, before they are parsed.
#[derive(Default)]
pub struct PodOutput {
    /// The logs of all pods, each line after its pod's name: of the current or last containers, then of those before
    /// them.
    pub logs: [String; 2],
    /// In the order of the pods; `None` for pods that were not probed.
    pub probes: Vec<Option<ProbeOutput>>,
    /// Reads without a usable answer. For the doctor, `Snapshot::new` adds the failed probes.
    pub failed: Vec<FailedRead>,
}

/// The output of one probe, and the failure to report if the output is not usable.
pub struct ProbeOutput {
    pub text: String,
    pub failure: FailedRead,
}

impl ProbeOutput {
    pub(super) fn new(pod: &Pod, reply: &CommandOutput) -> Self {
        let read = format!("kubectl exec {}", pod.name);
        Self { text: reply.stdout.to_string(), failure: FailedRead::from_reply(&read, reply) }
    }
}

/// Reads every broker that runs or waits at the start gate, with one `kubectl exec` for each, and the logs of all pods.
///
/// # Errors
/// kubectl cannot be started, or the user presses Ctrl-C.
pub(crate) fn read_nodes(context: &Context, request: &ReadRequest<'_>) -> Result<NodeReadings> {
    let Release { target, names, .. } = request.release;
    let state = request.state;
    let pods = all_pods(names, state);
    let probes: Vec<Option<CommandSpec>> = pods.iter().map(|pod| probe(target, names, pod)).collect();
    let logs = logs(target, state);
    let first = logs.len();
    let calls: Vec<CommandSpec> = logs.into_iter().chain(probes.iter().flatten().cloned()).collect();
    let replies =
        context.tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<CommandOutput>>>()?;
    context.stop_if_interrupted()?;
    let (logs, answers) = replies.split_at(first);
    let mut answers = answers.iter();
    let output =
        |(probe, pod): (Option<CommandSpec>, &Pod)| Some(ProbeOutput::new(pod, probe.and_then(|_| answers.next())?));
    let probes: Vec<Option<ProbeOutput>> = probes.into_iter().zip(&pods).map(output).collect();
    let unanswered = probes.iter().zip(&pods).filter_map(|(output, pod)| output.as_ref()?.failed_read(pod, false));
    let failed = logs.first().and_then(|logs| unread::logs_failure(logs, &pods, &names.container));
    let outputs = PodOutput {
        logs: [0, 1].map(|which| logs.get(which).map_or_else(String::new, |r| r.stdout.to_string())),
        failed: unanswered.chain(failed).collect(),
        probes,
    };
    let mut nodes = parse_outputs(names, pods, &outputs);
    for node in &mut nodes {
        node.mark_empty_volume(request.taken, state);
    }
    use_saved_readings(request, &mut nodes);
    Ok(NodeReadings::new(request, nodes, outputs.failed, Vec::new()))
}

/// Uses the saved readings of pods that do not exist, so that their volumes need not be read again. This requires a
/// broker that has waited for its peers since then: if a peer had served clients, that broker would have joined it.
fn use_saved_readings(request: &ReadRequest<'_>, nodes: &mut [PartialReading]) {
    let has_waited = nodes.iter().any(|node| {
        let started = node.pod.started.as_deref().and_then(Timestamp::read);
        let reading = node.reading.as_ref().ok().filter(|_| node.pod.is_running());
        started.zip(reading).is_some_and(|(started, reading)| request.saved.has_waited_since(started, reading))
    });
    if !has_waited || request.state.recovery().is_some() {
        return;
    }
    for node in nodes.iter_mut().filter(|node| node.pod.state == PodState::Missing && node.reading.is_err()) {
        let claim = request.state.claims.iter().find(|claim| claim.metadata.name == node.claim);
        let created = claim.and_then(|claim| Timestamp::read(&claim.metadata.creation_timestamp));
        if let Some(saved) = request.saved.for_volume(&node.pod.name, created) {
            node.reading = Ok(saved.clone());
        }
    }
}

/// Returns the pods that the release should have, in the order of their names. Pods that do not exist are included.
pub(super) fn all_pods(names: &ResourceNames, state: &ClusterState) -> Vec<Pod> {
    let pod = |name: &String| state.pods.iter().find(|p| p.name == *name).cloned();
    names.pods.iter().map(|name| pod(name).unwrap_or_else(|| Pod::missing(name))).collect()
}

pub(super) fn parse_outputs(names: &ResourceNames, pods: Vec<Pod>, outputs: &PodOutput) -> Vec<PartialReading> {
    let one = |(n, pod): (usize, Pod)| {
        let reading = match outputs.probes.get(n) {
            Some(Some(output)) => NodeReading::parse(&output.text)
                .map_err(|_| output.failure.reason.clone())
                .and_then(NodeReading::require_expected_location),
            _ => Err(pod.state.to_string()),
        };

        let untrusted_logs =
            outputs.logs.each_ref().map(|all| kubectl::container_lines(all, &pod.name, &names.container));
        let logs = untrusted_logs.each_ref().map(|log| broker_log::trusted(log));
        PartialReading { reading, logs, untrusted_logs, claim: names.claims[n].clone(), pod }
    };
    pods.into_iter().enumerate().map(one).collect()
}

/// Returns the calls that read the logs of the current containers and, if any pod has restarted, of the previous ones.
fn logs(target: &Target, state: &ClusterState) -> Vec<CommandSpec> {
    if state.pods.is_empty() {
        return Vec::new();
    }
    let restarted = state.pods.iter().any(|pod| pod.restarts > 0);
    let previous = restarted.then(|| kubectl::previous_logs(target, Some(LOG_LINES)));
    std::iter::once(kubectl::logs(target, Some(LOG_LINES))).chain(previous).collect()
}

/// Returns the call that probes a pod: in the broker's container, or in the start gate that holds the pod back.
fn probe(target: &Target, names: &ResourceNames, pod: &Pod) -> Option<CommandSpec> {
    match pod.state {
        PodState::HeldBack => Some(probe_held_back_pod(target, names, &pod.name)),
        _ if pod.is_running() => {
            Some(kubectl::exec_script(target, &pod.name, &target.container, script_for_vm(pod, names)))
        }
        _ => None,
    }
}

pub(super) fn probe_held_back_pod(target: &Target, names: &ResourceNames, pod: &str) -> CommandSpec {
    kubectl::exec_script(target, pod, "start-gate", vec![StdinPart::Text(script(pod, names))])
}

impl PartialReading {
    /// Replaces a failed reading. If the new one has failed, too, keeps both reasons.
    pub(super) fn read_again(&mut self, read: Result<NodeReading, String>) {
        let first = std::mem::replace(&mut self.reading, read);
        if let (Err(why), Err(first)) = (&mut self.reading, first) {
            *why = format!("{first}; {why}");
        }
    }

    /// Marks the volume as blank if none is bound to its claim: it was lost, or never written to. If the container
    /// runs, it has a volume, even if the claim has an unexpected name.
    pub(super) fn mark_empty_volume(&mut self, taken: Timestamp, state: &ClusterState) {
        let bound = state.claims.iter().any(|claim| claim.metadata.name == self.claim && claim.status.phase == "Bound");
        if !bound && self.reading.is_err() && !self.pod.is_running() {
            self.reading = Ok(NodeReading::blank(&self.pod.name, taken));
        }
    }

    /// Returns whether the broker serves clients. If it does not answer, the readiness of its pod decides.
    pub(super) fn runs(&self) -> bool {
        let running = self.reading.as_ref().ok().and_then(|reading| reading.vm.as_ref()?.running);
        running.unwrap_or(self.pod.state == PodState::Ready)
    }

    pub(super) fn attach_last_run(&mut self) {
        let last_run = self.logs.iter().find_map(|log| LastRun::from_log(log)).filter(|_| !self.runs());
        // If the container runs and its log does not report the lock, the upgrade may still be in progress.
        let says_locked = self.logs.iter().any(|log| log.contains("previous_upgrade_failed"));
        let is_stale = says_locked || !self.pod.is_running();
        if let Ok(reading) = &mut self.reading {
            reading.last_run = last_run;
            reading.upgrade_lock &= is_stale;
        }
    }

    /// Returns when the broker's container started, if the broker has not served clients since.
    fn started(&self) -> Option<Timestamp> {
        let serves = LastRun::from_log(&self.logs[0]).is_some();
        self.pod.started.as_deref().filter(|_| !serves).and_then(Timestamp::read)
    }

    pub(super) fn into_evidence(self, saved: &SavedReadings) -> NodeEvidence {
        let is_booting = matches!(self.pod.state, PodState::Booting(_));
        let phase = is_booting.then(|| rabbitmq::phase(&self.logs[0], &self.pod.name));
        let runs = self.runs();
        let started = self.started().filter(|_| !runs);
        let unread = self.reading.as_ref().err().cloned();
        let (reading, origin) = saved.select(&self.pod.name, self.reading.ok());
        NodeEvidence {
            state: phase.as_ref().map_or_else(|| self.pod.state.to_string(), BootPhase::to_string),
            runs,
            is_separate_broker: false,
            crashes: matches!(self.pod.state, PodState::Crashed(_)),
            phase,
            started,
            reading,
            origin,
            unread,
            pod: self.pod.name,
        }
    }
}
