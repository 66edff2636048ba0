//! Builds a release's state from the objects that kubectl returned.

use serde_json::Value;

use super::{BrokerPod, BrokerSet, ClusterState, Existence, RetiredSecrets, SecretAnnotations};
use crate::chart::ResourceNames;
use crate::error::Failure;
use crate::kube::kubectl::VOLUME_READER_LABEL;
use crate::kube::objects::{self, ConfigMap, Namespace, SecretObject, Service, rabbitmq_cluster};
use crate::live::credentials::tls_secret::TlsSecret;
use crate::live::journal::StoredJournal;
use crate::live::recovery::{GIVEN_UP_KEY, HELD_KEY};
use crate::system::secret::{SecretKind, SecretStore};

/// Annotations that show `OpenShift` is assigning user IDs: a namespace's UID range, and the
/// security context constraint that admitted a pod.
const OPENSHIFT_ANNOTATIONS: [&str; 2] = ["openshift.io/sa.scc.uid-range", "openshift.io/scc"];

impl ClusterState {
    /// # Errors
    /// An object cannot be parsed.
    pub fn from_objects(objects: &[Value], names: &ResourceNames) -> Result<Self, Failure> {
        let mut state = Self::default();
        for object in objects {
            state.add_object(object, names)?;
        }

        state.retain_release_volumes(names);
        state.reconcile_journal();
        state.correct_given_up(names);
        if let Some(in_use) = &state.secret {
            state.retired.exclude_in_use(in_use);
        }
        Ok(state)
    }

    /// For a release whose journal is known to be absent.
    pub(crate) fn read_journal_annotations(&mut self, found: &[Value], names: &ResourceNames) {
        let find = |kind: &str, name: &str| {
            let is_it = |it: &&Value| objects::kind(it) == kind && objects::name(it) == name;
            found.iter().find(is_it).unwrap_or(&Value::Null)
        };

        let (secret, set) =
            (find("Secret", &names.secret), find("StatefulSet", &names.stateful_set));
        self.stored_journal = StoredJournal::without_config_map(secret, set);
        self.reconcile_journal();
    }

    /// Ignores objects that carry the release's label but that the chart created for other
    /// purposes.
    fn add_object(&mut self, object: &Value, names: &ResourceNames) -> Result<(), Failure> {
        self.assigns_users |=
            OPENSHIFT_ANNOTATIONS.iter().any(|key| objects::annotation(object, key).is_some());

        let name = objects::name(object);
        match objects::kind(object) {
            "StatefulSet" | "Deployment" if name == names.stateful_set => {
                self.stateful_set = Some(BrokerSet::read(object)?);
            }
            rabbitmq_cluster::KIND => self.rabbitmq_cluster = Some(objects::read(object)?),
            "Pod" if names.volume_readers.iter().any(|reader| name == reader) => {
                self.helper_pods.push(name.to_owned());
            }
            "Pod" if names.is_broker_pod(name) && is_helper_pod(object) => {
                self.placeholder_pods.push(name.to_owned());
            }
            "Pod" if names.is_broker_pod(name) => {
                self.add_pod(BrokerPod::read(object, &names.container)?);
            }
            "PersistentVolumeClaim" => self.claims.push(objects::read(object)?),
            "ConfigMap" if name == names.start_gate => {
                let ConfigMap { data, .. } = objects::read(object)?;
                let pods = |key| {
                    let lines = data.get(key).into_iter().flat_map(|list| list.lines());
                    lines.filter(|pod| names.is_broker_pod(pod)).map(str::to_owned).collect()
                };
                self.journal.given_up = pods(GIVEN_UP_KEY);
                self.held_pods = pods(HELD_KEY);
                self.pods_held_back = data.contains_key(HELD_KEY);
            }
            "ConfigMap" if name == names.journal => {
                self.stored_journal = StoredJournal::read(object);
            }
            "ConfigMap" if name == names.evidence => {
                self.evidence = Existence::Present(objects::read(object)?);
            }
            "Service" => self.add_service(objects::read(object)?, names),
            "Secret" => self.add_secret(object, names)?,
            "Lease" if name == names.lease => self.lease = Some(objects::read(object)?),
            "Namespace" => {
                self.namespace = Existence::Present(());
                self.namespace_deletion = objects::read::<Namespace>(object)?.deletion_blockers();
            }
            "StorageClass" => self.storage_class = Existence::Present(()),
            "CronJob" => self.backup_job = Some(objects::read(object)?),
            _ => {}
        }
        Ok(())
    }

    fn add_pod(&mut self, pod: BrokerPod) {
        if let Some(address) = &pod.object.status.host_ip
            && !self.nodes.contains(address)
        {
            self.nodes.push(address.clone());
        }
        self.pods.push(pod);
    }

    fn add_service(&mut self, service: Service, names: &ResourceNames) {
        let name = service.metadata.name.clone();
        if name == names.external_service {
            self.external = Some(service);
            return;
        }

        if name == names.headless_service() {
            self.hides_not_ready_pods |= service.hides_not_ready_pods();
        }
        if name == names.client_service() {
            self.client_service = Some(service.clone());
        }
        if !service.metadata.is_owned_by(rabbitmq_cluster::KIND) {
            self.service_without_operator = Some(name.clone());
        }
        if matches!(service.service_type(), "NodePort" | "LoadBalancer") {
            self.open_services.push(service);
        }
        self.services.push(name);
    }

    fn add_secret(&mut self, object: &Value, names: &ResourceNames) -> Result<(), Failure> {
        let name = objects::name(object);
        if name == names.secret {
            let secret = objects::read(object)?;
            self.secret_annotations = SecretAnnotations::from_secret(&secret);
            self.secret = Some(read_secret(&secret));
        } else if name == names.secret_values {
            self.secret_values = objects::read::<SecretObject>(object)?.texts();
        } else if name == names.user_passwords {
            self.user_passwords = Some(objects::read::<SecretObject>(object)?.texts());
        } else if name == names.retired {
            self.retired = RetiredSecrets::read(&objects::read(object)?);
        } else {
            self.tls_secrets.push(TlsSecret::from_secret(&objects::read(object)?));
        }
        Ok(())
    }
}

fn is_helper_pod(pod: &Value) -> bool {
    pod["metadata"]["labels"][VOLUME_READER_LABEL].is_string()
}

/// Reads the Erlang cookie and password from mqctl's Secret, including any pending rotation's.
pub(crate) fn read_secret(object: &SecretObject) -> SecretStore {
    let mut secrets = SecretStore::default();
    for kind in SecretKind::BOTH.into_iter().flat_map(|kind| [kind, kind.next()]) {
        if let Some(secret) = object.decode(kind.secret_key()) {
            secrets.insert(kind, secret);
        }
    }
    secrets
}
