//! The point-in-time view of a release that the rules examine.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;

use crate::chart::ResourceNames;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::last_change::{LastChange, ManualEdits};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::outage::evidence::Evidence;
use crate::diagnosis::outage::strategy::{self, Request, StrategyOption};
use crate::diagnosis::symptoms::{self, Observed};
use crate::kube::lease::Lease;
use crate::kube::objects::Service;
use crate::kube::objects::container::Container;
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
use crate::live::state::{ClusterState, Existence, PodState};
use crate::profile::{Profile, Release};
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::queues::ClusterQueues;
use crate::system::secret::Fingerprint;
use crate::system::timestamp::Timestamp;
use crate::system::yaml::Diagnostic;
use crate::text::Command;

pub use broker::BrokerSnapshot;
pub use input::SnapshotInput;

pub(super) mod boot_failure;
mod broker;
pub(crate) mod client_log;
mod input;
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
    /// The fingerprint of the password from the profile's sources.
    pub(crate) local_password: Option<Fingerprint>,
    /// The users whose password starts with a byte order mark.
    pub marked_users: Vec<String>,
    /// What RabbitMQ ignores in the profile's definitions file.
    pub misread_definitions: Vec<Diagnostic>,
    /// The location and fingerprint of each Erlang cookie stored outside the brokers.
    pub cookies: Vec<(CookieSource, Fingerprint)>,
}

impl Snapshot {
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

pub(crate) fn names<'a>(brokers: &[&'a BrokerSnapshot]) -> Vec<&'a str> {
    brokers.iter().map(|broker| broker.name()).collect()
}
