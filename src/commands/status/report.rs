//! The data and conclusions shared by the text and JSON output of `status`.

use std::collections::BTreeMap;

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;
use strum::Display;

use super::last_backup::LastBackup;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::definitions::Definitions;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::drift::{Difference, DriftInput};
use crate::diagnosis::health::checkup::{self, Checkup};
use crate::diagnosis::health::queue_summary::QueueSummary;
use crate::diagnosis::health::stop_safety::StopSafety;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::kube::kubectl;
use crate::kube::objects::node::Node;
use crate::kube::objects::{Kind, Service};
use crate::live::failed_read::FailedRead;
use crate::live::logs::LogReader;
use crate::live::state::helm_records::HelmRecords;
use crate::live::state::{BrokerPod, ClusterState, PodState, ScaledToZero, Unfinished};
use crate::live::{discovery, nodes};
use crate::profile::Release;
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::traffic::Activity;
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::text::{Command, Text, mqctl};

pub(crate) struct StatusReport<'a> {
    pub(super) release: Release,
    pub(super) state: ClusterState,
    pub(super) records: HelmRecords,
    /// In the same order as the pod names.
    pub(super) answers: Vec<Result<BrokerStatus, String>>,
    pub(super) queues: QueueSummary,
    /// The nodes that host the brokers, if the user is allowed to read them.
    nodes: BTreeMap<String, Node>,
    pub(super) secrets: &'a SecretStore,
    /// What keeps the release from being healthy.
    pub(super) problems: Vec<Finding>,
    pub(super) verdict: HealthVerdict,
    pub(super) drift: Vec<Difference>,
    /// Who stopped the cluster by scaling it to zero.
    pub(super) scaled_to_zero: Option<ScaledToZero>,
    pub(super) failed: Vec<FailedRead>,
    /// If the release doesn't exist, a profile change that would point to one that does.
    pub(super) correction: Option<Text>,
    pub(super) last_backup: LastBackup,
}

/// The state of the release in one word, as Kubernetes and its brokers report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, Serialize, JsonSchema)]
#[strum(serialize_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    Running,
    /// Only some brokers are serving clients, or all are but something is wrong.
    Degraded,
    Starting,
    /// Scaled to zero on purpose.
    Stopped,
    Down,
    #[serde(rename = "notInstalled")]
    #[strum(serialize = "not installed")]
    NotInstalled,
    /// The release was installed from a different chart, so its objects have different names.
    #[serde(rename = "otherChart")]
    #[strum(serialize = "other chart")]
    OtherChart,
}

impl<'a> StatusReport<'a> {
    /// Extends a checkup with the details that only `status` shows.
    pub(super) fn new(
        context: &Context,
        checkup: Checkup,
        secrets: &'a SecretStore,
        definitions: Option<Definitions>,
    ) -> Result<Self> {
        let Checkup { release, mut state, records, answers, queues, problems, failed, verdict } =
            checkup;
        let Release { target, names, .. } = &release;

        // These only make extra calls if the release isn't running.
        let scaled_to_zero = fetch_scaled_to_zero(context, &release, &state)?;
        LogReader::new(&context.tools, target).read_boot_phases(&mut state.pods);
        let correction = if state.has_existing_data() {
            None
        } else {
            discovery::correction(context, target).map(Text::from)
        };

        let answered = checkup::answered(&names.pods, &answers);
        let drift = DriftInput { release: &release, state: &state, answers: answered, definitions };

        Ok(Self {
            drift: drift.differences(),
            last_backup: LastBackup::of(context, target, &state),
            nodes: nodes::fetch(&context.tools, target, &state.pods),
            release,
            state,
            records,
            answers,
            queues,
            secrets,
            problems,
            verdict,
            scaled_to_zero,
            failed,
            correction,
        })
    }

    /// The total across running brokers. `None` unless all of them reported their activity.
    pub(super) fn activity(&self) -> Option<Activity> {
        let parts: Option<Vec<Activity>> = self.running().map(|broker| broker.activity).collect();
        parts?.into_iter().reduce(|sum, part| Activity {
            connections: sum.connections + part.connections,
            published: sum.published + part.published,
            delivered: sum.delivered + part.delivered,
        })
    }

    pub(super) fn phase(&self) -> Phase {
        // An operation may have temporarily deleted the StatefulSet and left the brokers running.
        let is_interrupted = self.state.unfinished(&self.release.profile).is_some();
        if self.state.stateful_set.is_none() && !(is_interrupted && self.running().next().is_some())
        {
            return match self.state.foreign_chart(&self.release.profile) {
                Some(_) => Phase::OtherChart,
                None => Phase::NotInstalled,
            };
        }

        if self.running().next().is_some() || self.state.ready().next().is_some() {
            if self.problems.is_empty() { Phase::Running } else { Phase::Degraded }
        } else if self.scaled_to_zero.is_some() {
            Phase::Stopped
        } else if self.state.pods.iter().any(BrokerPod::is_running) {
            Phase::Starting
        } else {
            Phase::Down
        }
    }

