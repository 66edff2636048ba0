//! A snapshot of a release in the cluster, as fetched by `observe`.

use std::collections::BTreeMap;

use super::MAX_BROKERS;
use super::credentials::tls_secret::TlsSecret;
use super::journal::{Journal, Migration, StoredJournal};
use crate::chart::ResourceNames;
use crate::helm::HelmRelease;
use crate::kube::lease::Lease;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::rabbitmq_cluster::RabbitmqCluster;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::kube::objects::{ConfigMap, Event, Service, ServicePort};
use crate::kube::owner::Owners;
use crate::live::gitops::GitSync;
use crate::profile::Profile;
use crate::rabbitmq::versions::Series;
use crate::system::secret::SecretStore;
use crate::system::secret::references::SecretValues;

pub use super::credentials::retired::RetiredSecrets;
pub use crate::kube::objects::VolumeClaim;
pub use baseline::Baseline;
pub(crate) use from_objects::read_secret;
pub(crate) use given_up::DEPLOY_WITHOUT_PODS;
pub use owning_profile::ProfileMismatch;
pub use pod::{BrokerPod, PodState, VolumeNode};
pub use scaled_to_zero::ScaledToZero;
pub(crate) use scaled_to_zero::StoppedBy;
pub(crate) use secret_annotations::is_tag;
pub use secret_annotations::{COPIES_ANNOTATION, IMAGE_TAG, SecretAnnotations};
pub use stateful_set::BrokerSet;
pub use unfinished::Unfinished;

pub mod backup;
mod baseline;
pub mod chart_source;
pub mod external_service;
mod from_objects;
mod given_up;
pub(crate) mod helm_records;
pub mod lineage;
pub(crate) mod operator;
mod owning_profile;
pub(crate) mod pod;
mod pod_template;
mod rebuild;
mod scaled_to_zero;
mod secret_annotations;
mod stateful_set;
#[cfg(test)]
mod tests;
mod unfinished;
pub(crate) mod volume_claim;
pub(crate) mod volume_settings;

/// A snapshot of one release's objects.
///
/// An observation always reads all of them. If a read can be skipped or forbidden, its field is an
/// [`Existence`], so that it can't be mistaken for a missing object.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub struct ClusterState {
    pub stateful_set: Option<BrokerSet>,
    /// Only releases with `chart: operator` have one.
    pub rabbitmq_cluster: Option<RabbitmqCluster>,
    /// The pods of all brokers that the release has or that its profile asks for.
    pub pods: Vec<BrokerPod>,
    /// The addresses of the Kubernetes nodes that `pods` run on.
    pub nodes: Vec<String>,
    /// Those brokers' volume claims.
    pub claims: Vec<VolumeClaim>,
    /// The names of the chart's Services.
    pub services: Vec<String>,
    /// One of the `services` that no RabbitmqCluster owns.
    pub service_without_operator: Option<String>,
    /// The Service for clients inside the cluster.
    pub client_service: Option<Service>,
    /// Whether the headless Service publishes only ready pods.
    pub hides_not_ready_pods: bool,
    /// The chart's Services that clients outside the cluster can reach.
    pub open_services: Vec<Service>,
    /// The Service with the name of mqctl's external Service, even if another program created it.
    pub external: Option<Service>,
    /// The other release that this Service belongs to, as after a migration. `external` is then
    /// `None`.
    pub external_owner: Option<String>,
    /// The contents of mqctl's own Secret. `None` if it doesn't exist, or once
    /// `credentials::check_against_cluster` has taken them.
    pub secret: Option<SecretStore>,
    /// Whether the user isn't allowed to read that Secret, which only a read-only command
    /// tolerates.
    pub is_secret_hidden: bool,
    /// The metadata of mqctl's own Secret.
    pub secret_annotations: SecretAnnotations,
    /// The chart's secret values. Only read if the profile has any.
    pub secret_values: SecretValues,
    /// The generated passwords for `users`. Only read if the profile has any.
    pub user_passwords: Option<SecretValues>,
    /// The secrets that the release used previously.
    pub retired: RetiredSecrets,
    /// The certificates in all other Secrets that were read.
    pub tls_secrets: Vec<TlsSecret>,
    /// The Lease held by the mqctl process that is changing the release. Also `None` if the user
    /// isn't allowed to read it.
    pub lease: Option<Lease>,
    pub is_lease_hidden: bool,
    /// Whether the platform assigns the namespace's user IDs and rejects all others.
    pub assigns_users: bool,
    pub namespace: Existence,
    /// What Kubernetes says is blocking the namespace's deletion. `None` if it isn't being deleted.
    pub namespace_deletion: Option<String>,
    /// `Unknown` unless the query specifies a StorageClass.
    pub storage_class: Existence,
    /// The StorageClasses, with the default first. Only read if a claim's class may be missing.
    pub storage_classes: Option<Vec<String>>,
    /// Only read if the profile has a backup schedule.
    pub backup_job: Option<backup::BackupJob>,
    /// Whether it was read, and doesn't exist.
    pub is_backup_job_absent: bool,
    /// The parts of the journal that are valid and still apply. Empty unless `stored_journal` is
    /// present.
    pub journal: Journal,
    pub stored_journal: StoredJournal,
    /// The cluster's copy of the journal still records an operation that turned out to be over.
    pub has_spent_record: bool,
    /// mqctl's own ConfigMap with the saved evidence of an outage.
    pub evidence: Existence<ConfigMap>,
    /// Whether the start gate is holding pods back.
    pub pods_held_back: bool,
    /// The pods that the start gate's ConfigMap lists.
    pub held_pods: Vec<String>,
    /// The stored list of given-up brokers can't be true. `journal.given_up` has the corrected one.
    pub is_hold_record_damaged: bool,
    /// The helper pods that exist, which only a recovery looks for. They may belong to another
    /// mqctl process that is still running.
    pub helper_pods: Vec<String>,
    /// The broker pods whose names a helper pod has taken, so that they can't start. Only an
    /// interrupted install leaves any.
    pub placeholder_pods: Vec<String>,
    /// Claims left over from a deleted release that used another chart.
    pub former_claims: Vec<String>,
    /// There may be such claims, but the user isn't allowed to look for them.
    pub are_former_claims_hidden: bool,
    /// The StatefulSet's name in the deployed release, if the profile has a different one.
    pub renamed_from: Option<String>,
    /// The size of the cluster, if `kubectl scale` has removed the pods of some members. Only known
    /// if the query `counts_members`.
    pub size_before_scaling: Option<u32>,
    /// The Argo CD or Flux objects that manage the release. `status` and `doctor` only need
    /// `sync_objects`.
    pub git_syncs: Vec<GitSync>,

    /// `Unknown` if the query skipped Helm, or if the call failed in `status` or `doctor`.
    pub release: Existence<HelmRelease>,
    /// Whether a rollback of an interrupted upgrade may change the number of brokers.
    pub rollback_may_scale: bool,
    /// The requested permissions that the user doesn't have, such as `create statefulsets`. Also
    /// empty if the API server didn't respond.
    pub denied: Vec<String>,
    /// Used later to check that the release hasn't changed. `status` and `doctor` don't record one.
    pub baseline: Baseline,
    /// Who created each object that the query read by name.
    pub owners: Owners,

    /// `Unknown` until `fetch_events`, which only pays off if a pod isn't ready.
    pub events: Existence<Vec<Event>>,

    /// What `backup restore` will put on the volumes, for its install: their annotations.
    pub restored_annotations: Option<BTreeMap<String, String>>,
    /// Likewise, whether that backup's metadata is in Khepri.
    pub restores_khepri: Option<bool>,
}

