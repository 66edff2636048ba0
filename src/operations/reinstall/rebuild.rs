//! Plans a rebuild: save the definitions, delete the release and its volumes, install, import and
//! compare.
//!
//! The journal names the backup and the old volumes before anything is deleted. A run
//! after an interruption therefore imports the same backup, and neither exports nor deletes the new
//! cluster.

use std::mem;
use std::path::PathBuf;

use crate::definitions::Import;
use crate::engine::lost_messages::LostMessages;
use crate::engine::{Plan, Step, create_secret, health};
use crate::live::Live;
use crate::live::journal::{Operation, Rebuild};
use crate::live::state::ClusterState;
use crate::operations::brokers::removal;
use crate::operations::definitions::tasks::CompareDefinitions;
use crate::operations::definitions::{backup, import};
use crate::operations::deploy::steps::read_back;
use crate::operations::recovery::queues::check::WaitForQueueLeaders;
use crate::profile::Release;
use crate::rabbitmq::inventory::ClusterInventory;
use crate::text::Text;

/// The input of the planner.
pub(crate) struct RebuildInput<'a> {
    pub(crate) release: &'a Release,
    /// All objects of the old cluster. `None` if an interrupted rebuild has already installed the
    /// new one.
    pub(crate) old: Option<&'a Live>,
    /// The queues of the old cluster, if a broker has listed them.
    pub(crate) inventory: Option<&'a ClusterInventory>,
    /// The pod whose definitions are saved first, and the file.
    pub(crate) export: Option<(&'a str, PathBuf)>,
    pub(crate) import: Option<Import>,
    /// Names the entries of `import` for which the profile's `definitions` have other values.
    pub(crate) overridden: Option<String>,
    /// The note for this rebuild.
    pub(crate) note: &'a Rebuild,
    /// The installation on the cluster as the deletion leaves it, or the rest of it.
    pub(crate) install: Plan,
}

/// Plans a rebuild, or the rest of an interrupted one.
pub(crate) fn rebuild(input: RebuildInput<'_>) -> Plan {
    let RebuildInput { release, old, mut install, .. } = input;

    let mut installation = mem::take(&mut install.steps);
    if let Some(import) = &input.import {
        let position = position_of_restore(&installation);
        installation.splice(position..position, restore(release, import));
    }

    // The Secret must contain the credentials before the brokers are gone.
    let mut steps: Vec<Step> =
        installation.extract_if(.., |step| step.is(create_secret::STEP)).collect();
    // A difference from the profile must not leave the rebuild unfinished, because that blocks the
    // upgrade that fixes it. So the comparison comes last.
    let comparison = installation.pop_if(|step| step.is(read_back::STEP));

    if let Some((pod, file)) = input.export {
        steps.push(backup::backup_step(&release.target, pod, file));
    }
    let rebuild = Operation::Rebuild(input.note.clone());
    steps.push(
        Step::changes("note the rebuild", "so that the same command can finish it")
            .record(&release.target, move |journal| journal.operation = Some(rebuild.clone()))
            .done("rebuild noted"),
    );
    if let Some(old) = old {
        steps.extend(removal::discard(old));
    }
    steps.extend(installation);
    steps.push(
        Step::changes("finish the rebuild", "")
            .record(&release.target, |journal| journal.operation = Some(Operation::Rebuilt))
            .done("rebuild finished"),
    );
    steps.extend(comparison);

    let has_messages = old.is_some_and(|old| old.has_existing_data());
    install.notes.lost_messages =
        has_messages.then(|| input.inventory.map(LostMessages::of).unwrap_or_default());
    if let Some(import) = &input.import {
        describe_import(&mut install, release, import, input.overridden.as_deref());
    }
    Plan { command: "rebuild", summary: format!("rebuild: {}", install.summary), steps, ..install }
}

/// Where the import of the backup belongs among the steps of the installation.
fn position_of_restore(installation: &[Step]) -> usize {
    // The profile's `users` come after the login. They get their current passwords, even if the
    // backup is old.
    let after_login =
        installation.iter().position(|step| step.is(health::STEP)).map_or(0, |login| login + 1);

    // The backup comes before the profile's file, because the first import decides the type of a
    // queue.
    match installation.iter().position(|step| step.is(import::STEP)) {
        Some(import) => import.min(after_login),
        None => after_login,
    }
}

/// Adds the warnings of the import, and the line that reports its result.
fn describe_import(plan: &mut Plan, release: &Release, import: &Import, overridden: Option<&str>) {
    plan.warnings.extend(import.warnings.iter().map(Text::from));
    plan.warnings.extend(import.left_out.lines().into_iter().map(Text::from));

    let file = import.definitions.file.display();
    let mut result =
        format!("{} has the definitions of {file}: {}", release.name(), import.summary);
    if let Some(names) = overridden {
        let warning =
            format!("`definitions` of the profile replaces the values of the backup for {names}");
        result.push_str(&format!("; {warning}"));
        plan.warnings.push(warning.into());
    }
    plan.next_steps.insert(0, result.into());
}

fn restore(release: &Release, import: &Import) -> [Step; 2] {
    let pod = &release.names.pods[0];

    let import_backup = Step {
        title: "import the backup".to_owned(),
        detail: import.summary.clone(),
        done: format!("imported {}", import.summary),
        notes: Vec::new(),
        ..import.unverified_step(&release.target, pod)
    };
    let compare =
        Step::reads("compare", "the brokers with the backup; each queue must have a leader")
            .action(CompareDefinitions {
                definitions: import.definitions.clone(),
                pod: pod.clone(),
            })
            .action(WaitForQueueLeaders { pod: pod.clone() })
            .done("brokers compared with the backup");

    [import_backup, compare]
}

/// Returns what identifies the StatefulSet and the volumes that exist now.
pub(crate) fn identities(state: &ClusterState) -> Vec<String> {
    let claims = state.claims.iter().map(|claim| claim.metadata.uid.clone());
    claims
        .chain(state.stateful_set.iter().map(|set| set.created.clone()))
        .filter(|id| !id.is_empty())
        .collect()
}

/// Returns whether the StatefulSet and the volumes are already those of the new cluster.
pub(crate) fn is_replaced(state: &ClusterState, note: &Rebuild) -> bool {
    state.has_existing_data() && !identities(state).iter().any(|id| note.old_objects.contains(id))
}
