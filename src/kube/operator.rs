//! The kubectl commands for the RabbitMQ Cluster Operator and a release's RabbitmqCluster.

use super::api::ApiError;
use super::kubectl::{call, patch_claims, patching};
use super::objects::Kind;
use super::objects::rabbitmq_cluster::PAUSE_LABEL;
use super::op::Op;
use super::read::Objects;
use super::target::Target;

/// The resource name to pass to kubectl.
pub const RESOURCE: &str = "rabbitmqclusters.rabbitmq.com";

/// The install manifest for the operator version that mqctl is tested with.
pub const MANIFEST: &str =
    "https://github.com/rabbitmq/cluster-operator/releases/download/v2.20.0/cluster-operator.yml";

/// The namespace that [`MANIFEST`] creates.
pub const NAMESPACE: &str = "rabbitmq-system";

/// Selects the operator's Deployment.
pub const SELECTOR: &str = "app.kubernetes.io/name=rabbitmq-cluster-operator";

/// The field manager that the operator uses when it writes back a normalized RabbitmqCluster.
pub const FIELD_MANAGER: &str = "manager";

/// Returns the release's RabbitmqCluster as `RESOURCE/NAME`.
pub fn object(target: &Target) -> String {
    format!("{RESOURCE}/{}", target.release)
}

/// Returns whether a read of [`object`] shows that the operator's CRD isn't installed.
pub fn is_missing(objects: &Objects) -> bool {
    objects.unknown().any(|(subject, error)| {
        subject.starts_with(RESOURCE) && matches!(error, ApiError::NoSuchKind(_))
    })
}

/// Tells the operator to leave the release's objects alone.
pub fn pause(target: &Target) -> Op {
    let args = ["label", &object(target), "--overwrite", &format!("{PAUSE_LABEL}=true")];
    patching(Kind::RabbitmqCluster, call(target, &args))
}

/// Waits up to 10 seconds for the operator to notice [`pause`]. By then, any reconciliation that
/// was in flight has finished.
pub fn wait_until_paused(target: &Target) -> Op {
    let reason = r#".status.conditions[?(@.type=="NoWarnings")].reason"#;
    let condition = format!("--for=jsonpath={{{reason}}}=reconciliation paused");

    let args = ["wait", &object(target), &condition, "--timeout", "10s"];
    Op::on_objects(call(target, &args), &["list", "watch"], &[Kind::RabbitmqCluster])
}

pub fn resume(target: &Target) -> Op {
    let args = ["label", &object(target), &format!("{PAUSE_LABEL}-")];
    patching(Kind::RabbitmqCluster, call(target, &args))
}

/// Removes all owner references from these PVCs, so that Kubernetes never garbage-collects them.
pub fn disown_claims(target: &Target, claims: &[&str]) -> Op {
    let patch = r#"{"metadata":{"ownerReferences":null}}"#;
    patch_claims(target, claims, &["--type", "merge", "--patch", patch])
}
