//! Saves the definitions before a plan destroys data.

use anyhow::Result;

use super::backup_folder::BackupFolder;
use crate::cluster::ClusterState;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::{Action, Plan, upgrade};
use crate::profile::definitions::Document;
use crate::profile::definitions::content::{self, KINDS};
use crate::terminal::output;
use crate::tools::process::CommandOutput;
use crate::tools::rabbitmq;
use crate::tools::rabbitmq::inventory::ClusterInventory;
use crate::tools::rabbitmq::queues::Queue;
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;

/// A broker that can export its definitions.
pub(crate) struct Exporter {
    pub(crate) pod: String,
    reply: CommandOutput,
}

impl Exporter {
    /// Asks these pods, and returns the first one with the most definitions. A broker that has lost its volume may be
    /// ready beside the cluster, and would export nothing of value.
    pub(crate) fn find(context: &Context, target: &Target, pods: &[&str]) -> Result<Option<Self>> {
        let calls: Vec<_> = pods.iter().map(|pod| rabbitmq::definitions::export(target, pod)).collect();
        let replies = context.tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
        context.stop_if_interrupted()?;
        if let Some(refused) = replies.iter().find(|reply| rabbitmq::broker::refusal(reply).is_some()) {
            let Failure { message, hints, .. } = rabbitmq::definitions::export_failure(refused);
            let hints = hints.iter().map(|hint| format!("\nhint: {hint}")).collect::<Vec<_>>().concat();
            output::print_status(&format!("warning: {message}{hints}"));
        }
        let all = pods.iter().zip(replies).map(|(&pod, reply)| Self { pod: pod.to_owned(), reply });
        let counted = all.filter_map(|exporter| Some((exporter.count()?, exporter)));
        Ok(counted.rev().max_by_key(|(count, _)| *count).map(|(_, exporter)| exporter))
    }

    pub(crate) fn json(&self) -> &str {
        rabbitmq::broker::answer(&self.reply).unwrap_or_default()
    }

    /// Returns a warning if the export lacks queues of the inventory.
    pub(crate) fn unexported_queues(&self, inventory: &ClusterInventory) -> Option<String> {
        let silent: Vec<_> = inventory.queues.iter().filter(|queue| queue.counts.is_none()).map(Queue::names).collect();
        self.parse()?.unexported_queues(&silent)
    }

    fn parse(&self) -> Option<Document> {
        content::parse(self.json().to_owned().into()).ok().filter(|_| self.reply.success())
    }

    fn count(&self) -> Option<usize> {
        let document = self.parse()?;
        Some(KINDS.iter().map(|kind| document.count(kind.key)).sum())
    }
}

/// Begins the plan with an export from one of these pods. If none of them answers, the plan warns of that instead.
/// Returns whether the plan saves the definitions.
pub(crate) fn if_possible(context: &Context, plan: &mut Plan, pods: &[&str]) -> Result<bool> {
    if plan.steps.iter().flat_map(|step| &step.actions).any(|action| matches!(action, Action::RunAndSave { .. })) {
        return Ok(true);
    }
    let folder = BackupFolder::of(context, &plan.target)?;
    let Some(exporter) = Exporter::find(context, &plan.target, pods)? else {
        plan.warnings.push(format!("no broker can export the definitions first; {}", folder.describe_last()));
        return Ok(false);
    };
    plan.steps.insert(0, upgrade::backup_step(&plan.target, &exporter.pod, folder.new_file()));
    Ok(true)
}

/// Begins the plan with an export, like `if_possible`.
///
/// # Errors
/// All brokers are ready, but none answers. Fewer brokers may lack a majority, as after an interrupted deletion.
pub(crate) fn unless_down(context: &Context, plan: &mut Plan, state: &ClusterState, hint: String) -> Result<()> {
    let pods: Vec<&str> = state.ready().collect();
    if if_possible(context, plan, &pods)? || pods.len() < plan.names.pods.len() {
        return Ok(());
    }
    Err(no_export(&plan.target, hint).into())
}

/// Returns the error for brokers that are ready but do not export their definitions.
pub(crate) fn no_export(target: &Target, hint: String) -> Failure {
    let text = format!("the brokers of `{}` are ready, but none of them exports its definitions", target.release);
    Failure::before_changes(ExitCode::Unreachable, text).hint("run the same command again").hint(hint)
}