/// Whether an object exists, and its content if that matters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Existence<T = ()> {
    Present(T),
    Missing,
    /// It wasn't read, for example because the user doesn't have permission.
    #[default]
    Unknown,
}

impl<T> Existence<T> {
    /// Wraps the result of a successful read.
    pub fn read(found: Option<T>) -> Self {
        found.map_or(Self::Missing, Self::Present)
    }

    pub fn get(&self) -> Option<&T> {
        match self {
            Self::Present(object) => Some(object),
            Self::Missing | Self::Unknown => None,
        }
    }

    pub fn is_present(&self) -> bool {
        matches!(self, Self::Present(_))
    }

    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Missing)
    }
}

impl<T> Existence<Vec<T>> {
    pub(crate) fn as_mut_slice(&mut self) -> &mut [T] {
        match self {
            Self::Present(items) => items,
            Self::Missing | Self::Unknown => &mut [],
        }
    }
}

impl ClusterState {
    pub(crate) fn tls_secret(&self, name: &str) -> Option<&TlsSecret> {
        self.tls_secrets.iter().find(|secret| secret.name == name)
    }

    /// Whether the release is installed but has no brokers, or has one that isn't ready.
    pub(crate) fn is_outage(&self) -> bool {
        self.release.is_present() && self.ready().count() < self.pods.len().max(1)
    }

    /// Whether mqctl's own Secret is known not to exist.
    pub(crate) fn lacks_secret(&self) -> bool {
        !self.secret_annotations.exists && !self.is_secret_hidden
    }

    pub fn stateful_set_spec(&self) -> Option<&StatefulSetSpec> {
        Some(&self.stateful_set.as_ref()?.spec)
    }

    pub fn client_ports(&self) -> &[ServicePort] {
        self.client_service.as_ref().map_or(&[], |service| &service.spec.ports)
    }

    pub fn pod_spec(&self) -> Option<&PodSpec> {
        self.stateful_set.as_ref().map(BrokerSet::pod_spec)
    }

    /// Whether the release has a StatefulSet or volumes, which may hold data from an earlier
    /// install.
    pub fn has_existing_data(&self) -> bool {
        self.stateful_set.is_some() || !self.claims.is_empty()
    }

    /// Whether the release's data is in Khepri, if that's known without asking a broker.
    pub(crate) fn uses_khepri(&self) -> Option<bool> {
        if !self.has_existing_data() {
            return self.restores_khepri;
        }

        let by_version = self.volume_image().and_then(Series::parse).and_then(Series::uses_khepri);
        by_version.or(self.journal.orderly_shutdown.map(|shutdown| shutdown.uses_khepri))
    }

