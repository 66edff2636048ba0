//! The kinds of objects that mqctl changes.

use std::fmt;

use serde_json::Value;
use strum::EnumString;

use crate::kube::operator;
use crate::kube::permissions::Permission;

/// A namespaced kind, parsed from a manifest's `kind`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, strum::IntoStaticStr)]
pub enum Kind {
    ConfigMap,
    CronJob,
    Job,
    PersistentVolumeClaim,
    Pod,
    RabbitmqCluster,
    Role,
    RoleBinding,
    Secret,
    Service,
    ServiceAccount,
    StatefulSet,
}

impl Kind {
    /// Returns `None` for any other kind that a chart might contain.
    pub(crate) fn of(object: &Value) -> Option<Self> {
        super::kind(object).parse().ok()
    }

    pub(crate) fn named(self, name: &str) -> ObjectName {
        ObjectName { kind: self, name: name.to_owned() }
    }

    pub(crate) fn permission(self, verb: &'static str) -> Permission {
        match self {
            Self::ConfigMap => (verb, "", "configmaps"),
            Self::CronJob => (verb, "batch", "cronjobs"),
            Self::Job => (verb, "batch", "jobs"),
            Self::PersistentVolumeClaim => (verb, "", "persistentvolumeclaims"),
            Self::Pod => (verb, "", "pods"),
            Self::RabbitmqCluster => (verb, "rabbitmq.com", "rabbitmqclusters"),
            Self::Role => (verb, "rbac.authorization.k8s.io", "roles"),
            Self::RoleBinding => (verb, "rbac.authorization.k8s.io", "rolebindings"),
            Self::Secret => (verb, "", "secrets"),
            Self::Service => (verb, "", "services"),
            Self::ServiceAccount => (verb, "", "serviceaccounts"),
            Self::StatefulSet => (verb, "apps", "statefulsets"),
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
            Kind::RabbitmqCluster => write!(formatter, "{}/{}", operator::RESOURCE, self.name),
            kind => write!(formatter, "{}/{}", <&str>::from(kind).to_lowercase(), self.name),
        }
    }
}
