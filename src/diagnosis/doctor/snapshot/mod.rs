//! The point-in-time view of a release that the rules examine.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;

use crate::chart::ResourceNames;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::last_change::{LastChange, ManualEdits};
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::health::TYPICAL_START_TIME;
use crate::diagnosis::health::{ExpectedHealth, Health};
use crate::diagnosis::lookup::{Lookup, NameKind};
use crate::diagnosis::outage::evidence::probe_script::{ProbeResult, TRAFFIC};
use crate::diagnosis::outage::evidence::read_brokers::{self, PartialReading, PodOutput};
use crate::diagnosis::outage::evidence::saved_readings::SavedReadings;
use crate::diagnosis::outage::evidence::{BrokerEvidence, Evidence};
use crate::diagnosis::outage::strategy::{self, Request, StrategyOption};
use crate::diagnosis::symptoms;
use crate::diagnosis::symptoms::probe_failure::{self, ProbeFailure, ProbeKind};
use crate::diagnosis::symptoms::{Details, Observed};
use crate::kube::kubeconfig;
use crate::kube::lease::Lease;
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::{ContainerStatus, StateDetails};
use crate::kube::objects::{self, Service};
use crate::kube::target::Target;
use crate::live::applications::Applications;
use crate::live::boot_definitions::BootDefinitions;
use crate::live::client_path::ClientPath;
use crate::live::credentials::old_passwords::{Holder, PasswordChange};
use crate::live::discovery::Correction;
use crate::live::failed_read::FailedRead;
use crate::live::nodes::Eviction;
use crate::live::references::MissingReference;
use crate::live::state::helm_records::HelmRecords;
use crate::live::state::{BrokerPod, ClusterState, Existence, PodState, VolumeClaim};
use crate::profile::{Profile, Release};
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::log::{Logs, trusted};
use crate::rabbitmq::queues::ClusterQueues;
use crate::rabbitmq::{self, BootPhase, pod_of};
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::system::timestamp::Timestamp;
use crate::system::units::parse_bytes;
use crate::system::yaml::Diagnostic;
use crate::text::{Command, mqctl};

pub(super) mod boot_failure;
pub(crate) mod client_log;
pub(crate) mod last_change;
mod way_back;

/// How many seconds a running broker may take to become ready. Some charts wait up to ten minutes
/// before the first readiness probe.
const MAX_PROBE_DELAY: i64 = 660;

/// Where an Erlang cookie is stored outside the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub enum CookieSource {
    /// A new pod gets its cookie from here.
    #[strum(to_string = "mqctl's Secret")]
    Secret,
    #[strum(to_string = "the profile")]
    Profile,
}

/// The responses from Helm, kubectl and the brokers that a snapshot is built from.
pub struct SnapshotInput {
    pub state: ClusterState,
    /// The objects that `state` was read from.
    pub objects: Vec<Value>,
    pub outputs: PodOutput,
    pub now: Timestamp,
}

