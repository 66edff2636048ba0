//! Plans a rebuild: save the definitions, delete the release and its volumes, install, import and compare. Pure.
//!
//! A note on mqctl's Secret names the backup and the old volumes before anything is deleted. A run after an
//! interruption therefore imports the same backup, and neither exports nor deletes the new cluster.

mod losses;

use std::path::PathBuf;

use super::preconditions::refusal;
use super::{Action, Plan, Step, delete, operator, upgrade};
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::definitions::Import;
use crate::profile::{Profile, Release};
use crate::tools::kubectl::annotations::BOOTED_TAG;
use crate::tools::kubectl::rebuild_note::{self, REBUILD, RebuildNote};
use crate::tools::kubectl::{self, recovery};
use crate::tools::rabbitmq::inventory::ClusterInventory;
use crate::tools::{helm, process::CommandSpec};

pub use losses::LostMessages;

/// The input of the planner.
pub(crate) struct RebuildInput<'a> {
    pub(crate) release: &'a Release,
    /// All objects of the old cluster. `None` if an interrupted rebuild has already installed the new one.
    pub(crate) old: Option<&'a ClusterState>,
    /// The queues of the old cluster, if a broker has listed them.
    pub(crate) inventory: Option<&'a ClusterInventory>,
    /// The pod whose definitions are saved first, and the file.
    pub(crate) export: Option<(&'a str, PathBuf)>,
    pub(crate) import: Option<Import>,
    /// Names the entries of `import` for which the profile's `definitions` have other values.
    pub(crate) overridden: Option<String>,
    /// The note for this rebuild.
    pub(crate) note: &'a RebuildNote,
    /// The installation on the cluster as the deletion leaves it, or the rest of it.
    pub(crate) install: Plan,
    pub(crate) pid: &'a str,
}

/// Plans a rebuild, or the rest of an interrupted one.
pub(crate) fn rebuild(input: RebuildInput<'_>) -> Plan {
    let RebuildInput { release, old, mut install, .. } = input;
    let mut installation = std::mem::take(&mut install.steps);
    // The profile's `users` come after the login. They get their current passwords, even if the backup is old.
    let is_login = |step: &Step| matches!(step.actions.first(), Some(Action::VerifyHealth(_)));
    let after_login = installation.iter().position(is_login).map_or(0, |login| login + 1);
    // The backup comes before the profile's file, because the first import decides the type of a queue.
    let imports = |step: &Step| matches!(step.actions.first(), Some(Action::ImportDefinitions { .. }));
    let position = installation.iter().position(imports).map_or(after_login, |import| import.min(after_login));
    installation.splice(position..position, input.import.iter().flat_map(|import| restore(release, import)));

    // The Secret takes the note, and must contain the credentials before the brokers are gone.
    let creates_secret = |step: &mut Step| matches!(step.actions.first(), Some(Action::CreateSecret { .. }));
    let mut steps: Vec<Step> = installation.extract_if(.., creates_secret).collect();
    steps.extend(input.export.map(|(pod, file)| upgrade::backup_step(&release.target, pod, file)));
    let note = Step::changes("note the rebuild", "so that the same command can finish it");
    steps.push(note.run(annotate(release, &input.note.to_string())).done("rebuild noted"));
    steps.extend(old.into_iter().flat_map(|old| delete_cluster(release, old)));
    // A difference from the profile must not leave the rebuild unfinished, because that blocks the upgrade that fixes it.
    let comparison = installation.pop_if(|step| super::read_back::is_read_back(step));
    steps.extend(installation);
    let finish = Step::changes("finish the rebuild", "").run(annotate(release, &rebuild_note::finished_by(input.pid)));
    if let Some(old) = old {
        steps = operator::add_steps(release, old, steps);
    }
    steps.push(finish.done("rebuild finished"));
    steps.extend(comparison);

    let has_messages = old.is_some_and(ClusterState::has_existing_data);
    install.notes.lost_messages = has_messages.then(|| input.inventory.map(LostMessages::of).unwrap_or_default());
    if let Some(import) = &input.import {
        install.warnings.extend(import.warnings.iter().cloned().chain(import.left_out.lines()));
        let file = import.definitions.file.display();
        let mut result = format!("{} has the definitions of {file}: {}", release.name(), import.summary);
        if let Some(names) = &input.overridden {
            let text = format!("`definitions` of the profile replaces the values of the backup for {names}");
            result = format!("{result}; {text}");
            install.warnings.push(text);
        }
        install.next_steps.insert(0, result);
    }
    Plan { verb: "rebuild", summary: format!("rebuild: {}", install.summary), steps, ..install }
}

fn annotate(release: &Release, note: &str) -> CommandSpec {
    kubectl::annotate_secret(&release.target, &release.names.secret, REBUILD, note)
}

