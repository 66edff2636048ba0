//! Imports definitions: as a step of an installation, or as a plan of its own. Pure.

use std::path::PathBuf;

use super::install::note_boot;
use super::{Action, Impact, Plan, Step, upgrade};
use crate::cluster::{ClusterState, StatefulSet};
use crate::error::Failure;
use crate::plan::release_change::ReleaseChange;
use crate::profile::Release;
use crate::profile::definitions::{CheckedDefinitions, DefinitionsDiff, DefinitionsFile, Import};
use crate::tools::rabbitmq;
use crate::tools::target::Target;
use crate::tools::units::named;

/// The end of the description of an import into running brokers.
pub(super) const DELETES_NOTHING: &str = "; nothing is deleted";

/// Returns the action that imports the definitions through this pod.
pub(crate) fn action(target: &Target, pod: &str, definitions: &DefinitionsFile) -> Action {
    let call = rabbitmq::import(target, pod, definitions.clone());
    Action::ImportDefinitions { call, definitions: definitions.clone(), pod: pod.to_owned() }
}

impl Import {
    /// Returns the step that imports the definitions. It runs when all brokers are ready, so that quorum queues get a
    /// member on each. The boot is noted only afterwards: if the run is interrupted before that, the next one imports
    /// again, which is harmless.
    pub(super) fn step(&self, change: &ReleaseChange<'_>) -> Step {
        let (definitions, pod) = (self.definitions.clone(), format!("{}-0", change.release.target.stateful_set));
        let left_out = self.left_out.summary().map_or_else(String::new, |words| format!("; {words}"));
        let step =
            self.unverified_step(&change.release.target, &pod).action(Action::VerifyDefinitions { definitions, pod });
        let step = if self.diff.is_some() { step } else { step.action(note_boot(change)) };
        step.done(format!("definitions imported and verified: {}{left_out}", self.summary))
    }

    pub(super) fn unverified_step(&self, target: &Target, pod: &str) -> Step {
        let file = self.definitions.file.file_name().unwrap_or_default().to_string_lossy();
        let (impact, remark) = match (self.harm, &self.diff) {
            (Some(harm), _) => (Impact::Destructive, format!("; {harm}")),
            (None, None) => (Impact::Modifying, "; after the first boot".to_owned()),
            (None, Some(_)) => (Impact::Modifying, DELETES_NOTHING.to_owned()),
        };
        Step::new(impact, "import definitions", format!("{file}: {}{remark}", self.summary))
            .notes(self.diff.iter().flat_map(DefinitionsDiff::lines).chain(self.left_out.lines()).collect())
            .effects(self.access.clone())
            .action(action(target, pod, &self.definitions))
    }
}

pub(crate) struct RestoreInput<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// A ready pod.
    pub(crate) pod: &'a str,
    pub(crate) backup: PathBuf,
}

/// Plans `definitions import`. The plan is empty if an import would change nothing.
///
/// # Errors
/// The file has mistakes.
pub(crate) fn restore(
    input: &RestoreInput<'_>,
    checked: CheckedDefinitions,
    diff: DefinitionsDiff,
) -> Result<Plan, Failure> {
    let RestoreInput { release, state, pod, .. } = *input;
    let definitions = checked.definitions.clone();
    let file = definitions.file.display().to_string();
    let mut warnings = checked.warnings();
    warnings.extend(checked.content.left_out.lines());
    warnings.extend(diff.warnings());
    let comparison = match diff.conflicts().as_slice() {
        [] => format!("{} has the definitions of {file}: {}", release.target.release, checked.summary()),
        conflicts => {
            format!("{} has the definitions of {file}, except for {}", release.target.release, named(conflicts))
        }
    };
    let mut steps = Vec::new();
    if let Some(import) = checked.import_only(diff)? {
        steps.push(upgrade::backup_step(&release.target, pod, input.backup.clone()));
        steps.push(import.unverified_step(&release.target, pod).done(format!("imported {}", import.summary)));
        let compare = Step::reads("compare", "the brokers with the file").done("brokers compared with the file");
        steps.push(compare.action(Action::CompareDefinitions { definitions, pod: pod.to_owned() }));
        if !state.stateful_set.as_ref().is_some_and(StatefulSet::all_ready) {
            warnings.push("not all brokers are ready: new quorum queues may get fewer members".to_owned());
        }
    }
    Ok(Plan {
        summary: format!("import {file}"),
        warnings,
        no_change_message: format!("nothing to import: {comparison}"),
        next_steps: vec![comparison],
        ..Plan::new("definitions import", release, state, steps)
    })
}
