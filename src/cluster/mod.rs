//! The state of a release in the cluster at one moment. Pure: `observe` fetches the objects, and this file reads them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::chart::{ResourceNames, SecretField};
use crate::error::Failure;
use crate::profile::Profile;
use crate::recovery::in_progress::RecoveryInProgress;
use crate::tools::helm::{HelmRelease, record};
use crate::tools::kubectl::annotations::{BOOTED_TAG, DELETED_BROKERS, Migration, PROTECTED};
use crate::tools::kubectl::objects::pod::PodSpec;
use crate::tools::kubectl::objects::stateful_set::StatefulSetSpec;
use crate::tools::kubectl::objects::{self, ConfigMap, Event, Namespace, SecretObject, Service};
use crate::tools::rabbitmq::versions::Series;
use crate::tools::secret::references::SecretValues;
use crate::tools::secret::{SecretKind, SecretStore};

use crate::tools::kubectl::lease_object::Lease;
use crate::tools::kubectl::rebuild_note::REBUILD;
use crate::tools::target::Target;
pub use baseline::Baseline;
pub use helm_records::UnusableRecord;
pub use objects::VolumeClaim;
pub use pod::{Pod, PodState};
pub use retired::RetiredSecrets;
pub use scaled_to_zero::ScaledToZero;
pub use stateful_set::StatefulSet;
use tls_secret::TlsSecret;

mod baseline;
pub(crate) mod chart_match;
pub(crate) mod events;
pub mod external_service;
pub(crate) mod helm_records;
pub mod install_options;
pub(crate) mod observe;
pub(crate) mod operator;
pub(crate) mod ownership;
pub(crate) mod permissions;
pub(crate) mod pod;
pub mod pod_secrets;
mod pod_template;
pub mod preview;
pub(crate) mod probe_login;
pub(crate) mod queue_type;
mod readable;
mod rebuild;
pub(crate) mod render;
pub(crate) mod retired;
mod scaled_to_zero;
pub(crate) mod secret_readers;
mod stateful_set;
#[cfg(test)]
mod tests;
pub mod tls_secret;
pub mod users;
mod volume_claim;

/// Whether an object exists. `Unknown` if the user lacks the permission to read it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Existence {
    Present,
    Missing,
    #[default]
    Unknown,
}

impl ClusterState {
    pub fn stateful_set_spec(&self) -> Option<&StatefulSetSpec> {
        Some(&self.stateful_set.as_ref()?.spec)
    }

    pub fn pod_spec(&self) -> Option<&PodSpec> {
        self.stateful_set.as_ref().map(StatefulSet::pod_spec)
    }

    /// Returns the chart that installed the release, if it is not the profile's chart. A Helm record that names no
    /// chart is ignored.
    pub(crate) fn foreign_chart(&self, profile: &Profile) -> Option<&str> {
        let chart = self.release.as_ref()?.chart.as_str();
        (!chart.is_empty() && !profile.uses_chart(chart)).then_some(chart)
    }

    /// Returns the cluster to which the messages are being moved.
    pub fn migration(&self) -> Option<&Migration> {
        self.stateful_set.as_ref()?.migration.as_ref()
    }

    /// Returns the names of the pods whose broker container has restarted more than once.
    pub(crate) fn restarting_pods(&self) -> Vec<&str> {
        self.pods.iter().filter(|pod| pod.restarts > 1).map(|pod| pod.name.as_str()).collect()
    }

    /// Returns the strategy of an unfinished recovery: from the annotation of the StatefulSet, or else from mqctl's
    /// ConfigMap, because a recovery may have deleted the StatefulSet.
    pub fn recovery(&self) -> Option<String> {
        let marked = self.stateful_set.as_ref().and_then(|set| set.recovery.clone());
        marked.or_else(|| Some(RecoveryInProgress::read(self.evidence.as_ref()?)?.strategy.word().to_owned()))
    }
}

/// The annotation of mqctl's Secret with the image tag that the volumes were created for. It remains after the release
/// is deleted.
pub const IMAGE_TAG: &str = "mqctl/image-tag";
/// The annotation of mqctl's Secret with the names of the chart's own Secrets that mqctl deletes when every pod has
/// been replaced.
pub const REPLACED_SECRETS_ANNOTATION: &str = "mqctl/outgoing-secrets";

/// The annotation of mqctl's Secret during a rotation that gives the new password to the pods before the brokers have
/// it. It lists the uids of the pods that still have the old password, because their probes log in with it.
pub const ROTATING_ANNOTATION: &str = "mqctl/rotating";

