//! The Deployment, Job or other object that a pod belongs to.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::kube::objects::Metadata;
use crate::kube::target::Target;
use crate::text::Command;

/// `Display` prints it as `Deployment shop/checkout`. A pod without an owner is its own workload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Workload {
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Workload {
    /// Infers the workload from names, without another API call: a Deployment appends its template
    /// hash to the `ReplicaSet` name, and a `CronJob` appends the minutes since 1970 to the Job
    /// name.
    pub(crate) fn of_pod(pod: &Metadata) -> Self {
        let Some(owner) = pod.owner_references.first() else {
            return Self::new("Pod", &pod.namespace, &pod.name);
        };

        let (kind, name) = match (owner.kind.as_str(), owner.name.rsplit_once('-')) {
            ("ReplicaSet", Some((name, hash))) if pod.label("pod-template-hash") == Some(hash) => {
                ("Deployment", name)
            }
            ("Job", Some((name, minutes))) if minutes.parse().is_ok_and(is_recent_minute) => {
                ("CronJob", name)
            }
            (kind, _) => (kind, owner.name.as_str()),
        };
        Self::new(kind, &pod.namespace, name)
    }

    pub(crate) fn new(kind: &str, namespace: &str, name: &str) -> Self {
        Self { kind: kind.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Whether its pods run to completion.
    pub(crate) fn is_job(&self) -> bool {
        matches!(self.kind.as_str(), "Job" | "CronJob")
    }

    /// The command for a rolling restart. `None` for kinds that kubectl can't restart, since
    /// deleting such a pod could stop the application for good.
    pub(crate) fn restart(&self, cluster: &Target) -> Option<Command> {
        if !matches!(self.kind.as_str(), "Deployment" | "StatefulSet" | "DaemonSet") {
            return None;
        }

        let target = Target { namespace: self.namespace.clone(), ..cluster.clone() };
        let object = format!("{}/{}", self.kind.to_lowercase(), self.name);
        Some(target.kubectl(&["rollout", "restart", &object]))
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// Covers 2023 to 2065, and excludes date suffixes such as 20261229.
fn is_recent_minute(minutes: u32) -> bool {
    (28_000_000..50_000_000).contains(&minutes)
}
