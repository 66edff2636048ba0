//! What the state of a release says about the RabbitMQ Cluster Operator. Pure.

use super::{ClusterState, StatefulSet};
use crate::chart::VALUES_DIGEST;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::tools::kubectl::objects::rabbitmq_cluster::{self, RabbitmqCluster};
use crate::tools::kubectl::operator;
use crate::tools::target::Target;

impl StatefulSet {
    /// Returns whether brokers are stopped or held back, which the operator would undo.
    pub(crate) fn needs_paused_operator(&self) -> bool {
        self.replicas == 0 || self.stopped.is_some() || self.recovery.is_some()
    }
}

impl ClusterState {
    /// Returns whether the RabbitmqCluster exists. A query by label misses one that Helm has not adopted yet.
    pub(crate) fn has_rabbitmq_cluster(&self) -> bool {
        let owner =
            |set: &StatefulSet| set.manifest["metadata"]["ownerReferences"][0]["kind"] == rabbitmq_cluster::KIND;
        self.rabbitmq_cluster.is_some() || self.stateful_set.as_ref().is_some_and(owner)
    }

    /// Returns whether the RabbitmqCluster exists without a Helm release.
    pub(crate) fn needs_adoption(&self) -> bool {
        self.has_rabbitmq_cluster() && self.release.is_none()
    }

    /// Returns whether the operator has stopped the brokers. It has then written a configuration with which none boots.
    pub(crate) fn is_stopped_by_operator(&self) -> bool {
        self.rabbitmq_cluster.as_ref().is_some_and(|cluster| cluster.replicas() == 0)
            && self.stateful_set.as_ref().is_some_and(|set| set.stopped.is_none())
    }

    /// Returns the command that starts a release with zero replicas.
    pub(crate) fn start_command(&self, profile: &Profile) -> String {
        format!("mqctl {} {}", if self.is_stopped_by_operator() { "upgrade" } else { "start" }, profile.name)
    }

    pub(crate) fn is_operator_paused(&self) -> bool {
        self.rabbitmq_cluster.as_ref().is_some_and(RabbitmqCluster::is_paused)
    }

    /// Returns whether the StatefulSet has the replicas and the digest of the values that the RabbitmqCluster has.
    pub(crate) fn is_reconciled(&self) -> bool {
        let Some((cluster, set)) = self.rabbitmq_cluster.as_ref().zip(self.stateful_set.as_ref()) else { return false };
        cluster.replicas() == u64::from(set.replicas)
            && cluster.stateful_set_annotation(VALUES_DIGEST) == set.values_digest.as_deref()
    }

    /// Returns the volume claims that Kubernetes would delete together with the RabbitmqCluster.
    pub(crate) fn owned_claims(&self) -> Vec<&str> {
        let claims = self.claims.iter().map(|claim| &claim.metadata);
        claims.filter(|claim| claim.is_owned_by(rabbitmq_cluster::KIND)).map(|claim| claim.name.as_str()).collect()
    }
}

/// Returns the error for a cluster that does not know the kind RabbitmqCluster.
pub(super) fn not_installed(profile: &Profile) -> Failure {
    Failure::before_changes(ExitCode::Mismatch, "the RabbitMQ Cluster Operator is not installed in this cluster")
        .hint(format!("mqctl install {} --install-operator   # installs it for all namespaces", profile.name))
        .code(ErrorCode::Operator)
}

/// Returns the command that shows whether the operator runs.
pub(crate) fn show_pods(target: &Target) -> String {
    target.kubectl(&["get", "pods", "--all-namespaces", "--selector", operator::SELECTOR])
}
