//! `mqctl backup create NAME`

use std::ops::ControlFlow::{Break, Continue};

use anyhow::Result;
use clap::Args;

use super::RepositoryArgs;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::engine::PlanRun;
use crate::error::code::ErrorCode;
use crate::error::error_code_of;
use crate::error::exit_code::ExitCode;
use crate::live::refusals::require_running_set;
use crate::live::{credentials, discovery};
use crate::operations::backup::create::planner::start_again;
use crate::operations::backup::create::{BackupRequest, abandon, health, observe, plan};
use crate::operations::backup::scheduled_run::{RETRY_PAUSE, RETRY_PERIOD, ScheduledRun};
use crate::profile::Release;
use crate::system::clock;
use crate::text::{mqctl, text};
use crate::ui::output;

/// Back up every broker's volume
///
/// Stops and copies one broker at a time, so quorum queues and streams stay available. That
/// broker's classic queues are unavailable in the meantime. The release must be healthy, apart from
/// disk or memory alarms. After you give up on brokers, this stops and copies the survivors.
///
/// Stopping a broker loses its transient messages. If any are waiting, the backup needs the release
/// name, unless the profile lists their queues under `expendableQueues`.
///
/// If the backup fails, mqctl starts the brokers again. If mqctl is killed, rerun the command and
/// it will start them first.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl backup create prodmq --repository backups     back up to a directory
  mqctl backup create prodmq --cold                   take a point-in-time copy")]
pub struct CreateArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
    /// Stop all brokers together for a point-in-time copy
    #[arg(long)]
    pub cold: bool,
    /// Keep only this many backups (default: `backup.keep`, or all)
    ///
    /// The last verified backup is always kept, and so is the last one taken before a data loss.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub keep: Option<u32>,
}

pub(super) fn run(args: &CreateArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.place.name.as_deref())?;
    discovery::require_stateful_set(&release)?;
    context.require_kubectl()?;
    let Some(job) = ScheduledRun::detect(context, &release)? else {
        return back_up(args, context, &release, None);
    };

    // Nobody can give a job the release name, but the backlog may be gone in a few minutes.
    let attempt = || match back_up(args, context, &release, Some(&job)) {
        Err(error) if error_code_of(&error) == Some(ErrorCode::Consent) => {
            output::print_warning(format!("not backing up yet: {error:#}"));
            Ok(Continue(Err(error)))
        }
        outcome => Ok(Break(outcome)),
    };
    let limit = context.timeout_or(RETRY_PERIOD);
    clock::poll(limit, |_| RETRY_PAUSE.min(limit), || context.stop_if_interrupted(), attempt)?
}

fn back_up(
    args: &CreateArgs,
    context: &Context,
    release: &Release,
    job: Option<&ScheduledRun>,
) -> Result<ExitCode> {
    let mut live = observe(context, release)?;

    // Do this before opening the repository, so that a repository error can't leave a broker down.
    if live.journal.operation_kind() == Some(OperationKind::Backup) {
        let plan = start_again(&live);
        if context.globals.dry_run {
            return context.run_plan(&plan);
        }

        let exit_code = context.run_plan(PlanRun::from(&plan).secondary())?;
        if !exit_code.is_done() {
            return Ok(exit_code);
        }
        live = observe(context, release)?;
    }

    let repository = args.place.open(context, release)?;
    let mut secrets = match live.secret.take() {
        Some(in_cluster) => in_cluster,
        None => credentials::local_to_compare(context, &release.profile)?.secrets,
    };
    require_running_set(live.release(), &live)?;
    let health = health::require_healthy(context, &mut live, &secrets)?;

    let request =
        BackupRequest { is_cold: args.cold, keep: args.keep, repository_flag: args.place.flag() };
    let mut plan = plan(&request, context, &live, &health, repository, &secrets)?;
    if let Some(job) = job {
        job.apply_to(&mut plan);
    }

    let exit_code = context.run_plan(plan.with_secrets(&mut secrets))?;
    if !exit_code.is_done() {
        let has_started = context.clean_up(|| abandon(context, release));
        if !has_started {
            output::print_warning(text![
                "a broker may still be stopped; to start it, run: ",
                mqctl!["abandon", release.profile.name]
            ]);
        }
    }
    Ok(exit_code)
}