/// A release and its brokers.
pub struct Snapshot {
    pub now: Timestamp,
    pub profile: Profile,
    pub names: ResourceNames,
    /// The target to use in suggested commands.
    pub target: Target,
    pub cluster: ClusterState,
    /// Empty while `cluster.release` is unknown.
    pub(crate) records: HelmRecords,
    /// The StatefulSet as Kubernetes returns it; null if it does not exist. Prefer the typed
    /// `cluster.stateful_set`.
    pub raw_set: Value,
    /// The Service that the brokers use to find each other.
    pub headless: Option<Service>,
    /// All of the release's Services, plus mqctl's external Service.
    pub services: Vec<Value>,
    pub brokers: Vec<BrokerSnapshot>,
    pub evidence: Evidence,
    pub applications: Applications,
    /// The brokers on nodes that are being drained.
    pub evictions: Vec<Eviction>,
    /// Missing objects that would block an upgrade. Only read if a pod is waiting for an object.
    pub missing_references: Vec<MissingReference>,
    /// The entries in `users` whose password the brokers reject, mapped to the Secret that holds
    /// it.
    pub refused_users: BTreeMap<String, String>,
    pub(crate) password_changes: Vec<PasswordChange>,
    /// The applications that may not have caught up with one of those changes.
    pub(crate) old_passwords: Vec<Holder>,
    /// What lies between the applications and the brokers.
    pub client_path: ClientPath,
    /// Only read if the brokers import definitions, and those may explain a problem.
    pub(crate) boot_definitions: Vec<BootDefinitions>,
    /// Only read if a broker or a client is failing.
    pub(crate) last_change: Option<LastChange>,
    pub(crate) manual_edits: Option<ManualEdits>,
    /// The review of each Helm revision that a fix proposes to apply.
    pub rollback_reviews: BTreeMap<u32, Result<(), String>>,
    /// What keeps the release from being healthy.
    pub problems: Vec<Finding>,
    /// Reads that got no usable response.
    pub failed_reads: Vec<FailedRead>,
    /// If this release doesn't exist, a profile change that points to one that does.
    pub correction: Option<Correction>,
    /// The command to run if the brokers reject the profile's password.
    pub password_fix: Fix,
    /// The users whose password starts with a byte order mark.
    pub marked_users: Vec<String>,
    /// What RabbitMQ ignores in the profile's definitions file.
    pub misread_definitions: Vec<Diagnostic>,
    /// The location and fingerprint of each Erlang cookie stored outside the brokers.
    pub cookies: Vec<(CookieSource, Fingerprint)>,
}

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

impl Snapshot {
    /// `local` contains the secrets from the profile's sources.
    pub fn new(input: SnapshotInput, release: &Release, local: &SecretStore) -> Self {
        let Release { profile, target, names } = release;
        let SnapshotInput { state: mut cluster, objects, outputs, now } = input;

        let pods = read_brokers::all_pods(names, &cluster);
        let readings = read_brokers::parse_outputs(names, pods, &outputs);
        let saved = cluster
            .evidence
            .get()
            .map(SavedReadings::read)
            .filter(|saved| read_brokers::is_current_outage(saved, &readings))
            .unwrap_or_default();

        let mut failed_reads = outputs.failed;
        let mut brokers = Vec::new();
        for (mut reading, output) in readings.into_iter().zip(&outputs.probes) {
            reading.add_cluster_state(now, &cluster);
            reading.attach_last_run();

            // In a crash loop, the container may exit at any moment. A serving broker has no such
            // excuse.
            let output = output.as_ref().filter(|it| reading.runs() || !it.missed_container());

            let mut probe = ProbeResult::default();
            if let Some(output) = output {
                probe = ProbeResult::read(&output.text);
                failed_reads.extend(output.failed_read(&reading.pod, true));
                failed_reads.extend(output.unavailable_facts(&reading.pod));
            }
            brokers.push(BrokerSnapshot::new(reading, probe, names, &cluster, &saved));
        }

        let answers: Vec<_> =
            brokers.iter().filter_map(|broker| Some((broker.name(), broker.status()?))).collect();
        cluster.drop_spent_record(&answers);
        let expected = &ExpectedHealth::of(release);
        let problems =
            Health { expected, target, names, state: &cluster, answers, secrets: local }.problems();

        let has_marked_password = cluster
            .secret
            .iter()
            .chain([local])
            .any(|secrets| secrets.get(SecretKind::Password).is_some_and(Secret::has_mark));

        let workload = if profile.is_deployment() { "Deployment" } else { "StatefulSet" };
        let services = objects.iter().filter(|object| object["kind"] == "Service");
        let evidence = brokers.iter().map(|broker| broker.evidence.clone()).collect();
        Self {
            target: target.clone(),
            raw_set: find_object(&objects, workload, &names.stateful_set)
                .cloned()
                .unwrap_or_default(),
            headless: find_object(&objects, "Service", names.headless_service())
                .and_then(|service| objects::read(service).ok()),
            services: services.cloned().collect(),
            evidence: Evidence::assess(now, evidence),
            applications: applications(&brokers, now),
            records: HelmRecords::default(),
            evictions: Vec::new(),
            missing_references: Vec::new(),
            refused_users: BTreeMap::new(),
            password_changes: Vec::new(),
            old_passwords: Vec::new(),
            client_path: ClientPath::default(),
            boot_definitions: Vec::new(),
            last_change: None,
            manual_edits: None,
            rollback_reviews: BTreeMap::new(),
            correction: None,
            password_fix: password_fix(profile, &cluster, local),
            marked_users: Vec::from_iter(
                has_marked_password.then(|| profile.credentials.username.clone()),
            ),
            misread_definitions: Vec::new(),
            cookies: stored_cookies(profile, &cluster, local),
            profile: profile.clone(),
            names: names.clone(),
            cluster,
            brokers,
            problems,
            failed_reads,
            now,
        }
    }

