//! Plans a rebuild: save the definitions, delete the release and its volumes, install, import and
//! compare.
//!
//! The journal names the backup and the old volumes before anything is deleted. A run
//! after an interruption therefore imports the same backup, and neither exports nor deletes the new
//! cluster.

use std::path::PathBuf;

use crate::definitions::Import;
use crate::engine::lost_messages::LostMessages;
use crate::engine::{Plan, Step};
use crate::live::Live;
use crate::live::journal::{Operation, Rebuild};
use crate::live::state::ClusterState;
use crate::operations::brokers::removal;
use crate::operations::definitions::backup::backup_step;
use crate::operations::definitions::tasks::CompareDefinitions;
use crate::operations::deploy::phases::{DeployPlan, Phases};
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
    pub(crate) install: DeployPlan,
}

/// Plans a rebuild, or the rest of an interrupted one.
pub(crate) fn rebuild(input: RebuildInput<'_>) -> Plan {
    let RebuildInput { release, old, .. } = input;
    let DeployPlan { mut outline, phases } = input.install;
    let Phases { create_secret, backup, prepare, helm, boot, import, log_in, configure, compare } =
        phases;

    // The Secret must contain the credentials before the brokers are gone.
    let mut steps = Vec::from_iter(create_secret);
    if let Some((pod, file)) = input.export {
        steps.push(backup_step(&release.target, pod, file));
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

    steps.extend(backup);
    steps.extend(prepare);
    steps.extend(helm);
    steps.extend(boot);

    // The backup comes before the profile's file, because the first import decides the type of a
    // queue. The profile's `users` come later still, and so get their current passwords.
    let import_backup = input.import.iter().flat_map(|import| restore(release, import));
    if import.is_some() {
        steps.extend(import_backup);
        steps.extend(import);
        steps.extend(log_in);
    } else {
        steps.extend(log_in);
        steps.extend(import_backup);
    }
    steps.extend(configure);

    // A difference from the profile must not leave the rebuild unfinished, because that blocks the
    // upgrade that fixes it. So the comparison comes last.
    steps.push(
        Step::changes("finish the rebuild", "")
            .record(&release.target, |journal| journal.operation = Some(Operation::Rebuilt))
            .done("rebuild finished"),
    );
    steps.extend(compare);

    let has_messages = old.is_some_and(|old| old.has_existing_data());
    outline.notes.lost_messages =
        has_messages.then(|| input.inventory.map(LostMessages::of).unwrap_or_default());
    if let Some(import) = &input.import {
        describe_import(&mut outline, release, import, input.overridden.as_deref());
    }
    Plan { command: "rebuild", summary: format!("rebuild: {}", outline.summary), steps, ..outline }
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
        ..import.step(&release.target, pod, false)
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
