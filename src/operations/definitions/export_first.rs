//! Saves the definitions before a plan destroys data.

use anyhow::Result;

use super::backup;
use super::backup_dir::BackupDir;
use crate::context::Context;
use crate::definitions::DefinitionsDocument;
use crate::definitions::content::{self, KINDS};
use crate::engine::{Plan, Step};
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq;
use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::queues::Queue;
use crate::system::process::CommandOutput;
use crate::text::{Text, text};
use crate::ui::output;

/// The outcome of looking for a broker that can export the definitions.
pub(crate) enum Export {
    Planned(Box<Step>),
    /// No broker responded, so the plan shows this warning instead.
    Impossible(Text),
}

impl Export {
    pub(crate) fn begin(self, plan: &mut Plan) {
        match self {
            Self::Planned(step) => plan.begin_with([*step]),
            Self::Impossible(warning) => plan.warnings.push(warning),
        }
    }
}

/// Plans an export from one of these pods.
pub(crate) fn if_possible(context: &Context, target: &Target, pods: &[&str]) -> Result<Export> {
    let dir = BackupDir::of(context, target)?;
    let Some(exporter) = Exporter::find(context, target, pods)? else {
        let last_backup = dir.describe_last();
        return Ok(Export::Impossible(text![
            "no broker can export the definitions first; ",
            last_backup
        ]));
    };

    let step = backup::backup_step(target, &exporter.pod, dir.new_file());
    Ok(Export::Planned(Box::new(step)))
}

/// Plans an export from one of the ready pods.
///
/// # Errors
/// Fails if all brokers are ready but none responds. It's not an error if only some are ready,
/// because they may have lost quorum, for example after an interrupted deletion.
pub(crate) fn unless_down(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    hint: impl Into<Text>,
) -> Result<Export> {
    let pods: Vec<&str> = state.ready().collect();
    let export = if_possible(context, &release.target, &pods)?;

    if matches!(export, Export::Impossible(_)) && pods.len() >= release.names.pods.len() {
        return Err(no_export(&release.target, hint).into());
    }
    Ok(export)
}

/// The error for brokers that are ready but fail to export their definitions.
pub(crate) fn no_export(target: &Target, hint: impl Into<Text>) -> Failure {
    let message = format!(
        "the brokers in `{}` are ready, but none of them could export the definitions",
        target.release
    );
    Failure::before_changes(ErrorKind::Unreachable, message)
        .hint("run the same command again")
        .hint(hint)
}

/// A broker that can export its definitions.
pub(crate) struct Exporter {
    pub(crate) pod: String,
    reply: CommandOutput,
}

impl Exporter {
    /// Queries these pods and picks the one with the most definitions. A broker that lost its
    /// volume may be ready but outside the cluster, and would export nothing useful.
    pub(crate) fn find(context: &Context, target: &Target, pods: &[&str]) -> Result<Option<Self>> {
        let exports: Vec<_> =
            pods.iter().map(|pod| rabbitmq::definitions::export().on(target, pod)).collect();
        let replies = context.tools.run_all(&exports);
        let replies = replies.into_iter().collect::<Result<Vec<_>>>()?;
        context.stop_if_interrupted()?;

        if let Some(refused) =
            replies.iter().find(|reply| rabbitmq::broker::refusal(reply).is_some())
            && let Err(failure) = rabbitmq::definitions::exported_json(refused)
        {
            output::print_error_and_hints_as_warning(&Failure { code: None, ..failure }.into());
        }

        let mut best: Option<(usize, Self)> = None;
        for (&pod, reply) in pods.iter().zip(replies) {
            let exporter = Self { pod: pod.to_owned(), reply };
            if let Some(count) = exporter.count()
                && best.as_ref().is_none_or(|(most, _)| count > *most)
            {
                best = Some((count, exporter));
            }
        }
        Ok(best.map(|(_, exporter)| exporter))
    }

    pub(crate) fn json(&self) -> &str {
        rabbitmq::definitions::exported_json(&self.reply).unwrap_or_default()
    }

    /// Returns a warning if any of the inventory's queues are missing from the export.
    pub(crate) fn unexported_queues(&self, inventory: &ClusterInventory) -> Option<String> {
        let silent: Vec<_> = inventory
            .queues
            .iter()
            .filter(|queue| queue.counts.is_none())
            .map(Queue::names)
            .collect();
        self.parse()?.unexported_queues(&silent)
    }

    fn parse(&self) -> Option<DefinitionsDocument> {
        if !self.reply.success() {
            return None;
        }
        content::parse(self.json().to_owned().into()).ok()
    }

    fn count(&self) -> Option<usize> {
        let document = self.parse()?;
        Some(KINDS.iter().map(|kind| document.count(kind.key)).sum())
    }
}