    /// Returns the brokers that are serving clients.
    pub fn running(&self) -> impl Iterator<Item = &BrokerSnapshot> {
        self.brokers.iter().filter(|broker| broker.runs())
    }

    /// The responses of the running brokers.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = &BrokerStatus> {
        self.running().filter_map(BrokerSnapshot::status)
    }

    /// A broker that could check the passwords, and the users whose password it guessed.
    pub(crate) fn open_users(&self) -> Option<(&BrokerSnapshot, &[String])> {
        self.running().find_map(|broker| Some((broker, broker.status()?.open_users.as_deref()?)))
    }

    /// The impaired queues, according to the broker that sees the fewest problems.
    pub(crate) fn impaired_queues(&self) -> Option<&ClusterQueues> {
        ClusterQueues::mildest(self.running().filter_map(|broker| broker.probe.queues.as_ref()))
    }

    /// The brokers that should have everything in place. Maintenance and a shutdown both close
    /// listeners and stop plugins.
    pub(crate) fn in_service(&self) -> impl Iterator<Item = (&BrokerSnapshot, &BrokerStatus)> {
        self.running().filter_map(|broker| {
            let status = broker.status()?;
            let serving = status.serving.as_ref()?;
            let is_closed = serving.in_maintenance || !serving.closed_ports.is_empty();
            (!is_closed && broker.pod.state != PodState::Terminating).then_some((broker, status))
        })
    }

    pub fn not_running(&self) -> impl Iterator<Item = &BrokerSnapshot> {
        self.brokers.iter().filter(|broker| !broker.runs())
    }

    pub(crate) fn in_trouble(&self) -> impl Iterator<Item = &BrokerSnapshot> {
        self.brokers.iter().filter(|broker| broker.is_in_trouble(self))
    }

    pub(crate) fn observed<'a>(&'a self, broker: &'a BrokerSnapshot) -> Observed<'a> {
        let BrokerSnapshot { pod, untrusted_logs: logs, .. } = broker;
        Observed { target: &self.target, pod, logs, events: self.cluster.known_events() }
    }

    pub fn missing(&self) -> impl Iterator<Item = &BrokerSnapshot> {
        self.brokers.iter().filter(|broker| broker.pod.state == PodState::Missing)
    }

    pub fn all_brokers_running(&self) -> bool {
        self.brokers.iter().all(BrokerSnapshot::runs)
    }

    pub fn brokers_where(
        &self,
        condition: impl Fn(&BrokerSnapshot) -> bool,
    ) -> Vec<&BrokerSnapshot> {
        self.brokers.iter().filter(|broker| condition(broker)).collect()
    }

    /// Returns the failed reads that a layer's checks depend on, even if only one broker was
    /// affected.
    pub fn unread(&self, layer: Layer) -> Vec<String> {
        let reads = self.failed_reads.iter().map(|failed| &failed.read);
        reads.filter(|read| layer.needs(read)).map(ToString::to_string).collect()
    }

    /// Returns the Lease held by an mqctl process that's currently changing the release.
    pub fn active_lease(&self) -> Option<&Lease> {
        self.cluster.lease.as_ref().filter(|lease| !lease.is_expired)
    }

    /// Returns the seconds since `time`, or `None` if it's not a valid timestamp.
    pub fn age(&self, time: &str) -> Option<i64> {
        Timestamp::read(time).map(|then| self.now.0 - then.0)
    }

    /// Returns whether a pod is starting or stopping within the usual time, or Kubernetes has not
    /// created all pods yet.
    pub fn is_changing(&self) -> bool {
        self.not_running().any(|broker| broker.is_young(self)) || self.blocking_broker().is_some()
    }

    /// Returns the running but unready broker that Kubernetes is waiting for before it creates the
    /// remaining pods.
    pub fn blocking_broker(&self) -> Option<&BrokerSnapshot> {
        if self.missing().next().is_none()
            || self.cluster.stateful_set.is_none()
            || self.is_parallel()
        {
            return None;
        }

        self.running()
            .find(|broker| matches!(broker.pod.state, PodState::Booting(_)))
            .filter(|broker| broker.running_for(self) < MAX_PROBE_DELAY)
    }

    /// Returns whether Kubernetes starts the pods in parallel rather than in order, the default.
    pub fn is_parallel(&self) -> bool {
        self.cluster.stateful_set.as_ref().is_some_and(|set| set.parallel)
    }

    /// Returns the ordinals of the pods that the StatefulSet requests.
    pub fn ordinals(&self) -> Range<usize> {
        let ordinals = self.cluster.stateful_set_spec().and_then(|spec| spec.ordinals.as_ref());
        let start = ordinals.map_or(0, |ordinals| ordinals.start);
        let replicas = self.cluster.stateful_set.as_ref().map_or(0, |set| set.replicas as usize);
        start..start + replicas
    }

    /// Several checks may need the same object, which is only reported once.
    pub(crate) fn add_failed_reads(&mut self, reads: &[FailedRead]) {
        for failed in reads {
            if self.failed_reads.iter().all(|known| known.read != failed.read) {
                self.failed_reads.push(failed.clone());
            }
        }
    }

    pub fn template_container(&self) -> Option<&Container> {
        self.cluster.pod_spec()?.container(&self.names.container)
    }

    /// The file that overwrites this user on every boot.
    pub(crate) fn definitions_with_user(&self, user: &str) -> Option<&BootDefinitions> {
        self.boot_definitions.iter().find(|file| file.users.contains_key(user))
    }

    /// Masks everything that a finding may quote. Masking the finished report isn't enough, because
    /// a secret that has been truncated or taken out of context may no longer be recognizable.
    pub(crate) fn redact(&mut self, mut redact: impl FnMut(&str) -> String) {
        let pods = self.brokers.iter_mut().map(|broker| &mut broker.pod);
        symptoms::redact_messages(pods, self.cluster.events.as_mut_slice(), &mut redact);

        let mut texts = Vec::new();
        for broker in &mut self.brokers {
            texts.extend(broker.logs.iter_mut());
            texts.extend(broker.untrusted_logs.iter_mut());
            texts.extend(broker.details.texts_mut());
            texts.extend(&mut broker.readiness_failure);
        }
        texts.extend(self.failed_reads.iter_mut().map(|failed| &mut failed.reason));
        if let Existence::Present(release) = &mut self.cluster.release {
            texts.extend(&mut release.reason);
        }

        for text in texts {
            *text = redact(text);
        }
    }

    pub fn kubectl(&self, words: &[&str]) -> Command {
        self.target.kubectl(words)
    }

    /// Returns a field of the pod template's `spec`, or null. A fix that copies a field needs all of
    /// it, including the parts that mqctl doesn't parse.
    pub(crate) fn pod_field(&self, field: &str) -> &Value {
        &self.raw_set["spec"]["template"]["spec"][field]
    }

    /// Like [`Self::pod_field`], for the broker's container.
    pub(crate) fn template_field(&self, field: &str) -> &Value {
        let containers = self.pod_field("containers").as_array();
        let broker = containers.into_iter().flatten().find(|it| it["name"] == self.names.container);
        broker.map_or(&Value::Null, |container| &container[field])
    }

    pub(crate) fn release(&self) -> Release {
        let Self { profile, target, names, .. } = self;
        Release { profile: profile.clone(), target: target.clone(), names: names.clone() }
    }

    /// Evaluates the recovery strategies the way `recover` does, ruling out one that already
    /// failed.
    pub(crate) fn strategies(&self) -> Vec<StrategyOption> {
        strategy::evaluate_all(&self.evidence, Request::Any)
            .into_iter()
            .map(|option| option.unless_tried(&self.evidence, &self.cluster))
            .collect()
    }
}

