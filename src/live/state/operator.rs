//! Release state that relates to the RabbitMQ Cluster Operator.

use super::ClusterState;
use crate::chart::VALUES_DIGEST;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects;
use crate::kube::objects::rabbitmq_cluster::{self, RabbitmqCluster};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::operator;
use crate::kube::target::Target;
use crate::profile::Profile;
use crate::text::{Command, mqctl};

impl ClusterState {
    /// Whether brokers are stopped or held back, which the operator would undo.
    pub(crate) fn needs_paused_operator(&self) -> bool {
        self.stateful_set.as_ref().is_none_or(|set| set.replicas == 0)
            || self.journal.stop.is_some()
            || self.journal.recovery.is_some()
    }

    /// Whether the RabbitmqCluster exists. A query by label misses one that Helm has not adopted
    /// yet.
    pub(crate) fn has_rabbitmq_cluster(&self) -> bool {
        let owns_stateful_set = self.stateful_set.as_ref().is_some_and(|set| {
            objects::parse::<StatefulSet>(&set.manifest)
                .is_ok_and(|set| set.metadata.is_owned_by(rabbitmq_cluster::KIND))
        });
        self.rabbitmq_cluster.is_some() || owns_stateful_set
    }

    /// Whether the RabbitmqCluster exists without a Helm release.
    pub(crate) fn needs_adoption(&self) -> bool {
        self.has_rabbitmq_cluster() && self.release.is_missing()
    }

    /// Whether the operator stopped the brokers. If so, it also wrote a configuration that they
    /// can't boot with.
    pub(crate) fn is_stopped_by_operator(&self) -> bool {
        self.rabbitmq_cluster.as_ref().is_some_and(|cluster| cluster.replicas() == 0)
            && self.stateful_set.is_some()
            && self.journal.stop.is_none()
    }

    /// The command that starts a release with zero replicas.
    pub(crate) fn start_command(&self, profile: &Profile) -> Command {
        let command = if self.is_stopped_by_operator() { "upgrade" } else { "start" };
        mqctl![command, profile.name]
    }

    pub(crate) fn is_operator_paused(&self) -> bool {
        self.rabbitmq_cluster.as_ref().is_some_and(RabbitmqCluster::is_paused)
    }

    /// Whether the StatefulSet's replica count and values digest match the RabbitmqCluster's.
    pub(crate) fn is_reconciled(&self) -> bool {
        let (Some(cluster), Some(set)) = (&self.rabbitmq_cluster, &self.stateful_set) else {
            return false;
        };
        cluster.replicas() == u64::from(set.replicas)
            && cluster.stateful_set_annotation(VALUES_DIGEST) == set.values_digest.as_deref()
    }

    /// The volume claims that Kubernetes would delete together with the RabbitmqCluster.
    pub(crate) fn owned_claims(&self) -> Vec<&str> {
        self.claims
            .iter()
            .filter(|claim| claim.metadata.is_owned_by(rabbitmq_cluster::KIND))
            .map(|claim| claim.metadata.name.as_str())
            .collect()
    }
}

/// The error for a cluster without the RabbitmqCluster CRD.
pub(crate) fn not_installed(target: &Target) -> Failure {
    let text = "the RabbitMQ Cluster Operator is not installed in this cluster";

    // kubectl rejects a manifest whose objects are outside the namespace on its command line.
    let target = Target { namespace: operator::NAMESPACE.to_owned(), ..target.clone() };
    let install = target.kubectl(&["apply", "--filename", operator::MANIFEST]);
    Failure::before_changes(ErrorKind::Mismatch, text)
        .hint(install.comment("as a cluster administrator"))
        .code(ErrorCode::Operator)
}

/// The command that shows whether the operator is running.
pub(crate) fn show_pods(target: &Target) -> Command {
    target.kubectl(&["get", "pods", "--all-namespaces", "--selector", operator::SELECTOR])
}
