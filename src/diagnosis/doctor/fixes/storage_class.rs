//! Switches pending claims to a different StorageClass. The class is immutable in both a claim and
//! its template, so both are recreated.

use serde_json::json;

use super::git::{commit, commit_and_recreate};
use super::objects;
use super::owner::git;
use crate::diagnosis::doctor::snapshot::{Snapshot, names};
use crate::diagnosis::finding::Fix;
use crate::text::Command;

/// Returns `None` for a release with a profile, because `install` checks the class up front.
pub(crate) fn change(snapshot: &Snapshot, class: &str) -> Option<Fix> {
    let live = snapshot.profile.unmanaged()?;
    if let Some(git) = git(snapshot) {
        let what = format!("switch to StorageClass `{class}`");
        let commit = if live.single_claim.is_some() { commit } else { commit_and_recreate };
        return Some(
            commit(snapshot, &git, &what).note("the pending claims have to be deleted too"),
        );
    }

    let pending = snapshot.brokers_where(|broker| {
        broker.claim.as_ref().is_some_and(|claim| claim.spec.volume_name.is_empty())
    });
    let claims = pending.iter().filter_map(|broker| Some(&broker.claim.as_ref()?.metadata.name));
    let read = snapshot.kubectl(&["get", "persistentvolumeclaim", "--output", "json"]).args(claims);

    // A claim may be bound by the time the user pastes this.
    let unbound = "(.items // [.])[] | select(.spec.volumeName == null)";
    let set_class = format!(".spec.storageClassName = {}", json!(class));

    let fix = if live.single_claim.is_some() {
        let edit = Command::new(["jq", &format!("{unbound} | {set_class}")]);
        Fix::in_place(read.pipe(edit).pipe(snapshot.kubectl(&[
            "replace",
            "--force",
            "--filename",
            "-",
        ])))
    } else {
        let mut commands = if live.has_operator {
            let patch = json!({"spec": {"persistence": {"storageClassName": class}}}).to_string();
            let set = &snapshot.names.stateful_set;
            vec![
                snapshot.kubectl(&["patch", &live.object(), "--type", "merge", "--patch", &patch]),
                snapshot.kubectl(&["delete", "statefulset", set, "--cascade=orphan"]),
            ]
        } else {
            vec![objects::recreate(snapshot, &format!(".spec.volumeClaimTemplates[]{set_class}"))]
        };

        // The StatefulSet recreates the claim right away. If kubectl misses the moment in between,
        // it waits forever for the name to disappear. A kuberc could make it prompt, and then
        // silently delete nothing, because its input is the pipe.
        let delete =
            snapshot.kubectl(&["delete", "--interactive=false", "--wait=false", "--filename", "-"]);
        commands.push(read.pipe(Command::new(["jq", unbound])).pipe(delete));
        let recreate: Fix = commands.into_iter().map(Fix::in_place).collect();
        recreate.then(Fix::delete_stuck_pods(&snapshot.target, &names(&pending)))
    };
    Some(fix.note(format!("set this class in {} too", live.source())))
}
