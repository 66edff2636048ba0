//! Reads all of a release's brokers in parallel, from their containers or the start gate, without
//! creating any pods.

use anyhow::Result;

use super::absence::Absence;
use super::broker_reading::BrokerReading;
use super::damage::Damage;
use super::last_run::LastRun;
use super::probe_script::{script, script_for_vm};
use super::saved_readings::SavedReadings;
use super::{BrokerEvidence, Evidence};
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::diagnosis::catalog::Name;
use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::logs::LogReader;
use crate::live::observe::events::pod_rejection;
use crate::live::redactor::Redactor;
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::profile::Release;
use crate::rabbitmq::log::trusted::{self, LOG_LINES};
use crate::rabbitmq::log::{Logs, events};
use crate::rabbitmq::{self, BootPhase};
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::timestamp::Timestamp;

pub(crate) struct ReadRequest<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// Readings saved during this outage or an earlier one.
    pub(crate) saved: &'a SavedReadings,
    pub(crate) taken: Timestamp,
}

pub(crate) struct BrokerReadings {
    pub(crate) evidence: Evidence,
    /// The readings to save in the cluster.
    pub(crate) fresh: Vec<BrokerReading>,
    /// The temporary helper pods that were created.
    pub(crate) readers: Vec<String>,
    /// The pods whose volumes a helper pod could have read, had it been allowed to run.
    pub(crate) skipped: Vec<String>,
    /// Unreadable logs, and brokers that appear to be running but didn't respond.
    pub(crate) failed: Vec<FailedRead>,
    pub(crate) nodes: Vec<PartialReading>,
}

impl BrokerReadings {
    /// Assesses the readings together with the saved ones.
    pub(crate) fn new(
        request: &ReadRequest<'_>,
        nodes: Vec<PartialReading>,
        failed: Vec<FailedRead>,
        readers: Vec<String>,
    ) -> Self {
        let mut complete = nodes.clone();
        complete.iter_mut().for_each(PartialReading::attach_last_run);

        // As long as any broker is serving clients, there's no outage to record.
        let fresh = if nodes.iter().any(PartialReading::runs) {
            Vec::new()
        } else {
            complete.iter().filter_map(|broker| broker.reading.clone().ok()).collect()
        };

        let nothing_saved = SavedReadings::default();
        let saved =
            if is_current_outage(request.saved, &nodes) { request.saved } else { &nothing_saved };
        let evidence = complete.into_iter().map(|broker| broker.into_evidence(saved)).collect();

        let evidence = Evidence::assess(request.taken, evidence);
        Self { evidence, fresh, readers, skipped: Vec::new(), failed, nodes }
    }
}

/// A broker reading that's still being assembled.
#[derive(Clone)]
pub(crate) struct PartialReading {
    pub(crate) pod: BrokerPod,
    pub(crate) claim: String,
    pub(crate) absence: Option<Absence>,
    pub(crate) reading: Result<BrokerReading, String>,
    /// The tails of the current and previous container logs, with client-supplied text removed.
    pub(crate) logs: Logs,
    /// The same lines, unfiltered.
    pub(crate) untrusted_logs: Logs,
}

/// Raw logs and probe output.
#[derive(Default)]
pub struct PodOutput {
    /// In pod order.
    pub logs: Vec<Logs>,
    /// In pod order, with `None` for pods that weren't probed.
    pub probes: Vec<Option<ProbeOutput>>,
    /// Reads that got no usable response. For `doctor`, `Snapshot::new` adds the failed probes.
    pub failed: Vec<FailedRead>,
}

/// The output of one probe, and the failure to report if the output is not usable.
pub struct ProbeOutput {
    pub text: String,
    pub failure: FailedRead,
}

impl ProbeOutput {
    pub(crate) fn new(pod: &BrokerPod, reply: &CommandOutput) -> Self {
        let read = Read::Broker(pod.name.clone());
        Self { text: reply.stdout.to_string(), failure: FailedRead::from_reply(read, reply) }
    }
}

/// Reads all pod logs, and uses one `kubectl exec` each to read the brokers that are running or
/// waiting at the start gate.
///
/// # Errors
/// Fails if kubectl cannot be started or the user presses Ctrl-C.
pub(crate) fn read_brokers(context: &Context, request: &ReadRequest<'_>) -> Result<BrokerReadings> {
    let Release { target, names, .. } = request.release;
    let pods = all_pods(names, request.state);

    let probes: Vec<_> = pods.iter().map(|pod| probe_call(target, names, pod)).collect();
    let calls: Vec<_> = probes.iter().flatten().cloned().collect();
    let redactor = Redactor::new(String::new(), &request.state.secret);
    let reader = LogReader::new(&context.tools, target).with_previous(true);

    let ((logs, unread_log), answers) = parallel::both(
        || reader.read_for_diagnosis(&pods, &redactor),
        || context.tools.run_all(&calls),
    );
    let answers = answers.into_iter().collect::<Result<Vec<_>>>()?;
    context.stop_if_interrupted()?;

    let mut outputs = PodOutput { logs, ..PodOutput::default() };
    let mut answers = answers.iter();
    for (pod, probe) in pods.iter().zip(&probes) {
        let answer = if probe.is_some() { answers.next() } else { None };
        let output = answer.map(|reply| ProbeOutput::new(pod, reply));
        outputs.failed.extend(output.as_ref().and_then(|output| output.failed_read(pod, false)));
        outputs.failed.extend(output.iter().flat_map(|output| output.unavailable_facts(pod)));
        outputs.probes.push(output);
    }
    outputs.failed.extend(unread_log);

    let mut brokers = parse_outputs(names, pods, &outputs);
    for broker in &mut brokers {
        broker.add_cluster_state(request.taken, request.state);
    }
    use_saved_readings(request, &mut brokers);
    Ok(BrokerReadings::new(request, brokers, outputs.failed, Vec::new()))
}

