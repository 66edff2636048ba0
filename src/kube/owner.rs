//! Who an object in the cluster belongs to, and which owners an operation accepts.
//!
//! mqctl derives the names of its objects from the release name, so a team may already use one of
//! them. Other names come from annotations that anyone in the namespace can edit. A name alone is
//! therefore no reason to overwrite or delete an object.

use std::collections::BTreeMap;

use serde_json::Value;

use super::annotations::BINDING_OF;
use super::kubectl::{self, VOLUME_READER_LABEL};
use super::objects::{self, Kind, ObjectName, rabbitmq_cluster};
use super::target::{INSTANCE, Target};
use crate::system::process::{CommandOutput, CommandSpec};

pub(crate) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// Who has created an object, according to its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Owner {
    /// mqctl, for this release if the object names one.
    Mqctl(Option<String>),
    /// Helm or the operator, for this release.
    Chart(String),
    Other,
}

impl Owner {
    fn of(object: &Value) -> Self {
        let metadata = &object["metadata"];
        let label = |key: &str| metadata["labels"][key].as_str();

        let mut references = metadata["ownerReferences"].as_array().into_iter().flatten();
        let cluster = references.find(|owner| owner["kind"] == rabbitmq_cluster::KIND);
        let of_operator = cluster.and_then(|owner| owner["name"].as_str());
        let of_helm = objects::annotation(object, "meta.helm.sh/release-name");
        let of_helm_2 = label("heritage").and(label("release"));
        let of_record = label("name").filter(|_| label("owner") == Some("helm"));
        let of_chart = of_operator.or(of_helm).or(of_helm_2).or(of_record);

        // Volume claims must not have the usual labels, and a copy of a Secret may have lost them.
        let is_by_mqctl = match label(MANAGED_BY) {
            Some(manager) => manager == "mqctl",
            None if of_chart.is_some() => false,
            None => has_mqctl_key(&metadata["labels"]) || has_mqctl_key(&metadata["annotations"]),
        };
        // The Secret of a binding is the application's, whatever its name is.
        if is_by_mqctl && objects::annotation(object, BINDING_OF).is_none() {
            return Self::Mqctl(label(VOLUME_READER_LABEL).or(label(INSTANCE)).map(str::to_owned));
        }

        of_chart.map_or(Self::Other, |release| Self::Chart(release.to_owned()))
    }
}

fn has_mqctl_key(map: &Value) -> bool {
    map.as_object().is_some_and(|map| map.keys().any(|key| key.starts_with("mqctl/")))
}

/// An object that an operation overwrites, patches or deletes if it exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Affected {
    pub(crate) target: Target,
    pub(crate) object: ObjectName,
    /// Whether the object may also belong to the chart of the release, and not only to mqctl.
    pub(crate) may_be_of_chart: bool,
}

/// The owners of the objects that mqctl has asked for, by namespace and by a name such as
/// `secret/prodmq`. `None` means that the object doesn't exist.
#[derive(Clone, Debug, Default)]
pub struct Owners(BTreeMap<(String, String), Option<Owner>>);

impl Owners {
    /// Notes the reply to a call of [`kubectl::get`].
    pub(crate) fn note(&mut self, target: &Target, get: &CommandSpec, reply: &CommandOutput) {
        let key = |name: String| (target.namespace.clone(), name);

        // kubectl prints the objects that it may read, and an error for each of the others.
        for argument in &get.args {
            if let Some((_kind, name)) = argument.split_once('/')
                && !reply.stderr.contains(&format!("\"{name}\""))
            {
                self.0.insert(key(argument.clone()), None);
            }
        }

        for object in kubectl::items(reply) {
            if let Some(kind) = Kind::of(&object) {
                let name = kind.named(objects::name(&object)).to_string();
                self.0.insert(key(name), Some(Owner::of(&object)));
            }
        }
    }

    /// Whether the operation may go ahead: the object is missing, or has the expected owner. `None`
    /// if mqctl hasn't read it.
    pub(crate) fn allow(&self, affected: &Affected) -> Option<bool> {
        let Affected { target, object, may_be_of_chart } = affected;
        let owner = self.0.get(&(target.namespace.clone(), object.to_string()))?;

        Some(match owner {
            None | Some(Owner::Mqctl(None)) => true,
            Some(Owner::Mqctl(Some(release))) => *release == target.release,
            Some(Owner::Chart(release)) => *may_be_of_chart && *release == target.release,
            Some(Owner::Other) => false,
        })
    }
}
