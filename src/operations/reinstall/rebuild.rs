//! Plans a rebuild: save the definitions, delete the release and its volumes, install, import and
//! compare.
//!
//! The backup and the old volumes are recorded in the journal before anything is deleted. That way,
//! a resumed run imports the same backup, and doesn't export or delete the new cluster.

use std::path::PathBuf;

use crate::definitions::Import;
use crate::engine::lost_messages::LostMessages;
use crate::engine::{Plan, Step, Verb};
use crate::live::Live;
use crate::live::journal::{Operation, Rebuild};
use crate::live::state::ClusterState;
use crate::operations::brokers::removal;
use crate::operations::definitions::backup::backup_step;
use crate::operations::definitions::tasks::compare_definitions;
use crate::operations::deploy::phases::{DeployPlan, Phases};
use crate::operations::profile_file::about;
use crate::operations::recovery::queues::check::wait_for_queue_leaders;
use crate::profile::Release;
use crate::rabbitmq::inventory::ClusterInventory;
use crate::text::Text;

pub(crate) struct RebuildInput<'a> {
    pub(crate) release: &'a Release,
    /// The old cluster's objects. `None` if an interrupted rebuild already installed the new one.
    pub(crate) old: Option<&'a Live>,
    /// The old cluster's queues, if any broker could list them.
    pub(crate) inventory: Option<&'a ClusterInventory>,
    /// The pod to export the definitions from first, and the file to save them to.
    pub(crate) export: Option<(&'a str, PathBuf)>,
    pub(crate) import: Option<Import>,
    /// The entries in `import` that the profile's `definitions` override.
    pub(crate) overridden: Option<String>,
    /// The journal entry for this rebuild.
    pub(crate) note: &'a Rebuild,
    /// The installation that follows the deletion, or what's left of it.
    pub(crate) install: DeployPlan,
}

/// Plans a rebuild, or the rest of an interrupted one.
pub(crate) fn rebuild(input: RebuildInput<'_>) -> Plan {
    let RebuildInput { release, old, .. } = input;
    let DeployPlan { mut outline, phases } = input.install;
    let Phases {
        create_secret,
        trial: _,
        resume: _,
        backup,
        prepare,
        helm,
        boot,
        import,
        log_in,
        configure,
        compare,
    } = phases;

    // The Secret must contain the credentials before the brokers are gone.
    let mut steps = Vec::from_iter(create_secret);
    if let Some((pod, file)) = input.export {
        steps.push(backup_step(&release.target, pod, file));
    }
    let rebuild = Operation::Rebuild(input.note.clone());
    steps.push(
        Step::changes(Verb::RECORD, "the rebuild", "so that it can be resumed")
            .record(&release.target, move |journal| journal.operation = Some(rebuild.clone()))
            .internal(),
    );
    if let Some(old) = old {
        steps.extend(removal::discard(old));
    }

    steps.extend(backup);
    steps.extend(prepare);
    steps.extend(helm);
    steps.extend(boot);

    // Import the backup before the profile's file, because the first import determines a queue's
    // type. The profile's `users` come after both, so they end up with their current passwords.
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

    // Compare last. A mismatch with the profile must not leave the rebuild unfinished, because that
    // would block the upgrade that fixes it.
    steps.push(
        Step::changes(Verb::FINISH, "the rebuild", "")
            .record(&release.target, |journal| journal.operation = Some(Operation::Rebuilt))
            .internal(),
    );
    steps.extend(compare);

    let has_messages = old.is_some_and(|old| old.has_existing_data());
    outline.notes.lost_messages =
        has_messages.then(|| input.inventory.map(LostMessages::of).unwrap_or_default());
    if let Some(import) = &input.import {
        describe_import(&mut outline, release, import, input.overridden.as_deref());
    }
    let summary = format!("Rebuild: {}", about(&release.profile));
    Plan { command: "rebuild", summary, steps, ..outline }
}

/// Adds the import's warnings and result line to the plan.
fn describe_import(plan: &mut Plan, release: &Release, import: &Import, overridden: Option<&str>) {
    plan.warnings.extend(import.warnings.iter().map(Text::from));
    plan.warnings.extend(import.left_out.lines().into_iter().map(Text::from));

    let file = import.definitions.file.display();
    let mut result =
        format!("{} has the definitions from {file}: {}", release.name(), import.summary);
    if let Some(names) = overridden {
        let warning = format!("the profile's `definitions` override the backup for {names}");
        result.push_str(&format!("; {warning}"));
        plan.warnings.push(warning.into());
    }
    plan.next_steps.insert(0, result.into());
}

fn restore(release: &Release, import: &Import) -> [Step; 2] {
    let pod = &release.names.pods[0];

    let import_backup = Step {
        object: "the backup".to_owned(),
        detail: match import.harm {
            Some(harm) => format!("{}; {harm}", import.summary),
            None => import.summary.clone(),
        },
        done: Some(format!("Imported {}", import.summary)),
        notes: Vec::new(),
        ..import.step(&release.target, pod, false)
    };
    let compare =
        Step::reads(Verb::COMPARE, "the brokers with the backup", "every queue must have a leader")
            .action(compare_definitions(import.definitions.clone(), pod.clone()))
            .action(wait_for_queue_leaders(pod.clone()));

    [import_backup, compare]
}

/// Identifiers for the current StatefulSet and volumes.
pub(crate) fn identities(state: &ClusterState) -> Vec<String> {
    let claims = state.claims.iter().map(|claim| claim.metadata.uid.clone());
    claims
        .chain(state.stateful_set.iter().map(|set| set.created.clone()))
        .filter(|id| !id.is_empty())
        .collect()
}

/// Whether the StatefulSet and the volumes already belong to the new cluster.
pub(crate) fn is_replaced(state: &ClusterState, note: &Rebuild) -> bool {
    state.has_existing_data() && !identities(state).iter().any(|id| note.old_objects.contains(id))
}