/// Returns the steps that delete everything except for the Secrets and the Service that mqctl keeps outside the release.
fn delete_cluster(release: &Release, old: &ClusterState) -> impl Iterator<Item = Step> {
    let Release { target, names, .. } = release;
    let uninstall = old.release.as_ref().map(|_| {
        let step = Step::changes("helm uninstall", "keeps the Erlang cookie and the password");
        step.run(helm::uninstall(target)).done("release uninstalled")
    });
    let reset = Step::changes("reset mqctl's notes", "on the version and the recovery of the old volumes")
        .run(kubectl::delete(target, &[&names.start_gate, &names.evidence].map(|name| format!("configmap/{name}"))))
        .run(kubectl::remove_annotation(target, &names.secret, BOOTED_TAG))
        .done("notes reset");
    [delete_brokers(release, old), uninstall, delete::delete_volumes(release, old), Some(reset)].into_iter().flatten()
}

/// Deletes all pods at once. A StatefulSet with `OrderedReady` would not scale down while a pod is not ready, and
/// preStop hooks would wait for a quorum during their whole grace period.
fn delete_brokers(release: &Release, old: &ClusterState) -> Option<Step> {
    let Release { target, names, .. } = release;
    if old.stateful_set.is_none() && old.pods.is_empty() {
        return None;
    }
    // A helper pod that a killed recovery has left would block the deletion of its volume.
    let mut pods = [names.pods.clone(), names.volume_readers.clone()].concat();
    pods.extend(old.pods.iter().map(|pod| pod.name.clone()).filter(|pod| !names.pods.contains(pod)));
    let step = Step::destroys("delete the brokers", "all at once; disconnects all clients");
    let step = step
        .run(recovery::delete_statefulset_keep_pods(target, &target.stateful_set))
        .run(recovery::delete_pods_and_wait(target, &pods));
    Some(step.done("brokers deleted"))
}

fn restore(release: &Release, import: &Import) -> [Step; 2] {
    let pod = &release.names.pods[0];
    let mut step = import.unverified_step(&release.target, pod).done(format!("imported {}", import.summary));
    (step.title, step.detail, step.notes) = ("import the backup".to_owned(), import.summary.clone(), Vec::new());
    let compare = Step::reads("compare", "the brokers with the backup; each queue must have a leader")
        .action(Action::CompareDefinitions { definitions: import.definitions.clone(), pod: pod.clone() })
        .action(Action::WaitForQueueLeaders(pod.clone()));
    [step, compare.done("brokers compared with the backup")]
}

/// Returns what identifies the StatefulSet and the volumes that exist now.
pub(crate) fn identities(state: &ClusterState) -> Vec<String> {
    let claims = state.claims.iter().map(|claim| claim.metadata.uid.clone());
    claims.chain(state.stateful_set.iter().map(|set| set.created.clone())).filter(|id| !id.is_empty()).collect()
}

/// Returns whether the StatefulSet and the volumes are already those of the new cluster.
pub(crate) fn is_replaced(state: &ClusterState, note: &RebuildNote) -> bool {
    state.has_existing_data() && !identities(state).iter().any(|id| note.old_objects.contains(id))
}

/// Returns whether a rebuild was killed after its last step, before it could release its Lease. The user repeats the
/// command to finish that rebuild, and does not want another one.
pub(crate) fn has_just_finished(state: &ClusterState) -> bool {
    let dead = state.lease.as_ref().filter(|lease| lease.is_expired);
    dead.is_some_and(|lease| state.secret_annotations.rebuild == Some(rebuild_note::finished_by(&lease.process.pid)))
}

/// Returns the plan without steps for a rebuild that `has_just_finished`.
pub(crate) fn finished(release: &Release, state: &ClusterState) -> Plan {
    let no_change_message = "nothing to do: the interrupted rebuild is complete".to_owned();
    Plan { no_change_message, ..Plan::new("rebuild", release, state, Vec::new()) }
}

/// Plans `--abandon`, which only removes the note.
pub(crate) fn abandon(release: &Release, state: &ClusterState) -> Plan {
    let (note, name) = (state.rebuild(), &release.profile.name);
    let remove = kubectl::remove_annotation(&release.target, &release.names.secret, REBUILD);
    let step = Step::changes("remove the note of the rebuild", "deletes and restores nothing").run(remove);
    let mut next_steps =
        vec![format!("abandoned.   to start the brokers on the volumes that exist: mqctl install {name}")];
    let backup = note.as_ref().and_then(|note| note.backup.as_ref());
    next_steps.extend(backup.map(|file| format!("the backup is {}", file.display())));
    Plan {
        summary: "abandon the rebuild".to_owned(),
        no_change_message: "nothing to abandon: no rebuild was interrupted".to_owned(),
        next_steps,
        ..Plan::new("rebuild", release, state, note.iter().map(|_| step.clone()).collect())
    }
}

/// Refuses to delete a release that the profile does not describe, or that Helm could not install again.
pub(crate) fn require_own_release(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if state.release.is_none() && state.stateful_set.is_some() {
        return Err(delete::not_adopted(profile));
    }
    delete::require_own_release(profile, state)
}

/// Refuses an installation, an upgrade or a backup during a rebuild, because the cluster may lack its definitions.
pub(crate) fn require_finished(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    let Profile { name, release, .. } = profile;
    if state.rebuild().is_none() {
        return Ok(());
    }
    Err(refusal(ErrorCode::Recovery, &format!("a rebuild of `{release}` was interrupted"))
        .hint(format!("mqctl rebuild {name}   # finishes it"))
        .hint(format!("mqctl rebuild {name} --abandon   # cancels it")))
}
