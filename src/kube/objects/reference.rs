//! The objects that must exist before Kubernetes will start a pod.

use std::fmt;

use strum::Display;

use super::container::Container;
use super::pod::{PodSpec, Volume};
use super::secret_use::SecretUse;
use super::stateful_set::StatefulSetSpec;
use crate::text::printable::one_line;

/// Displays as the manifest's `kind`.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReferencedKind {
    Secret,
    ConfigMap,
    PersistentVolumeClaim,
    ServiceAccount,
    PriorityClass,
    RuntimeClass,
}

/// A pod's dependency on an object, or on one of its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub kind: ReferencedKind,
    pub name: String,
    pub key: Option<String>,
    pub place: Place,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Variable { container: String, variable: String },
    EnvFrom { container: String },
    Volume(String),
    Field(String),
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let description = match self {
            Self::Variable { container, variable } => {
                format!("variable `{variable}` in container `{container}`")
            }
            Self::EnvFrom { container } => format!("`envFrom` in container `{container}`"),
            Self::Volume(volume) => format!("volume `{volume}`"),
            Self::Field(field) => format!("the pod's `{field}`"),
        };
        formatter.write_str(&one_line(&description))
    }
}

impl Reference {
    fn whole(kind: ReferencedKind, name: &str, place: Place) -> Self {
        Self { kind, name: name.to_owned(), key: None, place }
    }

    /// Returns `None` if the reference is optional.
    fn required(kind: ReferencedKind, used: SecretUse<'_>, place: Place) -> Option<Self> {
        let key = used.key.map(str::to_owned);
        (!used.is_optional).then(|| Self { key, ..Self::whole(kind, used.secret, place) })
    }

    /// Returns a string such as `Secret/ldap`, which also works as a kubectl argument.
    pub fn object(&self) -> String {
        format!("{}/{}", self.kind, self.name)
    }
}

impl StatefulSetSpec {
    /// Returns the objects that the pods require. `imagePullSecrets` don't count, because the
    /// kubelet still tries to pull if one is missing.
    pub fn references(&self) -> Vec<Reference> {
        let pod = &self.template.spec;
        let mut references: Vec<_> = pod.all_containers().flat_map(env_references).collect();

        // The controller overrides any volume with the same name as a claim template.
        let templates = self.claim_names();
        for volume in pod.volumes.iter().filter(|it| !templates.contains(&it.name.as_str())) {
            references.extend(volume_references(pod, volume));
        }

        let account = pod.service_account_name.as_ref().or(pod.service_account.as_ref());
        let fields = [
            (ReferencedKind::ServiceAccount, "serviceAccountName", account),
            (ReferencedKind::PriorityClass, "priorityClassName", pod.priority_class_name.as_ref()),
            (ReferencedKind::RuntimeClass, "runtimeClassName", pod.runtime_class_name.as_ref()),
        ];
        for (kind, field, name) in fields {
            let place = Place::Field(field.to_owned());
            references.extend(name.map(|name| Reference::whole(kind, name, place)));
        }

        references.retain(|reference| !reference.name.is_empty());
        references
    }
}

impl PodSpec {
    /// Whether the pod has a Secrets Store CSI volume. That driver doesn't create its Secrets until
    /// a pod mounts the volume.
    pub fn creates_secrets(&self) -> bool {
        let mut drivers = self.volumes.iter().filter_map(|volume| volume.other.get("csi"));
        drivers.any(|csi| csi["driver"] == "secrets-store.csi.k8s.io")
    }
}

fn env_references(container: &Container) -> Vec<Reference> {
    let sources = [
        (ReferencedKind::Secret, container.secret_variables()),
        (ReferencedKind::ConfigMap, container.config_map_variables()),
    ];

    let mut references = Vec::new();
    for (kind, uses) in sources {
        for used in uses {
            let container = container.name.clone();
            let place = match used.key {
                Some(_) => Place::Variable { container, variable: used.name.to_owned() },
                None => Place::EnvFrom { container },
            };
            references.extend(Reference::required(kind, used, place));
        }
    }
    references
}

fn volume_references(pod: &PodSpec, volume: &Volume) -> Vec<Reference> {
    let place = || Place::Volume(volume.name.clone());

    // The scheduler needs every claim, but the kubelet skips a volume that no container mounts.
    if let Some(claim) = volume.claim() {
        return vec![Reference::whole(ReferencedKind::PersistentVolumeClaim, claim, place())];
    }
    let mut mounts = pod.all_containers().flat_map(|container| &container.volume_mounts);
    if !mounts.any(|mount| mount.name == volume.name) {
        return Vec::new();
    }

    let mut references = Vec::new();
    for used in volume.secret_files().into_iter().chain(volume.driver_secret()) {
        references.extend(Reference::required(ReferencedKind::Secret, used, place()));
    }
    for used in volume.config_map_files() {
        references.extend(Reference::required(ReferencedKind::ConfigMap, used, place()));
    }
    references
}
