//! Who owns an object in the cluster, and which owners an operation accepts.
//!
//! mqctl derives its object names from the release name, so a team may already be using one of
//! them. Other names come from annotations that anyone in the namespace can edit. A matching name
//! is therefore never enough to justify overwriting or deleting an object.

use std::collections::BTreeMap;

use serde_json::Value;

use super::annotations::BINDING_OF;
use super::kubectl::VOLUME_READER_LABEL;
use super::objects::{self, Metadata, rabbitmq_cluster};
use super::op::Affected;
use super::read::{Objects, Read};
use super::target::{INSTANCE, MANAGED_BY, RELEASE, Target};

/// Who created an object, according to its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Owner {
    /// mqctl, with the release name if the object records one.
    Mqctl {
        release: Option<String>,
        has_old_labels: bool,
    },
    /// Helm or the operator, with the release name.
    Chart(String),
    Other,
}

impl Owner {
    fn of(object: &Value) -> Self {
        let Ok(metadata) = objects::parse::<Metadata>(&object["metadata"]) else {
            return Self::Other;
        };
        let label = |key: &str| metadata.label(key);

        let cluster = metadata.owner_references.iter().find(|it| it.kind == rabbitmq_cluster::KIND);
        let operator_release = cluster.map(|owner| owner.name.as_str());
        let helm_release = metadata.annotation("meta.helm.sh/release-name");
        let helm_2_release = label("heritage").and(label("release"));
        let record_release = if label("owner") == Some("helm") { label("name") } else { None };
        let chart_release = operator_release.or(helm_release).or(helm_2_release).or(record_release);

        // Older PVCs never had the usual labels, and a copied Secret may have lost them.
        let is_by_mqctl = match label(MANAGED_BY) {
            Some(manager) => manager == "mqctl",
            None if chart_release.is_some() => false,
            None => has_mqctl_key(&metadata.labels) || has_mqctl_key(&metadata.annotations),
        };
        // A binding's Secret belongs to the application, whatever its name.
        if is_by_mqctl && metadata.annotation(BINDING_OF).is_none() {
            let release = [RELEASE, VOLUME_READER_LABEL, INSTANCE].into_iter().find_map(label);
            let has_old_labels = label(MANAGED_BY).is_some() && label(INSTANCE) == release;
            return Self::Mqctl { release: release.map(str::to_owned), has_old_labels };
        }

        chart_release.map_or(Self::Other, |release| Self::Chart(release.to_owned()))
    }
}

fn has_mqctl_key(map: &BTreeMap<String, String>) -> bool {
    map.keys().any(|key| key.starts_with("mqctl/"))
}

/// The owners of the objects that mqctl looked up, keyed by namespace and a name such as
/// `secret/prodmq`. `None` means that the object doesn't exist.
#[derive(Clone, Debug, Default)]
pub struct Owners(BTreeMap<(String, String), Option<Owner>>);

impl Owners {
    /// Records the result of reading objects by name.
    pub(crate) fn note(&mut self, target: &Target, objects: &Objects) {
        for (name, read) in &objects.0 {
            let owner = match read {
                Read::Found(found) => found.first().map(Owner::of),
                Read::Absent => None,
                Read::Unknown(_) => continue,
            };
            self.0.insert((target.namespace.clone(), name.clone()), owner);
        }
    }

    /// Whether the operation may go ahead: the object is missing, or has the expected owner. `None`
    /// if mqctl hasn't read it.
    pub(crate) fn allow(&self, affected: &Affected) -> Option<bool> {
        let Affected { target, object, may_be_of_chart } = affected;
        let owner = self.0.get(&(target.namespace.clone(), object.to_string()))?;

        Some(match owner {
            None | Some(Owner::Mqctl { release: None, .. }) => true,
            Some(Owner::Mqctl { release: Some(release), .. }) => *release == target.release,
            Some(Owner::Chart(release)) => *may_be_of_chart && *release == target.release,
            Some(Owner::Other) => false,
        })
    }

    /// Whether any of mqctl's objects for this release still has an earlier version's labels.
    pub(crate) fn has_old_labels(&self, target: &Target) -> bool {
        let old = Owner::Mqctl { release: Some(target.release.clone()), has_old_labels: true };
        self.0.values().flatten().any(|owner| *owner == old)
    }
}
