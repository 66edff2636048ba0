//! `mqctl backup create NAME`

use anyhow::Result;
use clap::Args;

use super::RepositoryArgs;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::error::exit_code::ExitCode;
use crate::live::refusals::require_running_set;
use crate::live::{credentials, discovery};
use crate::operations::backup::create::{
    BackupRequest, abandon, health, observe, plan, start_again,
};
use crate::text::{mqctl, text};
use crate::ui::output;

/// Copy the volume of each broker while it is stopped
///
/// Stops one broker at a time, so that quorum queues and streams keep serving. While a broker is
/// being copied, its classic queues are unavailable. They lose their transient messages, as in any
/// restart.
///
/// Refuses a release that isn't healthy, unless its only problem is a disk or memory alarm. Whatever
/// --keep says, the last verified backup stays, and so does the last one from before a loss of data.
///
/// If the backup fails, mqctl starts the brokers again. If mqctl is killed, the same command does
/// that first.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl backup create prodmq --repository backups     store it in a folder
  mqctl backup create prodmq --cold                   copy one exact moment")]
pub struct CreateArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
    /// Stop all brokers together, to copy one exact moment
    #[arg(long)]
    pub cold: bool,
    /// Keep only this many backups (default: `backup.keep`, or all)
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub keep: Option<u32>,
}

pub(super) fn run(args: &CreateArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.place.name.as_deref())?;
    discovery::require_stateful_set(&release)?;
    context.require_kubectl()?;
    let mut live = observe(context, &release)?;

    // This comes before the repository, whose problems must not keep a broker stopped.
    let is_interrupted = live.journal.operation_kind() == Some(OperationKind::Backup);
    if is_interrupted && context.globals.dry_run {
        return context.run_plan(&start_again(context, &live));
    }
    if is_interrupted {
        let plan = start_again(context, &live);
        let exit_code = context.run_secondary_plan(&plan)?;
        if !exit_code.is_done() {
            return Ok(exit_code);
        }
        live = observe(context, &release)?;
    }

    let repository = args.place.open(context, &release)?;
    let mut secrets = match live.secret.take() {
        Some(in_cluster) => in_cluster,
        None => credentials::local_to_compare(context, &release.profile)?.secrets,
    };
    require_running_set(live.release(), &live)?;
    let health = health::require_healthy(context, &mut live, &secrets)?;

    let request =
        BackupRequest { is_cold: args.cold, keep: args.keep, repository_flag: args.place.flag() };
    let plan = plan(&request, context, &live, &health, repository, &secrets)?;
    let exit_code = context.run_plan_with_secrets(&plan, &mut secrets)?;
    if !exit_code.is_done() {
        let has_started = context.clean_up(|| abandon(context, &release));
        if !has_started {
            output::print_warning(text![
                "a broker may still be stopped; start it: ",
                mqctl!["abandon", release.profile.name]
            ]);
        }
    }
    Ok(exit_code)
}
