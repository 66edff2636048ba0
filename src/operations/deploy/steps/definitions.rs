//! Works out what `install`, `plan` and `upgrade` must do to apply the profile's definitions.

use anyhow::{Result, anyhow};

use crate::context::Context;
use crate::definitions::{CheckedDefinitions, DefinitionsFile, Import};
use crate::engine::Step;
use crate::live::refusals::require_ready_pod;
use crate::operations::definitions::compare::{compare, fetch_pruning};
use crate::operations::definitions::prune::Pruning;
use crate::operations::definitions::tasks::VerifyDefinitions;
use crate::operations::definitions::{backup, profile_file};
use crate::operations::deploy::planner::record_boot;
use crate::operations::deploy::release_change::ReleaseChange;

#[derive(Default)]
pub(crate) struct PendingDefinitions {
    /// All definitions before the first boot. After that, only the missing or changed ones.
    pub(crate) import: Option<Import>,
    pub(crate) pruning: Pruning,
    pub(crate) warnings: Vec<String>,
}

impl PendingDefinitions {
    /// # Errors
    /// The file is invalid, or `--prune` isn't possible. Without `--prune`, unresponsive brokers
    /// only cause a warning, because the upgrade may repair them.
    pub(crate) fn fetch(context: &Context, change: &ReleaseChange<'_>) -> Result<Self> {
        let profile = change.final_profile();
        let target = &change.release.target;
        let prunes = change.opt_ins.prune;
        if profile.definitions.is_none() && !prunes {
            return Ok(Self::default());
        }

        let checked = DefinitionsFile::new(profile_file(profile)?, profile).examine(profile)?;
        if change.state.secret_annotations.booted.is_none() {
            return Self::first_import(context, change, checked);
        }
        if prunes {
            if let Some(failure) = checked.failure() {
                return Err(failure.into());
            }
            require_ready_pod(profile, change.state)?;
        }

        let export = match change.state.ready().next() {
            Some(pod) => backup::fetch(context, target, pod).map(|exported| (pod, exported)),
            None => Err(anyhow!("no broker is ready")),
        };
        let (pod, exported) = match export {
            Ok(export) => export,
            Err(error) if prunes || context.interrupted() => return Err(error),
            Err(error) => {
                let warning =
                    format!("could not compare `definitions` with the brokers: {error:#}");
                return Ok(Self { warnings: vec![warning], ..Self::default() });
            }
        };

        let diff = compare(context, target, pod, &checked.content, &exported)?;
        let surplus = if prunes { checked.content.surplus(&exported, profile) } else { Vec::new() };
        let pruning = fetch_pruning(context, target, pod, surplus, &checked.content, &exported)?;
        let warnings = diff.warnings();
        Ok(Self { import: checked.import_only(diff)?, pruning, warnings })
    }

    /// Imports the whole file. The brokers may already have messages and clients, if mqctl took
    /// over the release or the volumes come from an earlier installation.
    fn first_import(
        context: &Context,
        change: &ReleaseChange<'_>,
        checked: CheckedDefinitions,
    ) -> Result<Self> {
        let state = change.state;
        let target = &change.release.target;
        let exported = state.ready().next().map(|pod| (pod, backup::fetch(context, target, pod)));
        context.stop_if_interrupted()?;

        let (import, warnings) = match exported {
            Some((pod, Ok(exported))) => {
                let diff = compare(context, target, pod, &checked.content, &exported)?;
                (Import { harm: diff.harm(), ..checked.import()? }, diff.risk_warnings())
            }
            // The volumes are new, or belong to a first install that was interrupted before it
            // booted.
            None if !state.has_existing_data() || state.release.is_present() => {
                (checked.import()?, Vec::new())
            }
            _ => (checked.import_into_unknown()?, Vec::new()),
        };
        Ok(Self { import: Some(import), warnings, ..Self::default() })
    }
}

/// The import runs once all brokers are ready, so that quorum queues get a member on each. The boot
/// is only recorded afterward, so an interrupted run imports again next time, which is harmless.
pub(crate) fn import_step(change: &ReleaseChange<'_>, import: &Import, prunes: bool) -> Step {
    let target = &change.release.target;
    let pod = format!("{}-0", target.stateful_set);

    let mut done = format!("Imported and verified definitions: {}", import.summary);
    if let Some(left_out) = import.left_out.summary() {
        done.push_str(&format!("; {left_out}"));
    }

    let step = import
        .step(target, &pod, prunes)
        .action(VerifyDefinitions { definitions: import.definitions.clone(), pod })
        .done(done);
    let is_first_import = import.diff.is_none();
    if is_first_import { step.action(record_boot(change)) } else { step }
}