/// Reuses saved readings for missing pods to avoid reading their volumes again. That's only safe if
/// some broker has been waiting for its peers ever since, because it would have joined any peer
/// that came up.
fn use_saved_readings(request: &ReadRequest<'_>, brokers: &mut [PartialReading]) {
    let has_waited = brokers.iter().filter(|broker| broker.pod.is_running()).any(|broker| {
        let started = broker.pod.started.as_deref().and_then(Timestamp::read);
        match (started, &broker.reading) {
            (Some(started), Ok(reading)) => request.saved.has_waited_since(started, reading),
            _ => false,
        }
    });
    if !has_waited || request.state.recovery().is_some() {
        return;
    }

    for broker in brokers {
        if broker.pod.state != PodState::Missing || broker.reading.is_ok() {
            continue;
        }

        let claim = request.state.claims.iter().find(|claim| claim.metadata.name == broker.claim);
        let created = claim.and_then(|claim| Timestamp::read(&claim.metadata.creation_timestamp));
        if let Some(saved) = request.saved.for_volume(&broker.pod.name, created) {
            broker.reading = Ok(saved.clone());
        }
    }
}

pub(crate) fn is_current_outage(saved: &SavedReadings, brokers: &[PartialReading]) -> bool {
    saved.is_same_outage(brokers.iter().filter_map(|broker| broker.reading.as_ref().ok()))
}

/// Returns every pod the release should have, including missing ones, in name order.
pub(crate) fn all_pods(names: &ResourceNames, state: &ClusterState) -> Vec<BrokerPod> {
    let mut pods = Vec::new();
    for name in &names.pods {
        let existing = state.pods.iter().find(|pod| pod.name == *name);
        pods.push(existing.cloned().unwrap_or_else(|| {
            let rejection = pod_rejection(state.known_events(), name).map(PodState::Rejected);
            BrokerPod { state: rejection.unwrap_or_default(), ..BrokerPod::missing(name) }
        }));
    }
    pods
}

pub(crate) fn parse_outputs(
    names: &ResourceNames,
    pods: Vec<BrokerPod>,
    outputs: &PodOutput,
) -> Vec<PartialReading> {
    let mut brokers = Vec::new();
    for (index, pod) in pods.into_iter().enumerate() {
        let reading = match outputs.probes.get(index) {
            Some(Some(output)) => BrokerReading::parse(&output.text)
                .map_err(|_| output.failure.reason.clone())
                .and_then(BrokerReading::require_expected_location),
            _ => Err(pod.state.to_string()),
        };

        let untrusted_logs = outputs.logs[index].clone();
        let logs = untrusted_logs.map(trusted::trusted);

        let claim = names.claims[index].clone();
        brokers.push(PartialReading { pod, claim, absence: None, reading, logs, untrusted_logs });
    }
    brokers
}

/// Returns the call that probes a pod, either in the broker's container or in the start gate that's
/// holding it back.
fn probe_call(target: &Target, names: &ResourceNames, pod: &BrokerPod) -> Option<CommandSpec> {
    if pod.state == PodState::HeldBack {
        return Some(probe_held_back_pod(target, names, &pod.name));
    }
    if !pod.is_running() {
        return None;
    }
    Some(kubectl::exec_script(target, &pod.name, &target.container, script_for_vm(pod, names)))
}

pub(crate) fn probe_held_back_pod(
    target: &Target,
    names: &ResourceNames,
    pod: &str,
) -> CommandSpec {
    kubectl::exec_script(target, pod, "start-gate", vec![StdinPart::Text(script(pod, names))])
}

impl PartialReading {
    /// Replaces a failed reading. If the new one also failed, keeps both reasons.
    pub(crate) fn read_again(&mut self, reading: Result<BrokerReading, String>) {
        let first = std::mem::replace(&mut self.reading, reading);
        if let (Err(first_reason), Err(reason)) = (first, &mut self.reading) {
            *reason = format!("{first_reason}; {reason}");
        }
    }