impl BrokerSnapshot {
    pub(crate) fn look_up(&self, kind: NameKind, name: &str) -> Option<Lookup> {
        kind.look_up(name, self.status()?)
    }

    fn new(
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
            probe_failure::newest_warning(events, &pod.metadata, started).filter(|warning| {
                reading.pod.node.is_none() || !warning.contains("nodes are available")
            })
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
            warning,
            claim_warning,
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

pub(crate) fn names<'a>(brokers: &[&'a BrokerSnapshot]) -> Vec<&'a str> {
    brokers.iter().map(|broker| broker.name()).collect()
}

fn applications(brokers: &[BrokerSnapshot], now: Timestamp) -> Applications {
    let answers = brokers
        .iter()
        .filter_map(|broker| Some((broker.name().to_owned(), broker.probe.traffic.clone()?)));
    let mut applications = Applications::new(TRAFFIC.window, &answers.collect());

    let logs =
        brokers.iter().filter(|broker| broker.runs()).map(|broker| &broker.untrusted_logs.current);
    let refused = logs.flat_map(|log| client_log::refused_logins(log, now));
    applications.traffic.add_logged_refusals(refused.collect());
    applications
}

fn find_object<'a>(objects: &'a [Value], kind: &str, name: &str) -> Option<&'a Value> {
    objects.iter().find(|object| objects::kind(object) == kind && objects::name(object) == name)
}

