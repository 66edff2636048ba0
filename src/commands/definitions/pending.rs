//! Finds what `install`, `plan` and `upgrade` must do so that the brokers have the definitions of the profile.

use anyhow::{Result, anyhow};

use crate::context::Context;
use crate::execute::backup;
use crate::plan::Plan;
use crate::plan::preconditions::require_ready_pod;
use crate::plan::prune_definitions::{Pruning, Surplus};
use crate::plan::release_change::ReleaseChange;
use crate::profile::definitions::{DefinitionsDiff, DefinitionsFile, Document, Import};
use crate::tools::rabbitmq::definitions::{self, Identity};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;

#[derive(Default)]
pub(crate) struct PendingDefinitions {
    /// All definitions before the first boot, and afterwards only those that are missing or different.
    pub(crate) import: Option<Import>,
    pruning: Option<Pruning>,
    warnings: Vec<String>,
}

impl PendingDefinitions {
    /// # Errors
    /// The file has mistakes, or `--prune` is not possible. Without `--prune`, brokers that do not answer cause only a
    /// warning, because the upgrade may repair them.
    pub(crate) fn fetch(context: &Context, change: &ReleaseChange<'_>) -> Result<Self> {
        let (profile, target, prunes) = (change.final_profile(), &change.release.target, change.opt_ins.prune);
        if profile.definitions.is_none() && !prunes {
            return Ok(Self::default());
        }
        let checked = DefinitionsFile::new(super::profile_file(profile)?, profile).examine(profile)?;
        if change.state.secret_annotations.booted.is_none() {
            return Ok(Self { import: Some(checked.import()?), ..Self::default() });
        }
        if prunes {
            checked.failure().map_or(Ok(()), Err)?;
            require_ready_pod(profile, change.state)?;
        }
        let pod = change.state.ready().next().ok_or_else(|| anyhow!("no broker is ready"));
        let (pod, exported) = match pod.and_then(|pod| Ok((pod, backup::fetch(context, target, pod)?))) {
            Ok(found) => found,
            Err(error) if prunes || context.interrupted() => return Err(error),
            Err(error) => {
                let warning = format!("`definitions` was not compared with the brokers: {error:#}");
                return Ok(Self { warnings: vec![warning], ..Self::default() });
            }
        };
        let diff = DefinitionsDiff::for_restore(&checked.content, &exported);
        let surplus = if prunes { checked.content.surplus(&exported, profile) } else { Vec::new() };
        let (pruning, warnings) = (fetch_pruning(context, target, pod, surplus, &exported)?, diff.warnings());
        Ok(Self { import: checked.import_only(diff)?, pruning, warnings })
    }

    /// Adds the deletion and the warnings. The import is part of the plan already.
    pub(crate) fn add_to(&self, plan: &mut Plan) {
        plan.warnings.extend(self.warnings.iter().cloned());
        if let Some(pruning) = &self.pruning {
            pruning.add_to(plan);
        }
    }
}

/// Asks the broker what the queues contain. Returns `None` if there is nothing to delete.
pub(super) fn fetch_pruning(
    context: &Context,
    target: &Target,
    pod: &str,
    surplus: Vec<Identity>,
    exported: &Document,
) -> Result<Option<Pruning>> {
    if surplus.is_empty() {
        return Ok(None);
    }
    let mut queues = Vec::new();
    if surplus.iter().any(|entry| matches!(entry.kind, "queues" | "vhosts")) {
        let reply = context.tools.run(&definitions::count_messages(target, pod, &surplus)?, &SecretStore::default())?;
        context.stop_if_interrupted()?;
        queues = definitions::read_queues(&reply)?;
    }
    let backup = backup::file(context, target)?;
    let surplus = Surplus { entries: surplus, queues, protected_vhosts: exported.protected_vhosts() };
    Ok(Some(Pruning::new(target, pod, surplus, backup)?))
}