/// The annotation of mqctl's Secret with the uids of the pods that an upgrade has to restart, because their
/// configuration changes and the chart does not restart them.
pub const OUTDATED_PODS_ANNOTATION: &str = "mqctl/outdated-pods";

/// The annotation of mqctl's Secret with the other Secrets that had the password at a rotation, each as `SECRET/KEY`.
pub const COPIES_ANNOTATION: &str = "mqctl/password-copies";

/// The metadata of mqctl's own Secret: everything except the secrets themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretAnnotations {
    /// Whether the Secret exists.
    pub exists: bool,
    pub username: Option<String>,
    pub tag: Option<String>,
    pub booted: Option<String>,
    /// The keys of its data.
    pub keys: Vec<String>,
    /// The chart's own Secrets that mqctl keeps until every pod has been replaced.
    pub outgoing: Vec<String>,
    /// The uids of the pods that existed before an unfinished rotation.
    pub rotating: Option<Vec<String>>,
    /// The uids of the pods that existed before the last change of their configuration.
    pub outdated_pods: Vec<String>,
    /// The keys of other Secrets that had the password at a rotation.
    pub password_copies: Vec<String>,
    /// The note of the last rebuild.
    pub rebuild: Option<String>,
    /// Whether a profile with `protected: true` has been applied.
    pub is_protected: bool,
    /// The number of brokers that the release had when it was deleted.
    pub deleted_brokers: Option<u32>,
}

impl SecretAnnotations {
    /// Returns whether the Secret has these additional keys, which the chart reads.
    pub(crate) fn has_keys(&self, keys: &[(String, SecretField)]) -> bool {
        keys.iter().all(|(key, _)| self.keys.contains(key))
    }

    fn from_secret(secret: &SecretObject) -> Self {
        let username = secret.data.get("username").and_then(|data| STANDARD.decode(data).ok());
        let annotation = |key: &str| secret.metadata.annotations.get(key).cloned();
        let list = |key: &str| annotation(key).map(|list| list.split(',').map(str::to_owned).collect());
        Self {
            exists: true,
            username: username.and_then(|bytes| String::from_utf8(bytes).ok()),
            tag: annotation(IMAGE_TAG),
            booted: annotation(BOOTED_TAG),
            keys: secret.data.keys().cloned().collect(),
            outgoing: list(REPLACED_SECRETS_ANNOTATION).unwrap_or_default(),
            rotating: list(ROTATING_ANNOTATION),
            outdated_pods: list(OUTDATED_PODS_ANNOTATION).unwrap_or_default(),
            password_copies: list(COPIES_ANNOTATION).unwrap_or_default(),
            rebuild: annotation(REBUILD),
            is_protected: annotation(PROTECTED).is_some(),
            deleted_brokers: annotation(DELETED_BROKERS).and_then(|number| number.parse().ok()),
        }
    }
}

/// Annotations by which `OpenShift` shows that it assigns user ids: the range of a namespace, and the security context
/// constraint that accepted a pod.
const OPENSHIFT_ANNOTATIONS: [&str; 2] = ["openshift.io/sa.scc.uid-range", "openshift.io/scc"];

