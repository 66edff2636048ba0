//! The Secrets that a release's chart created, and who is in charge of them now.

use crate::error::Failure;
use crate::helm::manifest_diff::RESOURCE_POLICY;
use crate::kube::objects::{Metadata, SecretObject, rabbitmq_cluster};
use crate::kube::target::MANAGED_BY;
use crate::kube::target::{INSTANCE, RELEASE, Target};
use crate::kube::tools::Tools;
use crate::live::journal::Journal;

/// The annotations of controllers that can write to a Secret without becoming its owner.
const SYNC_ANNOTATIONS: [&str; 5] = [
    "reconcile.external-secrets.io/data-hash",
    "sealedsecrets.bitnami.com/managed",
    "sealedsecrets.bitnami.com/patch",
    "reflector.v1.k8s.emberstack.com/reflects",
    "replicator.v1.mittwald.de/replicate-from",
];

/// Fetches the ones that exist.
pub(crate) fn fetch(
    tools: &Tools,
    target: &Target,
    names: &[String],
) -> Result<Vec<SecretObject>, Failure> {
    tools.api(target).get_all(names).require()
}

pub(crate) fn names(secrets: &[SecretObject]) -> Vec<String> {
    secrets.iter().map(|secret| secret.metadata.name.clone()).collect()
}

pub(crate) fn is_from_chart(secret: &Metadata, target: &Target) -> bool {
    // Helm didn't add its annotation before version 3.2.
    let by_label = secret.label("heritage").and(secret.label("release"));
    secret.annotation("meta.helm.sh/release-name").or(by_label) == Some(&target.release)
}

/// Whether mqctl kept this Secret for applications. The journal can be forged, so the Secret itself
/// has to confirm it.
pub(crate) fn is_kept(secret: &Metadata, target: &Target, journal: &Journal) -> bool {
    let was_restored_by_recovery = secret.label(MANAGED_BY) == Some("mqctl")
        && secret.label(RELEASE).or(secret.label(INSTANCE)) == Some(&target.release);

    journal.replaced_secrets.contains(&secret.name)
        && secret.annotation(RESOURCE_POLICY) == Some("keep")
        && (is_from_chart(secret, target) || was_restored_by_recovery)
}

/// Whether something other than Helm, mqctl or the Cluster Operator maintains this Secret.
pub(crate) fn has_other_controller(secret: &Metadata) -> bool {
    let manager = secret.label(MANAGED_BY);

    secret.owner_references.iter().any(|owner| owner.kind != rabbitmq_cluster::KIND)
        || !matches!(manager, None | Some("Helm" | "Tiller" | "mqctl"))
        || SYNC_ANNOTATIONS.iter().any(|key| secret.annotation(key).is_some())
}
