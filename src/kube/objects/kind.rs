//! The kinds of objects that mqctl knows, and where the API server keeps each.

use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::Value;
use strum::{EnumIter, EnumString, IntoEnumIterator as _, IntoStaticStr};

/// A permission: verb, API group, resource.
pub type Permission = (&'static str, &'static str, &'static str);

/// A type that holds the fields that mqctl reads from one kind of object.
pub(crate) trait Resource: DeserializeOwned {
    const KIND: Kind;
}

/// Any other kind is written as `KIND.GROUP`, and looked up in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, EnumString, IntoStaticStr)]
pub enum Kind {
    ConfigMap,
    ControllerRevision,
    CronJob,
    DaemonSet,
    Deployment,
    EndpointSlice,
    Event,
    Ingress,
    Job,
    Lease,
    LimitRange,
    Namespace,
    NetworkPolicy,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
    PodDisruptionBudget,
    PriorityClass,
    RabbitmqCluster,
    ReplicaSet,
    ResourceQuota,
    Role,
    RoleBinding,
    RuntimeClass,
    Secret,
    Service,
    ServiceAccount,
    StatefulSet,
    StorageClass,
    ValidatingAdmissionPolicy,
}

impl Kind {
    /// The API version and the plural.
    pub(crate) fn location(self) -> (&'static str, &'static str) {
        match self {
            Self::ConfigMap => ("v1", "configmaps"),
            Self::ControllerRevision => ("apps/v1", "controllerrevisions"),
            Self::CronJob => ("batch/v1", "cronjobs"),
            Self::DaemonSet => ("apps/v1", "daemonsets"),
            Self::Deployment => ("apps/v1", "deployments"),
            Self::EndpointSlice => ("discovery.k8s.io/v1", "endpointslices"),
            Self::Event => ("v1", "events"),
            Self::Ingress => ("networking.k8s.io/v1", "ingresses"),
            Self::Job => ("batch/v1", "jobs"),
            Self::Lease => ("coordination.k8s.io/v1", "leases"),
            Self::LimitRange => ("v1", "limitranges"),
            Self::Namespace => ("v1", "namespaces"),
            Self::NetworkPolicy => ("networking.k8s.io/v1", "networkpolicies"),
            Self::Node => ("v1", "nodes"),
            Self::PersistentVolume => ("v1", "persistentvolumes"),
            Self::PersistentVolumeClaim => ("v1", "persistentvolumeclaims"),
            Self::Pod => ("v1", "pods"),
            Self::PodDisruptionBudget => ("policy/v1", "poddisruptionbudgets"),
            Self::PriorityClass => ("scheduling.k8s.io/v1", "priorityclasses"),
            Self::RabbitmqCluster => ("rabbitmq.com/v1beta1", "rabbitmqclusters"),
            Self::ReplicaSet => ("apps/v1", "replicasets"),
            Self::ResourceQuota => ("v1", "resourcequotas"),
            Self::Role => ("rbac.authorization.k8s.io/v1", "roles"),
            Self::RoleBinding => ("rbac.authorization.k8s.io/v1", "rolebindings"),
            Self::RuntimeClass => ("node.k8s.io/v1", "runtimeclasses"),
            Self::Secret => ("v1", "secrets"),
            Self::Service => ("v1", "services"),
            Self::ServiceAccount => ("v1", "serviceaccounts"),
            Self::StatefulSet => ("apps/v1", "statefulsets"),
            Self::StorageClass => ("storage.k8s.io/v1", "storageclasses"),
            Self::ValidatingAdmissionPolicy => {
                ("admissionregistration.k8s.io/v1", "validatingadmissionpolicies")
            }
        }
    }

    pub(crate) fn is_namespaced(self) -> bool {
        !matches!(
            self,
            Self::Namespace
                | Self::Node
                | Self::PersistentVolume
                | Self::PriorityClass
                | Self::RuntimeClass
                | Self::StorageClass
                | Self::ValidatingAdmissionPolicy
        )
    }

    /// Finds a kind that every cluster has, by a name such as `Pod`, `pod` or `pods`.
    pub(crate) fn built_in(name: &str) -> Option<Self> {
        let is_named =
            |kind: &Self| kind.location().1 == name || kind.as_str().eq_ignore_ascii_case(name);
        Self::iter().filter(|kind| *kind != Self::RabbitmqCluster).find(is_named)
    }

    /// Returns `None` for a cluster-scoped kind, and for any other that a chart might contain.
    pub(crate) fn of(object: &Value) -> Option<Self> {
        let kind: Self = super::kind(object).parse().ok()?;
        let is_same_group = api_version_of(object).is_none_or(|it| group_of(it) == kind.group());
        (kind.is_namespaced() && is_same_group).then_some(kind)
    }

    /// As in a manifest's `kind`.
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }

    fn group(self) -> &'static str {
        group_of(self.location().0)
    }

    pub(crate) fn named(self, name: &str) -> ObjectName {
        ObjectName { kind: self, name: name.to_owned() }
    }

    pub(crate) fn permission(self, verb: &'static str) -> Permission {
        (verb, self.group(), self.location().1)
    }

    /// How kubectl refers to all objects of this kind.
    pub(crate) fn plural(self) -> String {
        let (_, plural) = self.location();
        match self {
            Self::RabbitmqCluster => format!("{plural}.{}", self.group()),
            _ => plural.to_owned(),
        }
    }
}

/// An object in the release's namespace. It displays as a kubectl argument, such as `pod/prodmq-0`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectName {
    pub kind: Kind,
    pub name: String,
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::RabbitmqCluster => write!(formatter, "{}/{}", self.kind.plural(), self.name),
            kind => write!(formatter, "{}/{}", kind.as_str().to_lowercase(), self.name),
        }
    }
}

/// How a query refers to the object in this manifest, such as
/// `servicemonitor.monitoring.coreos.com/q`.
pub(crate) fn subject_of(manifest: &Value) -> String {
    let (kind, name) = (super::kind(manifest).to_lowercase(), super::name(manifest));
    let group = api_version_of(manifest).map_or("", group_of);

    if group.is_empty() || Kind::built_in(&kind).is_some_and(|known| known.group() == group) {
        format!("{kind}/{name}")
    } else {
        format!("{kind}.{group}/{name}")
    }
}

pub(crate) fn api_version_of(manifest: &Value) -> Option<&str> {
    manifest["apiVersion"].as_str()
}

/// Empty for the core group.
fn group_of(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tells_a_custom_resource_from_a_built_in_kind_with_the_same_name() {
        let [built_in, custom] = ["networking.k8s.io/v1", "projectcalico.org/v3"].map(|version| {
            json!({"apiVersion": version, "kind": "NetworkPolicy", "metadata": {"name": "q"}})
        });
        assert_eq!(subject_of(&built_in), "networkpolicy/q");
        assert_eq!(subject_of(&custom), "networkpolicy.projectcalico.org/q");
        assert_eq!([&built_in, &custom].map(Kind::of), [Some(Kind::NetworkPolicy), None]);
    }
}