/// Everything that `observe` fetched about one release.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub struct ClusterState {
    pub release: Option<HelmRelease>,
    pub stateful_set: Option<StatefulSet>,
    /// Only releases with `chart: operator` have one.
    pub rabbitmq_cluster: Option<objects::rabbitmq_cluster::RabbitmqCluster>,
    pub pods: Vec<Pod>,
    pub claims: Vec<VolumeClaim>,
    /// The claims that the release had with another chart. Only a new installation looks for them.
    pub former_claims: Vec<String>,
    pub services: Vec<String>,
    /// One of the `services` that no RabbitmqCluster owns.
    pub service_without_operator: Option<String>,
    /// The ports of the Service for clients inside the cluster.
    pub client_ports: Vec<objects::ServicePort>,
    /// The Service with the name of mqctl's external Service, even if another program created it.
    pub external: Option<Service>,
    /// The chart's Services that clients outside the cluster can reach.
    pub open_services: Vec<Service>,
    /// The addresses of the Kubernetes nodes that the brokers run on.
    pub nodes: Vec<String>,
    /// The metadata of mqctl's own Secret.
    pub secret_annotations: SecretAnnotations,
    /// The secrets in mqctl's own Secret; `None` if it does not exist.
    pub secret: Option<SecretStore>,
    /// The secret values in mqctl's Secret for them.
    pub secret_values: SecretValues,
    /// The secrets that the release had before its present ones.
    pub retired: RetiredSecrets,
    /// The certificates in all other Secrets that were read.
    pub tls_secrets: Vec<TlsSecret>,
    /// The Secrets with copies of Helm's release records, which mqctl made before it repaired them.
    pub copies: Vec<String>,
    /// A release record that Helm cannot use. Only `doctor` looks for it.
    pub unusable_record: Option<UnusableRecord>,
    /// The Lease of the mqctl process that is changing the release.
    pub lease: Option<Lease>,
    pub namespace: Existence,
    /// Whether the platform assigns the user ids of a namespace and refuses all others.
    pub assigns_users: bool,
    /// What the deletion of the namespace waits for, as Kubernetes reports it; `None` if it is not being deleted.
    pub namespace_deletion: Option<String>,
    pub storage_class: Existence,
    /// The StorageClasses that exist. They are fetched only if the requested one does not exist.
    pub storage_classes: Option<Vec<String>>,
    /// mqctl's own ConfigMap with the saved evidence of an outage.
    pub evidence: Option<ConfigMap>,
    /// Whether a rollback of an interrupted upgrade may change the number of brokers.
    pub rollback_may_scale: bool,
    /// The events of the namespace. Only `doctor` fetches them, and only if a pod is not ready.
    pub events: Vec<Event>,
    /// Whether the start gate holds pods back.
    pub pods_held_back: bool,
    /// Whether the headless Service publishes only ready pods.
    pub hides_not_ready_pods: bool,
    /// Helper pods that read volumes for an earlier mqctl process. They remained because it was killed.
    pub leftover_readers: Vec<String>,
    /// The permissions that the plan needs and the user lacks, such as `create statefulsets`.
    pub denied: Vec<String>,
    /// The state of the profile's `users`. Only `install`, `upgrade` and `plan` fetch it.
    pub users: Option<users::UserState>,
    /// Tells later whether the release is still in this state.
    pub baseline: Baseline,
}

impl ClusterState {
    /// Reads the state from these objects.
    ///
    /// # Errors
    /// An object cannot be parsed.
    pub fn from_objects(objects: &[Value], names: &ResourceNames) -> Result<Self, Failure> {
        let mut state = Self::default();
        for object in objects {
            state.add_object(object, names)?;
        }
        state.retain_release_volumes(names);
        if let Some(in_use) = &state.secret {
            state.retired.exclude_in_use(in_use);
        }
        Ok(state)
    }

    /// Returns the pods that the profile or the StatefulSet requests.
    pub fn expected_pods(&self, names: &ResourceNames) -> Vec<String> {
        let replicas = self.stateful_set.as_ref().map_or(0, |set| set.replicas as usize);
        let more = (names.pods.len()..replicas).map(|n| format!("{}-{n}", names.stateful_set));
        names.pods.iter().cloned().chain(more).collect()
    }

    /// Adds one object to the state. Other objects with the release's label, which the chart created for other
    /// purposes, are ignored.
    fn add_object(&mut self, object: &Value, names: &ResourceNames) -> Result<(), Failure> {
        let name = objects::name(object);
        let is = |other: &str| name == other;
        self.assigns_users |= OPENSHIFT_ANNOTATIONS.iter().any(|key| objects::annotation(object, key).is_some());
        match objects::kind(object) {
            "StatefulSet" if is(&names.stateful_set) => self.stateful_set = Some(StatefulSet::read(object)?),
            objects::rabbitmq_cluster::KIND => self.rabbitmq_cluster = Some(objects::read(object)?),
            "Pod" if names.volume_readers.iter().any(|reader| is(reader)) => {
                self.leftover_readers.push(name.to_owned());
            }
            "ConfigMap" if is(&names.start_gate) => self.pods_held_back = true,
            "ConfigMap" if is(&names.evidence) => self.evidence = Some(objects::read(object)?),
            "Pod" if names.is_broker_pod(name) => {
                let pod = Pod::read(object, &names.container)?;
                self.nodes.extend(pod.object.status.host_ip.clone().filter(|node| !self.nodes.contains(node)));
                self.pods.push(pod);
            }
            "PersistentVolumeClaim" => self.claims.push(objects::read(object)?),
            "Service" if is(&names.external_service) => self.external = Some(objects::read(object)?),
            "Service" => {
                let service: Service = objects::read(object)?;
                self.hides_not_ready_pods |= is(names.headless_service()) && service.hides_not_ready_pods();
                if !service.metadata.is_owned_by(objects::rabbitmq_cluster::KIND) {
                    self.service_without_operator = Some(name.to_owned());
                }
                if is(names.client_service()) {
                    self.client_ports.clone_from(&service.spec.ports);
                }
                self.open_services
                    .extend(matches!(service.service_type(), "NodePort" | "LoadBalancer").then_some(service));
                self.services.push(name.to_owned());
            }
            "Secret" if is(&names.secret) => {
                let secret = objects::read(object)?;
                self.secret_annotations = SecretAnnotations::from_secret(&secret);
                self.secret = Some(read_secret(&secret));
            }
            "Secret" if is(&names.secret_values) => self.secret_values = objects::read::<SecretObject>(object)?.texts(),
            "Secret" if is(&names.retired) => self.retired = RetiredSecrets::read(&objects::read(object)?),
            "Secret" if name.starts_with(&record::copies_of(&names.lease)) => self.copies.push(name.to_owned()),
            "Secret" => self.tls_secrets.push(TlsSecret::from_secret(&objects::read(object)?)),
            "Lease" if is(&names.lease) => self.lease = Some(objects::read(object)?),
            "Namespace" => {
                self.namespace = Existence::Present;
                self.namespace_deletion = objects::read::<Namespace>(object)?.deletion_blockers();
            }
            "StorageClass" => self.storage_class = Existence::Present,
            "Event" => self.events.push(objects::read(object)?),
            _ => {}
        }
        Ok(())
    }