    /// The chart that installed the release, if it isn't the profile's chart. Ignores a Helm record
    /// with no chart name.
    pub(crate) fn foreign_chart(&self, profile: &Profile) -> Option<&str> {
        if profile.discovered.is_some() {
            return None;
        }
        let release = self.release.get()?;

        // A failed revision's chart may never have reached the brokers.
        let running = self.stateful_set.as_ref().and_then(|set| set.chart.as_deref());
        let chart = running.filter(|_| release.failed()).unwrap_or(&release.chart);
        (!chart.is_empty() && !profile.uses_chart(chart)).then_some(chart)
    }

    pub fn migration(&self) -> Option<&Migration> {
        self.journal.migration.as_ref()
    }

    /// The strategy of an unfinished recovery.
    pub fn recovery(&self) -> Option<String> {
        Some(self.journal.recovery.as_ref()?.strategy.word().to_owned())
    }

    /// The pods that the profile or the StatefulSet requests.
    pub fn expected_pods(&self, names: &ResourceNames) -> Vec<String> {
        let replicas = self.stateful_set.as_ref().map_or(0, |set| set.replicas);
        let replicas = replicas.min(MAX_BROKERS) as usize;
        let more =
            (names.pods.len()..replicas).map(|ordinal| format!("{}-{ordinal}", names.stateful_set));
        names.pods.iter().cloned().chain(more).collect()
    }

    /// The pods whose broker container is running and can be queried.
    pub fn running(&self) -> impl Iterator<Item = &str> {
        self.pods.iter().filter(|pod| pod.is_running()).map(|pod| pod.name.as_str())
    }

    /// The pods that are serving clients.
    pub(crate) fn ready(&self) -> impl Iterator<Item = &str> {
        self.pods.iter().filter(|pod| pod.state == PodState::Ready).map(|pod| pod.name.as_str())
    }

    /// The names of the pods on unreachable nodes.
    pub(crate) fn lost_pods(&self) -> Vec<&str> {
        let lost = self.pods.iter().filter(|pod| pod.state == PodState::NodeLost);
        lost.map(|pod| pod.name.as_str()).collect()
    }

    /// The names of the pods whose broker container has restarted more than once.
    pub(crate) fn restarting_pods(&self) -> Vec<&str> {
        self.pods.iter().filter(|pod| pod.restarts > 1).map(|pod| pod.name.as_str()).collect()
    }

    /// The image tag that the volumes belong to. `None` if no broker could have written to them.
    pub fn volume_image(&self) -> Option<&str> {
        if let Some(booted) = &self.secret_annotations.booted {
            return Some(booted);
        }
        if let Some(serving) = self.oldest_tag(|pod| pod.state == PodState::Ready) {
            return Some(serving);
        }
        if let Some(intended) = &self.secret_annotations.tag
            && !self.never_ran()
        {
            return Some(intended);
        }

        // Without mqctl's annotations, the pods are the only evidence.
        self.oldest_tag(|pod| pod.is_running() || pod.restarts > 0)
    }

    /// During an upgrade the pods run two versions, and the older one counts.
    fn oldest_tag(&self, has_run: fn(&BrokerPod) -> bool) -> Option<&str> {
        self.pods
            .iter()
            .filter(|pod| has_run(pod))
            .filter_map(BrokerPod::tag)
            .min_by_key(|tag| Series::parse(tag))
    }

    /// Whether no broker could have run yet: this is the first revision, the volumes are new, and
    /// the image was never pulled.
    fn never_ran(&self) -> bool {
        let Some(set) = &self.stateful_set else { return false };

        let is_first_revision = self.release.get().is_some_and(|release| release.revision == "1");
        let has_new_volumes =
            self.claims.iter().all(|claim| claim.metadata.creation_timestamp >= set.created);
        let lacks_image = self
            .pods
            .iter()
            .all(|pod| matches!(pod.state, PodState::ImagePullFailed(_)) && pod.restarts == 0);

        // A later pod may have replaced one that ran for years, until its image was withdrawn.
        let seconds = |time: &str| time.parse().map_or(0, jiff::Timestamp::as_second);
        let has_original_pods = self.pods.iter().all(|pod| {
            seconds(&pod.object.metadata.creation_timestamp) <= seconds(&set.created) + 60
        });

        is_first_revision
            && has_new_volumes
            && has_original_pods
            && !self.pods.is_empty()
            && lacks_image
    }

    /// Whether this image tag is from a different RabbitMQ series than the volumes.
    pub(crate) fn is_other_series(&self, tag: &str) -> bool {
        self.volume_image().is_some_and(|existing| Series::parse(existing) != Series::parse(tag))
    }

    /// The image tag recorded on mqctl's Secret, falling back to the pods' tag.
    pub fn image_tag(&self) -> Option<&str> {
        self.secret_annotations.tag.as_deref().or_else(|| self.pods.iter().find_map(BrokerPod::tag))
    }
}
