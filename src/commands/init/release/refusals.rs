//! The errors for releases that cannot be imported, each with the reason. Pure.

use serde_json::Value;

use crate::chart::EmbeddedChart;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::tools::helm::{HelmRelease, Revision};
use crate::tools::kubectl::objects::{self, rabbitmq_cluster, stateful_set::StatefulSet};
use crate::tools::target::Target;

fn refusal(text: &str) -> Failure {
    Failure::before_changes(ExitCode::Mismatch, text)
}

/// Returns the error for a release that does not exist. It lists the existing ones, or names the cluster operator as
/// the owner.
pub(super) fn not_found(target: &Target, releases: &[HelmRelease], sets: &[Value]) -> Failure {
    let Target { release, namespace, .. } = target;
    if sets.iter().any(|set| owned_by_operator(set, release)) {
        return operator(target);
    }
    let names: Vec<&str> = releases.iter().map(|release| release.name.as_str()).collect();
    let existing = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    refusal(&format!("no Helm release `{release}` in namespace `{namespace}`; existing releases: {existing}"))
        .hint("helm list --all-namespaces   # then add --namespace NAME")
}

fn owned_by_operator(set: &Value, release: &str) -> bool {
    let mut owners = set["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    let names = [release, release.strip_suffix("-server").unwrap_or(release)];
    owners.any(|owner| owner["kind"] == rabbitmq_cluster::KIND && names.iter().any(|name| owner["name"] == *name))
}

fn operator(target: &Target) -> Failure {
    let release = &target.release;
    refusal(&format!("`{release}` is a RabbitmqCluster that mqctl has not created, so its settings cannot be imported"))
        .hint("write a profile with `chart: operator`, and adopt the cluster: see mqctl's docs/operator.md")
        .hint(target.kubectl(&["get", "rabbitmqcluster", release, "--output", "yaml"]) + "   # shows its settings")
}

/// Refuses a release that Helm may be changing or deleting, or on which Helm was killed.
pub(super) fn busy(target: &Target, release: &HelmRelease) -> Result<(), Failure> {
    if !release.pending() {
        return Ok(());
    }
    let name = &target.release;
    let begun = release.updated.get(..16).unwrap_or(&release.updated);
    let text = format!("`{name}` is {} since {begun} (revision {})", release.status, release.revision);
    let failure = Failure::before_changes(ExitCode::TimedOut, format!("{text}: Helm may still be running"))
        .hint("run the same command again when Helm has ended")
        .code(ErrorCode::HelmPending);
    Err(if release.is_interrupted_upgrade() {
        failure.hint(target.helm(&["rollback", name]) + "   # if Helm is not running any more")
    } else {
        failure
    })
}

/// Returns the error for an uninstalled release, of which only the history is left.
pub(super) fn uninstalled(target: &Target, release: &HelmRelease) -> Failure {
    refusal(&format!("`{}` is {}: none of its revisions is deployed", target.release, release.status))
        .hint(target.helm(&["history", &target.release]))
}

/// Returns the StatefulSet whose pods run RabbitMQ. The manifest must contain exactly one.
pub(super) fn stateful_set(target: &Target, revision: &Revision, manifest: &[Value]) -> Result<StatefulSet, Failure> {
    let release = &target.release;
    let is_own = EmbeddedChart::from_title(&revision.chart) == Some(EmbeddedChart::Operator);
    if !is_own && manifest.iter().any(|object| object["kind"] == rabbitmq_cluster::KIND) {
        return Err(operator(target));
    }
    let manifest = rabbitmq_cluster::with_stateful_sets(manifest);
    let sets = manifest.iter().filter(|object| objects::kind(object) == "StatefulSet");
    let mut sets: Vec<StatefulSet> = sets.map(objects::read).collect::<Result<_, _>>()?;
    sets.retain(|set| set.broker_container().is_some());
    match sets.len() {
        1 => Ok(sets.remove(0)),
        0 => Err(refusal(&format!("`{release}` uses chart `{}`, which does not run RabbitMQ", revision.chart))
            .hint(target.helm(&["list"]))
            .code(ErrorCode::ReleaseTaken)),
        _ => {
            let names: Vec<&str> = sets.iter().map(|set| set.metadata.name.as_str()).collect();
            let text = format!("`{release}` has several StatefulSets that run RabbitMQ: {}", names.join(", "));
            Err(refusal(&text).code(ErrorCode::ReleaseTaken))
        }
    }
}

/// Returns the error for a StatefulSet that was deleted outside Helm.
pub(super) fn missing_statefulset(target: &Target, name: &str) -> Failure {
    refusal(&format!("StatefulSet `{name}` of release `{}` does not exist any more", target.release))
        .hint(format!("restore it first: {}", target.helm(&["rollback", &target.release])))
}