    /// Returns the pods whose broker container runs, so that mqctl can ask the broker.
    pub fn running(&self) -> impl Iterator<Item = &str> {
        self.pods.iter().filter(|pod| pod.is_running()).map(|pod| pod.name.as_str())
    }

    /// Returns the pods that serve clients.
    pub(crate) fn ready(&self) -> impl Iterator<Item = &str> {
        self.pods.iter().filter(|pod| pod.state == PodState::Ready).map(|pod| pod.name.as_str())
    }

    /// Returns the tag of the image that the volumes belong to; `None` if no broker can have written to them.
    pub fn volume_image(&self) -> Option<&str> {
        let intended = self.secret_annotations.tag.as_deref().filter(|_| !self.never_ran());
        // Without mqctl's notes, only the pods tell. During an upgrade their oldest version counts.
        let oldest = |has_run: fn(&Pod) -> bool| {
            self.pods.iter().filter(|pod| has_run(pod)).filter_map(Pod::tag).min_by_key(|tag| Series::parse(tag))
        };
        let booted = self.secret_annotations.booted.as_deref().or_else(|| oldest(|pod| pod.state == PodState::Ready));
        booted.or(intended).or_else(|| oldest(|pod| pod.is_running() || pod.restarts > 0))
    }

    /// Returns whether this image tag has another series of RabbitMQ than the volumes.
    pub(crate) fn is_other_series(&self, tag: &str) -> bool {
        self.volume_image().is_some_and(|existing| Series::parse(existing) != Series::parse(tag))
    }

    /// Returns the image tag that mqctl's Secret contains, or else the tag of the pods.
    pub fn image_tag(&self) -> Option<&str> {
        self.secret_annotations.tag.as_deref().or_else(|| self.pods.iter().find_map(Pod::tag))
    }

    /// Returns whether no broker can have run yet: it is the first revision, its volumes are new, and its image was
    /// never pulled.
    fn never_ran(&self) -> bool {
        let without_image = |pod: &Pod| matches!(pod.state, PodState::ImagePullFailed(_)) && pod.restarts == 0;
        let first = self.release.as_ref().is_some_and(|r| r.revision == "1");
        let new = |set: &StatefulSet| self.claims.iter().all(|claim| claim.metadata.creation_timestamp >= set.created);
        first
            && !self.pods.is_empty()
            && self.pods.iter().all(without_image)
            && self.stateful_set.as_ref().is_some_and(new)
    }

    /// Returns whether the release has a StatefulSet or volumes. Volumes count because they may contain data of an
    /// earlier installation.
    pub fn has_existing_data(&self) -> bool {
        self.stateful_set.is_some() || !self.claims.is_empty()
    }
}

fn read_secret(object: &SecretObject) -> SecretStore {
    let mut secrets = SecretStore::default();
    for name in SecretKind::BOTH.into_iter().flat_map(|name| [name, name.next()]) {
        if let Some(secret) = object.decode(name.secret_key()) {
            secrets.insert(name, secret);
        }
    }
    secrets
}