/// Returns the command to run if the brokers reject the profile's password. If the cluster's Secret
/// holds a different password, that one may be right. Otherwise the user needs a new one. If the
/// profile specifies a password source, or the chart takes the password as a value, `mqctl plan`
/// shows what to change first.
fn password_fix(profile: &Profile, cluster: &ClusterState, local: &SecretStore) -> Fix {
    if let Some(mismatch) = cluster.profile_mismatch(profile) {
        let note = format!("{mismatch}, so check the kube context");
        return Fix::inspect(kubeconfig::list_contexts()).note(note);
    }

    let in_profile = fingerprint(Some(local), SecretKind::Password);
    let in_secret = fingerprint(cluster.secret.as_ref(), SecretKind::Password);

    let name = &profile.name;
    if in_profile.is_some() && in_secret.is_some() && in_profile != in_secret {
        let adopt = mqctl!["credentials", "adopt", name];
        Fix::operation(adopt)
            .note("check the kube context first; this adopts the password that the brokers accept")
    } else if profile.credentials.password.is_none() {
        Fix::operation(mqctl!["credentials", "rotate", name]).note("sets a new password")
    } else {
        Fix::inspect(mqctl!["plan", name]).note("shows the commands for this profile")
    }
}

fn stored_cookies(
    profile: &Profile,
    cluster: &ClusterState,
    local: &SecretStore,
) -> Vec<(CookieSource, Fingerprint)> {
    if profile.unmanaged().is_some() {
        return Vec::new();
    }

    let mut cookies = Vec::new();
    for (place, secrets) in
        [(CookieSource::Secret, cluster.secret.as_ref()), (CookieSource::Profile, Some(local))]
    {
        if let Some(cookie) = fingerprint(secrets, SecretKind::ErlangCookie) {
            cookies.push((place, cookie));
        }
    }
    cookies
}

fn fingerprint(secrets: Option<&SecretStore>, kind: SecretKind) -> Option<Fingerprint> {
    secrets?.get(kind).map(Secret::fingerprint)
}
