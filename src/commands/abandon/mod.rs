//! `mqctl abandon NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::engine::{Plan, PlanRun};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::HelmRelease;
use crate::live::journal::Problem;
use crate::live::observe::permissions::{ABANDON_PERMISSIONS, LEASE_PERMISSIONS, STOP_PERMISSIONS};
use crate::live::observe::{StateQuery, require_permissions_in, require_readable_journal};
use crate::live::state::helm_records;
use crate::live::{self, Live, discovery};
use crate::operations::recreation::unfinished;
use crate::operations::{backup, chart_switch, credentials, migration, recovery, restore};
use crate::profile::Release;
use crate::rabbitmq::{self, BrokerStatus};
use crate::system::secret::SecretStore;
use crate::text::mqctl;

mod planner;

/// Back out of an interrupted command
///
/// Use this when a command failed or was killed and you don't want to finish it. As needed, mqctl
/// starts the brokers it stopped, restores a deleted StatefulSet, reverses a rollout, reverts a
/// password or Erlang cookie change, undoes a restore, restores queues that were being recreated,
/// or ends a migration. It tells you if you need to run anything afterward.
///
/// This also breaks the lock of a hung mqctl process and replaces a damaged journal. A killed
/// process's lock clears on its own: immediately on the same machine, or after 45 seconds
/// elsewhere.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl abandon prodmq --dry-run     show what would be undone
  mqctl abandon prodmq               show the plan and ask")]
pub struct AbandonArgs {
    /// Profile or release name
    pub name: Option<String>,
}

pub(crate) fn run(args: &AbandonArgs, context: &Context) -> Result<ExitCode> {
    let name = args.name.as_deref();
    let release = discovery::load(context, name)?;
    context.require_tools_for(&release.target)?;
    let mut live = observe(context, &release)?;

    if let Some(problem) = live.stored_journal.problem() {
        return replace_journal(context, &live, problem);
    }

    // The other process has to stop before any of its work is undone.
    let is_locked = live.lease.as_ref().is_some_and(|lease| !lease.is_expired);
    if is_locked && live.operation().is_some() {
        let plan = planner::stop_holder(&live, context.now());
        if context.globals.dry_run {
            return context.run_plan(&plan);
        }

        let exit_code = context.run_plan(PlanRun::from(&plan).secondary())?;
        if !exit_code.is_done() {
            return Ok(exit_code);
        }
        live = observe(context, &release)?;
    }

    // Clients may be locked out, and the queues have to be whole before any broker is touched.
    let recreation = unfinished::fetch(context, &live)?;
    if let Ok(Some(left)) = &recreation {
        let plan = planner::restore_queues(&live, left);
        if live.operation().is_none() || context.globals.dry_run {
            return context.run_plan(&plan);
        }

        let exit_code = context.run_plan(PlanRun::from(&plan).secondary())?;
        if !exit_code.is_done() {
            return Ok(exit_code);
        }
        live = observe(context, &release)?;
    }

    if live.is_hold_record_damaged {
        return context.run_plan(&recovery::give_up::correct_record("abandon", &live));
    }

    // Giving up on a broker can't be undone. Only a stale lock or a later operation is left to clear.
    let is_other_work =
        live.operation().map_or(live.lease.is_some(), |it| it != OperationKind::Recover);
    if !live.journal.given_up.is_empty() && !is_other_work {
        return Err(live.given_up_refusal(&release.profile).into());
    }

    if live.operation() == Some(OperationKind::SwitchChart)
        && let Some(revision) = live.journal.chart_switch().map(|switch| switch.revision)
    {
        let mut secrets = live.secret.take().unwrap_or_default();
        let plan = chart_switch::way_back::abandon(context, &live, revision)?;
        return context.run_plan(plan.with_secrets(&mut secrets));
    }

    // The last phase of a restore is recorded as an installation.
    let is_restoring = match live.operation() {
        Some(OperationKind::Restore) => true,
        Some(OperationKind::Install) => live.journal.replaced.is_some(),
        _ => false,
    };
    if is_restoring && let Some(exit_code) = restore::abandon::run(context, &release)? {
        return Ok(exit_code);
    }

    if let Some(mark) = migration::abandon::pending(&live) {
        return context.run_plan(&migration::abandon::plan(context, &live, mark)?);
    }

    let plan = match live.operation() {
        Some(OperationKind::Recover) => return recovery::run::abandon(context, name),
        Some(OperationKind::RotatePassword | OperationKind::RotateCookie) => {
            return credentials::rotate::abandon::run(context, name, &live);
        }
        Some(OperationKind::Backup) => backup::create::abandon(context, &release)?,
        Some(OperationKind::MoveVolumes) => backup::move_volumes::settle(context, &release)?,
        _ => return undo(context, live, recreation.err()),
    };
    context.run_plan(&Plan { command: "abandon", ..plan })
}

