//! Imports definitions: as a step of an installation, or as a plan of its own.

use std::path::PathBuf;

use super::backup;
use super::tasks::{CompareDefinitions, ImportDefinitions, VerifyDefinitions};
use crate::definitions::{CheckedDefinitions, DefinitionsDiff, DefinitionsFile, Import};
use crate::engine::{Action, Impact, Loss, Plan, Step, StepId};
use crate::error::Failure;
use crate::kube::target::Target;
use crate::live::state::{BrokerSet, ClusterState};
use crate::operations::deploy::planner::note_boot;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::Release;
use crate::rabbitmq;
use crate::system::units::named;
use crate::text::Text;

pub(crate) const STEP: StepId = StepId("import definitions");

/// The end of the description of an import into running brokers.
const DELETES_NOTHING: &str = "; nothing is deleted";

/// Returns the action that imports the definitions through this pod.
pub(crate) fn action(target: &Target, pod: &str, definitions: &DefinitionsFile) -> Action {
    ImportDefinitions {
        op: rabbitmq::definitions::import(definitions.clone()).op(target, pod),
        definitions: definitions.clone(),
        pod: pod.to_owned(),
    }
    .into()
}

impl Import {
    /// Returns the step that imports the definitions. It runs when all brokers are ready, so that
    /// quorum queues get a member on each. The boot is noted only afterwards: if the run is
    /// interrupted before that, the next one imports again, which is harmless.
    pub(crate) fn step(&self, change: &ReleaseChange<'_>) -> Step {
        let target = &change.release.target;
        let pod = format!("{}-0", target.stateful_set);

        let mut done = format!("definitions imported and verified: {}", self.summary);
        if let Some(left_out) = self.left_out.summary() {
            done.push_str(&format!("; {left_out}"));
        }

        let step = self
            .unverified_step(target, &pod)
            .action(VerifyDefinitions { definitions: self.definitions.clone(), pod })
            .done(done);
        let is_first_import = self.diff.is_none();
        if is_first_import { step.action(note_boot(change)) } else { step }
    }

    pub(crate) fn unverified_step(&self, target: &Target, pod: &str) -> Step {
        let file = self.definitions.file.file_name().unwrap_or_default().to_string_lossy();
        let (impact, remark) = match (self.harm, &self.diff) {
            (Some(harm), _) => (Impact::Destructive, format!("; {harm}")),
            (None, None) => (Impact::Modifying, "; after the first boot".to_owned()),
            (None, Some(_)) => (Impact::Modifying, DELETES_NOTHING.to_owned()),
        };
        let differences = self.diff.iter().flat_map(DefinitionsDiff::lines);

        Step::new(impact, "import definitions", format!("{file}: {}{remark}", self.summary))
            .id(STEP)
            .notes(differences.chain(self.left_out.lines()))
            .effects(self.access.clone())
            .loses(self.diff.iter().any(DefinitionsDiff::adds_limits).then_some(Loss::AnyQueue))
            .action(action(target, pod, &self.definitions))
    }
}

/// Takes back the import's promise that nothing is deleted, for a plan that also prunes.
pub(super) fn announce_deletion(plan: &mut Plan) {
    for step in plan.steps.iter_mut().filter(|step| step.is(STEP)) {
        if let Some(detail) = step.detail.strip_suffix(DELETES_NOTHING) {
            step.detail = detail.to_owned();
        }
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
    let target = &release.target;
    let definitions = checked.definitions.clone();
    let file = definitions.file.display().to_string();

    let mut warnings = checked.warnings();
    warnings.extend(checked.content.left_out.lines());
    warnings.extend(diff.warnings());

    let subject = format!("{} has the definitions of {file}", target.release);
    let result = match diff.conflicts().as_slice() {
        [] => format!("{subject}: {}", checked.summary()),
        conflicts => format!("{subject}, except for {}", named(conflicts)),
    };

    let mut steps = Vec::new();
    if let Some(import) = checked.import_only(diff)? {
        steps = vec![
            backup::backup_step(target, pod, input.backup.clone()),
            import.unverified_step(target, pod).done(format!("imported {}", import.summary)),
            Step::reads("compare", "the brokers with the file")
                .action(CompareDefinitions { definitions, pod: pod.to_owned() })
                .done("brokers compared with the file"),
        ];
        if !state.stateful_set.as_ref().is_some_and(BrokerSet::all_ready) {
            let warning = "not all brokers are ready: new quorum queues may get fewer members";
            warnings.push(warning.into());
        }
    }

    Ok(Plan {
        summary: format!("import {file}"),
        warnings: warnings.into_iter().map(Text::from).collect(),
        no_change_message: format!("nothing to import: {result}").into(),
        next_steps: vec![result.into()],
        ..Plan::new("definitions import", release, state, steps)
    })
}
