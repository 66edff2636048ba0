//! Keeps the chart's own Secret until no pod needs it any more. Pure.
//!
//! The upgrade that switches the chart to mqctl's Secret deletes the chart's own one. Pods that are not replaced yet
//! still refer to it, and a container that restarts meanwhile could not start. Helm does not delete an object with the
//! annotation `helm.sh/resource-policy: keep`, even if only the object in the cluster has it. mqctl deletes the Secret
//! itself when every pod is replaced.
//! Source: Helm 3 and 4, `pkg/kube/client.go`, which deletes objects that the new manifest does not have.

use serde_json::Value;

use super::Step;
use crate::cluster::preview::UpgradePreview;
use crate::cluster::{ClusterState, REPLACED_SECRETS_ANNOTATION};
use crate::plan::release_change::ReleaseChange;
use crate::profile::Release;
use crate::tools::helm::manifest_diff::{ChangeKind, ObjectChange, RESOURCE_POLICY};
use crate::tools::kubectl;
use crate::tools::kubectl::objects::{self, stateful_set::StatefulSet};
use crate::tools::process::CommandSpec;

/// Returns the Secrets that the next revision deletes although the present pods cannot start without them.
pub(crate) fn deleted_while_in_use(changes: &[ObjectChange], state: &ClusterState) -> Vec<String> {
    let removed = changes.iter().filter(|change| change.what == ChangeKind::Removed);
    let secrets = removed.filter_map(|change| change.object.strip_prefix("Secret/").map(str::to_owned));
    secrets.filter(|secret| state.pod_spec().is_some_and(|pod| pod.uses_secret(secret))).collect()
}

fn replaced(change: &ReleaseChange<'_>) -> Vec<String> {
    change.preview().map_or_else(Vec::new, |preview| deleted_while_in_use(&preview.changes.objects, change.state))
}

/// Returns the Secrets that this revision or an earlier one has replaced, and that still exist.
pub(crate) fn outgoing(preview: Option<&UpgradePreview>, state: &ClusterState) -> Vec<String> {
    let mut secrets = state.secret_annotations.outgoing.clone();
    secrets.extend(preview.into_iter().flat_map(|preview| deleted_while_in_use(&preview.changes.objects, state)));
    secrets.sort();
    secrets.dedup();
    secrets
}

fn read_by_others<'a>(change: &ReleaseChange<'a>) -> impl Iterator<Item = &'a (String, String)> {
    change.next.into_iter().flat_map(|next| &next.read_by_others)
}

/// Names the Secrets that leave the release with this revision, but stay for an application.
pub(super) fn warnings(change: &ReleaseChange<'_>) -> Vec<String> {
    let leaving = replaced(change);
    let kept = read_by_others(change).filter(|(secret, _)| leaving.contains(secret));
    kept.map(|(secret, reader)| format!("Secret {secret} leaves the release, but is kept: {reader} reads it")).collect()
}

/// Returns why the pods restart, if they switch to mqctl's Secret.
pub(super) fn why(change: &ReleaseChange<'_>) -> Option<String> {
    let (old, new) = (replaced(change), &change.release.names.secret);
    if old.is_empty() {
        return None;
    }
    Some(format!("the pods restart to read cookie and password from Secret {new} instead of {}", old.join(", ")))
}

pub(super) fn keep_until_rollout(change: &ReleaseChange<'_>) -> Option<Step> {
    keep_these(&replaced(change), change.release)
}

/// Returns the step that keeps Helm from deleting these Secrets. It first notes them on mqctl's Secret, so that the run
/// that finishes an interrupted upgrade deletes them.
pub(super) fn keep_these(secrets: &[String], release: &Release) -> Option<Step> {
    if secrets.is_empty() {
        return None;
    }
    let title = format!("Secret {}", secrets.join(", "));
    let mut step = Step::changes(format!("keep {title}"), "for pods that restart before the rollout")
        .run(note(secrets, release))
        .done(format!("{title} kept"));
    for secret in secrets {
        step = step.run(kubectl::annotate_secret(&release.target, secret, RESOURCE_POLICY, "keep"));
    }
    Some(step)
}

pub(super) fn note(secrets: &[String], release: &Release) -> CommandSpec {
    kubectl::annotate_secret(&release.target, &release.names.secret, REPLACED_SECRETS_ANNOTATION, &secrets.join(","))
}

/// Returns the step that deletes the replaced Secrets of this run and of an interrupted one, except those that the pods
/// or applications still refer to.
pub(super) fn delete(change: &ReleaseChange<'_>) -> Option<Step> {
    let next = next_stateful_set(change);
    // If the StatefulSet is unreadable, its pods may need any Secret.
    let next = if next.is_null() { StatefulSet::default() } else { objects::parse(next).ok()? };
    let mut secrets = outgoing(change.preview(), change.state);
    secrets.retain(|secret| !read_by_others(change).any(|(read, _)| read == secret));
    secrets.retain(|secret| !next.spec.template.spec.uses_secret(secret));
    delete_secrets(secrets, change.release)
}

/// Returns the next StatefulSet. Without a preview it stays as it is.
pub(super) fn next_stateful_set<'a>(change: &'a ReleaseChange<'_>) -> &'a Value {
    let name = &change.release.target.stateful_set;
    let is_this = |object: &&Value| object["kind"] == "StatefulSet" && object["metadata"]["name"] == **name;
    let next = change.preview().and_then(|preview| preview.rendered.iter().find(is_this));
    next.or_else(|| change.state.stateful_set.as_ref().map(|set| &set.manifest)).unwrap_or(&Value::Null)
}

pub(super) fn delete_secrets(mut secrets: Vec<String>, release: &Release) -> Option<Step> {
    secrets.sort();
    secrets.dedup();
    if secrets.is_empty() {
        return None;
    }
    let objects: Vec<String> = secrets.iter().map(|secret| format!("secret/{secret}")).collect();
    let title = format!("Secret {}", secrets.join(", "));
    let step = Step::changes(format!("delete {title}"), "the chart's own; no pod uses it any more")
        .run(kubectl::delete(&release.target, &objects))
        .run(kubectl::remove_annotation(&release.target, &release.names.secret, REPLACED_SECRETS_ANNOTATION));
    Some(step.done(format!("{title} deleted")))
}
