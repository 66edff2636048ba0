//! Fixes for a release that Argo CD or Flux deploys, where only a change in Git lasts.

use super::objects;
use super::owner::git;
use super::pods::delete_stuck_pods;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::kube::objects::selector::Selector;
use crate::live::gitops::{NEVER_PRUNE, SyncKind, SyncObject};
use crate::text::{Command, mqctl};

/// `what` is the instruction, such as "set `replicaCount: 3`".
pub(super) fn commit(snapshot: &Snapshot, git: &SyncObject, what: &str) -> Fix {
    let strategy = if objects::has_rolling_update(snapshot) {
        ", and set `strategy: {type: Recreate}` on the Deployment"
    } else {
        ""
    };
    Fix::manual(format!("in the Git source of {git}, {what}{strategy}, and sync it"))
        .then(wait_for_pods(snapshot))
}

/// Like [`commit`], for an immutable field of the StatefulSet. Neither tool recreates it unless
/// it's gone.
pub(super) fn commit_and_recreate(snapshot: &Snapshot, git: &SyncObject, what: &str) -> Fix {
    let set = &snapshot.names.stateful_set;
    let delete =
        snapshot.kubectl(&["delete", "statefulset", set, "--cascade=orphan", "--wait=false"]);

    let commit = format!("in the Git source of {git}, {what}, and let the sync fail on that field");
    Fix::manual(commit)
        .then(forbid_pruning(snapshot))
        .then(Fix::in_place(delete))
        .then(Fix::manual("sync it again, which recreates the StatefulSet"))
        .then(wait_for_pods(snapshot))
}

fn forbid_pruning(snapshot: &Snapshot) -> Option<Fix> {
    let annotate = |objects: &[&str]| {
        let command = snapshot.kubectl(&["annotate"]).args(objects);
        Fix::in_place(command.args(["--overwrite"]).args(NEVER_PRUNE))
    };

    // Kubernetes gives each claim the selector's labels, unless the claim is older than they are.
    let selector = Selector::of(&snapshot.cluster.stateful_set_spec()?.selector.match_labels);
    let claims = snapshot.cluster.claims.iter().map(|claim| &claim.metadata);
    let unselected = claims
        .filter(|claim| !selector.matches(claim))
        .map(|claim| annotate(&["persistentvolumeclaim", &claim.name]));

    let selected = annotate(&["persistentvolumeclaims,pods", "--selector", &selector.to_string()]);
    Some(selected.then(unselected.collect::<Fix>()))
}

/// The sync replaces the pods while this command waits.
fn wait_for_pods(snapshot: &Snapshot) -> Fix {
    let wait = Fix::rollout(mqctl!["doctor", snapshot.profile.name, "--wait"]);
    Fix::default().then(delete_stuck_pods(snapshot)).then(wait)
}

/// Argo CD renders a chart without looking at the cluster, so a chart that generates its
/// credentials replaces them every time. This moves the current ones to a Secret of their own, and
/// has the brokers accept them with `change_password`.
///
/// Returns `None` unless the pods read their credentials from such a chart's Secret.
pub(crate) fn pin_credentials(snapshot: &Snapshot, change_password: Command) -> Option<Fix> {
    let git = git(snapshot).filter(|git| git.kind == SyncKind::Application)?;
    let family = snapshot.profile.unmanaged()?.family()?;

    // These charts name their Secret after the StatefulSet.
    let secret = &snapshot.names.stateful_set;
    if !snapshot.cluster.pod_spec()?.uses_secret(secret) {
        return None;
    }

    let copy = format!("{secret}-credentials");
    let rename = format!("{{apiVersion, kind, data, metadata: {{name: \"{copy}\"}}}}");
    let create = snapshot
        .kubectl(&["get", "secret", secret, "--output", "json"])
        .pipe(Command::new(["jq", &rename]))
        .pipe(snapshot.kubectl(&["create", "--filename", "-"]));

    let values = family.table().existing_secrets.iter();
    let values: Vec<String> = values.map(|it| format!("`{}: {copy}`", it.name.join("."))).collect();
    let commit = format!("in the Git source of {git}, set {}, and sync it", values.join(" and "));

    let fix = Fix::in_place(create)
        .then(Fix::operation(change_password))
        .then(Fix::manual(commit))
        .then(Fix::rollout(mqctl!["doctor", snapshot.profile.name, "--wait"]))
        .note(format!("at the prompt, enter the password from Secret {copy}"));
    Some(fix)
}