    /// An uninstall breaks the hold, which makes a finished recovery look interrupted.
    pub(super) fn unfinished(&self) -> Option<Unfinished> {
        let unfinished = self.state.unfinished(&self.release.profile)?;
        let is_recovery = unfinished.kind == OperationKind::Recover;
        (!(is_recovery && self.state.is_uninstalled_during_hold())).then_some(unfinished)
    }

    /// The responses from brokers that have finished booting.
    pub(super) fn running(&self) -> impl Iterator<Item = &BrokerStatus> {
        self.answers.iter().flatten().filter(|broker| broker.running == Some(true))
    }

    /// Whether the profile, the Secret and the brokers have the same secrets, and the brokers
    /// accept the login. `None` if nothing could be compared.
    pub(super) fn credentials_agree(&self) -> Option<bool> {
        let mut agreements: Vec<bool> = Vec::new();

        for kind in SecretKind::BOTH {
            let in_cluster = self.state.secret.as_ref().and_then(|secret| secret.get(kind));
            if let (Some(local), Some(in_cluster)) = (self.secrets.get(kind), in_cluster) {
                agreements.push(local.fingerprint() == in_cluster.fingerprint());
            }
        }

        let local_cookie = if self.release.profile.unmanaged().is_some() {
            None
        } else {
            self.secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint)
        };
        for broker in self.running() {
            let cookie = broker.cookie.as_deref().and_then(Fingerprint::from_hex);
            if let (Some(local_cookie), Some(cookie)) = (&local_cookie, &cookie) {
                agreements.push(local_cookie == cookie);
            }
            agreements.extend(broker.login);
        }

        (!agreements.is_empty()).then(|| !agreements.contains(&false))
    }

    /// Sums a metric across running brokers. `None` if no broker reported it, which isn't the same
    /// as zero.
    pub(super) fn sum(&self, number: fn(&BrokerStatus) -> Option<u64>) -> Option<u64> {
        self.running().filter_map(number).reduce(|sum, number| sum + number)
    }

    /// How many queues didn't report a message count, because their leader is changing or their
    /// broker is down.
    pub(super) fn uncounted_queues(&self) -> u64 {
        let countable = self.running().filter_map(|broker| broker.countable).max().unwrap_or(0);
        let counted = self.sum(|broker| broker.counted).unwrap_or(countable);
        countable.saturating_sub(counted)
    }

    /// mqctl's own Service for external clients.
    pub(super) fn external_service(&self) -> Option<&Service> {
        self.state.external.as_ref().filter(|service| service.is_managed_by_mqctl())
    }

    /// The objects in Helm's release records whose API the cluster does not serve.
    pub(super) fn objects_with_removed_apis(&self) -> Vec<String> {
        self.records
            .unusable
            .iter()
            .flat_map(|record| &record.removed)
            .map(|removed| format!("{} in {}", removed.object, removed.api))
            .collect()
    }

    pub(super) fn pod(&self, name: &str) -> Option<&BrokerPod> {
        self.state.pods.iter().find(|pod| pod.name == name)
    }

    pub(super) fn node_of(&self, pod: &str) -> Option<&str> {
        self.pod(pod)?.node.as_deref()
    }

    pub(super) fn zone_of(&self, pod: &str) -> Option<&str> {
        self.nodes.get(self.node_of(pod)?)?.zone()
    }

    pub(super) fn stop_safety(&self, pod: &str) -> StopSafety {
        // After a partition, each side has its own view.
        let reports: Vec<_> = self.running().filter_map(BrokerStatus::impaired_queues).collect();
        let report = if let [only] = reports[..] { Some(only) } else { None };
        let uses_khepri = self.running().any(|broker| broker.khepri == Some(true));

        // A broker waiting in its preStop hook still counts toward every majority.
        let mut others = self.state.pods.iter().filter(|other| other.name != pod);
        let stopping = others.find(|other| other.state == PodState::Terminating);
        match (StopSafety::of(pod, report, uses_khepri), stopping) {
            (StopSafety::Safe(_), Some(other)) => StopSafety::AnotherIsStopping(other.name.clone()),
            (safety, _) => safety,
        }
    }

    pub(super) fn pod_state(&self, name: &str) -> PodState {
        self.pod(name).map_or(PodState::Missing, |pod| pod.state.clone())
    }

    /// The command that restores missing queue members.
    pub(super) fn add_members_command(&self) -> Command {
        mqctl!["recover", self.release.profile.name]
    }
}

/// Finds out who scaled the release to zero. Unfinished operations are skipped, since they get
/// their own row.
fn fetch_scaled_to_zero(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Option<ScaledToZero>> {
    let is_zero = state.stateful_set.as_ref().is_some_and(|set| set.replicas == 0);
    if !is_zero || state.recovery().is_some() || state.unfinished(&release.profile).is_some() {
        return Ok(None);
    }

    let set = Kind::StatefulSet.named(&release.names.stateful_set).to_string();
    let found = context.tools.read(&kubectl::get(&release.target, &[set])).require()?;
    Ok(found.first().and_then(|set| ScaledToZero::read(set, state.journal.stop.as_ref())))
}
