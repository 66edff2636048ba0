//! Imports definitions, either during an installation or as a standalone plan.

use std::path::PathBuf;

use super::tasks::{ImportDefinitions, compare_definitions, import_op};
use super::{backup, kept_passwords};
use crate::definitions::harm::{ClientHarm, Harm};
use crate::definitions::{CheckedDefinitions, DefinitionsDiff, DefinitionsFile, Import};
use crate::engine::{Action, Caveat, Danger, Impact, Loss, Plan, Step, Verb};
use crate::error::Failure;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::state::BrokerSet;
use crate::operations::definitions::prune::Pruning;
use crate::text::Text;
use crate::text::plurals::named;

/// Returns the action that imports the definitions through this pod.
pub(crate) fn action(target: &Target, pod: &str, definitions: &DefinitionsFile) -> Action {
    ImportDefinitions {
        op: import_op(target, pod, definitions),
        definitions: definitions.clone(),
        pod: pod.to_owned(),
    }
    .into()
}

impl Harm {
    pub(crate) fn impact(self) -> Impact {
        Impact::Destructive(match self {
            Self::Clients(ClientHarm::Disconnect) => Danger::DisconnectsClients,
            Self::Clients(ClientHarm::LostAccess) => Danger::LocksClientsOut,
            Self::Messages(_) => Danger::MayLoseData,
        })
    }
}

impl Import {
    /// The step that imports the definitions. It's up to the caller to verify them. Set `prunes` if
    /// a later step deletes definitions.
    pub(crate) fn step(&self, target: &Target, pod: &str, prunes: bool) -> Step {
        let file = self.definitions.file.file_name().unwrap_or_default().to_string_lossy();
        let (impact, remark) = match (self.harm, &self.diff) {
            (Some(harm), _) => (harm.impact(), format!("; {harm}")),
            (None, None) => (Impact::Modifying, ", after the first boot".to_owned()),
            (None, Some(_)) if prunes => (Impact::Modifying, String::new()),
            (None, Some(_)) => (Impact::Modifying, "; nothing will be deleted".to_owned()),
        };
        let differences = self.diff.iter().flat_map(DefinitionsDiff::lines);

        let detail = format!("{file}: {}{remark}", self.summary);
        let mut step = Step::new(impact, Verb::IMPORT, "definitions", detail)
            .notes(differences.chain(self.left_out.notes()))
            .effects(self.access.clone())
            .loses(self.diff.iter().any(DefinitionsDiff::adds_limits).then_some(Loss::AnyQueue))
            .action(action(target, pod, &self.definitions));
        if !self.weak_passwords.is_empty() {
            step.add_caveat(weak_passwords(&self.weak_passwords));
        }
        step
    }
}

/// Takes one line for each user.
pub(crate) fn weak_passwords(lines: &[String]) -> Caveat {
    Caveat {
        reason: "this sets a password that may not be safe",
        lines: lines.iter().map(Text::from).collect(),
    }
}

/// Plans `definitions import` and `definitions sync`. The plan is empty if nothing would change.
/// `recreation` resolves conflicts that are no longer in `diff`.
///
/// # Errors
/// The file is invalid.
pub(crate) fn plan(
    state: &Live,
    pod: &str,
    backup: PathBuf,
    checked: CheckedDefinitions,
    diff: DefinitionsDiff,
    pruning: Pruning,
    recreation: Option<Step>,
) -> Result<Plan, Failure> {
    let release = state.release();
    let target = &release.target;
    let definitions = checked.definitions.clone();
    let file = definitions.file.display().to_string();

    let mut warnings = checked.warnings();
    warnings.extend(checked.content.left_out.lines());
    warnings.extend(diff.warnings());

    let subject = format!("{} has the definitions from {file}", target.release);
    let kept = diff.kept_passwords.clone();
    let mut exceptions = diff.conflicts();
    exceptions.extend(kept_passwords::describe(&kept));
    let result = match exceptions.as_slice() {
        [] => format!("{subject}: {}", checked.summary()),
        exceptions => format!("{subject}, except for {}", named(exceptions)),
    };

    let prunes = pruning.deletion.is_some();
    let mut steps = Vec::new();
    if let Some(import) = checked.import_only(diff)? {
        steps = vec![
            backup::backup_step(target, pod, backup),
            import.step(target, pod, prunes).done(format!("Imported {}", import.summary)),
            Step::reads(Verb::COMPARE, "the brokers with the file", "")
                .action(compare_definitions(definitions, pod.to_owned())),
        ];
        if !state.stateful_set.as_ref().is_some_and(BrokerSet::all_ready) {
            let warning = "some brokers aren't ready, so new quorum queues may get fewer members";
            warnings.push(warning.into());
        }
    } else if prunes || recreation.is_some() {
        steps.push(backup::backup_step(target, pod, backup));
    }

    // The import comes first, because its policies decide what the new queues can hold.
    steps.extend(recreation);
    steps.extend(pruning.deletion);
    steps.extend(kept_passwords::step(kept));
    warnings.extend(pruning.warnings);

    Ok(Plan {
        summary: format!("Import {file}"),
        warnings: warnings.into_iter().map(Text::from).collect(),
        no_change_message: format!("nothing to import: {result}").into(),
        next_steps: vec![result.into()],
        ..Plan::new("definitions import", release, state, steps)
    })
}