fn observe(context: &Context, release: &Release) -> Result<Live> {
    let permissions = [&ABANDON_PERMISSIONS[..], &STOP_PERMISSIONS].concat();
    let live = Live::observe(&context.tools, &StateQuery::new(release, &permissions))?;
    require_readable_journal(&live)?;
    Ok(live)
}

fn replace_journal(context: &Context, live: &Live, problem: &Problem) -> Result<ExitCode> {
    let Release { profile, target, names } = live.release();
    match problem {
        Problem::Damaged(_) => context.run_plan(&planner::replace_journal(live, problem)),
        Problem::Newer(_) | Problem::Foreign | Problem::Unverified(_) => {
            Err(problem.refusal(target, &names.journal, &profile.name).into())
        }
    }
}

/// Abandons any operation that has no undo logic of its own. `silence` is why the brokers didn't say
/// whether they are recreating queues.
fn undo(context: &Context, mut live: Live, silence: Option<String>) -> Result<ExitCode> {
    if live.can_operate_survivors() {
        live.leave_out_given_up();
    }

    let release = live.release().clone();
    let needed = [&ABANDON_PERMISSIONS[..], &LEASE_PERMISSIONS].concat();
    require_permissions_in(&needed, &live, &release.target)?;

    // If Helm can't use a release record, trying to clear the pending release makes things worse.
    if live.release.get().is_some_and(HelmRelease::pending) {
        helm_records::require_usable(&context.tools, &release)?;
    }

    let mut plan = planner::undo(&live, &ask_brokers(context, &live)?)?;
    plan.warnings.extend(migration::abandon::handed_over_warning(&live));
    if plan.steps.is_empty()
        && let Some(plan) = backup::verify::abandon(context, &release)?
    {
        return context.run_plan(&Plan { command: "abandon", ..plan });
    }

    // A restore that finished with missing messages can still be undone.
    if plan.steps.is_empty()
        && live.journal.replaced.is_some()
        && let Some(exit_code) = restore::abandon::run(context, &release)?
    {
        return Ok(exit_code);
    }

    // Without a ready broker, no client is kept out that could otherwise connect.
    if let Some(reason) = silence.filter(|_| plan.steps.is_empty() && live.ready().next().is_some())
    {
        let message = format!("could not check whether queues are being recreated: {reason}");
        let doctor = mqctl!["doctor", release.profile.name];
        return Err(Failure::before_changes(ErrorKind::Unreachable, message).hint(doctor).into());
    }

    // Only the login test needs the password. The other steps must work even if the profile has the
    // wrong one.
    let mut secrets = live.secret.take().unwrap_or_default();
    if !live.secret_annotations.exists && planner::restarts_brokers(&live) {
        secrets = live::credentials::local(context, &release.profile)?.secrets;
    }
    context.run_plan(plan.with_secrets(&mut secrets))
}

/// A scale-down may have stopped a broker while leaving its pod running. Only the brokers can tell.
fn ask_brokers(context: &Context, live: &Live) -> Result<Vec<(String, BrokerStatus)>> {
    if !live.operation().is_some_and(|kind| kind.deploys()) {
        return Ok(Vec::new());
    }

    let no_secrets = SecretStore::default();
    let username = &live.release().profile.credentials.username;
    let status = rabbitmq::StatusQuery::default().call(username, &no_secrets);
    let answers = status.ask_each(&context.tools, live.target(), live.running(), &no_secrets)?;
    Ok(answers.into_iter().filter_map(|(pod, answer)| Some((pod, answer.ok()?))).collect())
}