    /// Adds what only Kubernetes and the journal know.
    pub(crate) fn add_cluster_state(&mut self, taken: Timestamp, state: &ClusterState) {
        self.absence = Absence::of(&self.pod, state);

        // An unbound claim means that the volume was lost or never written to. A running container
        // always has a volume, even if the claim has an unexpected name. The built-in chart also
        // reports blank volumes itself.
        let is_bound = state
            .claims
            .iter()
            .any(|claim| claim.metadata.name == self.claim && claim.status.phase == "Bound");
        let is_blank = !is_bound || self.pod.is_blank_member();
        if is_blank && self.reading.is_err() && !self.pod.is_running() {
            self.reading = Ok(BrokerReading::blank(&self.pod.name, taken));
        }
    }

    /// Returns whether the broker is serving clients, falling back to pod readiness if it didn't
    /// respond.
    pub(crate) fn runs(&self) -> bool {
        let running = self.reading.as_ref().ok().and_then(|reading| reading.vm.as_ref()?.running);
        running.unwrap_or_else(|| self.pod.state == PodState::Ready && !self.is_retrying_boot())
    }

    /// Without a readiness probe, Kubernetes calls the pod ready during every attempt.
    fn is_retrying_boot(&self) -> bool {
        let Logs { current, previous } = &self.logs;
        // A long log may have lost the end of a successful boot.
        let is_whole = self.untrusted_logs.current.lines().count() < LOG_LINES as usize / 2;
        let has_booted = || rabbitmq::phase(current, &self.pod.name) == BootPhase::StartupComplete;

        self.pod.object.spec.containers.iter().any(|it| it.readiness_probe.is_none())
            && !events::reasons(previous).is_empty()
            && (!events::reasons(current).is_empty() || (is_whole && !has_booted()))
    }

    pub(crate) fn attach_last_run(&mut self) {
        let last_run = if self.runs() {
            None
        } else {
            self.logs.iter().find_map(|log| LastRun::from_log(log))
        };

        // If the container is running and its log doesn't mention the lock, the upgrade may still
        // be in progress.
        let is_lock_logged = self.logs.iter().any(|log| log.contains("previous_upgrade_failed"));
        let is_lock_stale = is_lock_logged || !self.pod.is_running();

        if let Ok(reading) = &mut self.reading {
            reading.last_run = last_run;
            reading.upgrade_lock &= is_lock_stale;
        }
    }

    /// Returns when the broker's container started, if the broker has not served clients since.
    fn started(&self) -> Option<Timestamp> {
        if self.runs() || LastRun::from_log(&self.logs.current).is_some() {
            return None;
        }
        Timestamp::read(self.pod.started.as_deref()?)
    }

    /// Returns whether a blank member has been left in a state from which it can never boot. Its
    /// files contain nothing that the cluster needs.
    fn has_failed_to_join(&self) -> bool {
        if self.runs() {
            return false;
        }
        let Ok(reading) = &self.reading else { return false };

        // It started creating its own metadata store.
        let has_timed_out = reading.last_boot().is_none()
            && self.logs.iter().any(|log| Name::BlankMember.pattern().is_match(log));

        // RabbitMQ 3.10 copies a peer's tables and then dies before starting a virtual host. The
        // probe measures `quorum` after `msg_stores`, so a truncated reading doesn't count.
        let has_dir = |name| reading.bytes.contains_key(name);
        let has_died_joining = reading.upgrade_lock
            && reading.members.len() > 1
            && has_dir("quorum")
            && !has_dir("msg_stores");

        has_timed_out || has_died_joining
    }

    pub(crate) fn into_evidence(self, saved: &SavedReadings) -> BrokerEvidence {
        let is_booting = matches!(self.pod.state, PodState::Booting(_));
        let phase = is_booting.then(|| rabbitmq::phase(&self.logs.current, &self.pod.name));
        let runs = self.runs();
        let started = if phase == Some(BootPhase::AtGate) { None } else { self.started() };
        let unread = self.reading.as_ref().err().cloned();
        let is_separate_broker = self.has_failed_to_join();
        let boot_errors = events::latest_reasons(&self.logs);
        let (mut reading, origin) = saved.select(&self.pod.name, self.reading.ok());
        if is_separate_broker {
            reading = reading.map(|reading| BrokerReading::blank(&self.pod.name, reading.taken));
        }

        let state = match (self.absence, &phase) {
            (Some(absence), _) => absence.to_string(),
            // For example, it has paused because it's in the minority.
            (None, Some(BootPhase::StartupComplete)) if !runs => "not serving clients".to_owned(),
            (None, Some(phase)) => phase.to_string(),
            (None, None) => self.pod.state.to_string(),
        };

        BrokerEvidence {
            state,
            absence: self.absence,
            runs,
            is_separate_broker,
            crashes: matches!(self.pod.state, PodState::Crashed(_)),
            damage: if runs { None } else { Damage::from_logs(&self.logs) },
            boot_errors,
            phase,
            started,
            reading,
            origin,
            unread,
            pod: self.pod.name,
        }
    }
}
