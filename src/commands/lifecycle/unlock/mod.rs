//! `mqctl unlock NAME`

use anyhow::Result;
use clap::Args;

use crate::commands::deploy::steps::repair_record;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::helm::HelmRelease;
use crate::kube::operation_record::OperationKind;
use crate::release::discovery;
use crate::release::helm_records;
use crate::release::live::Live;
use crate::release::observe::{StateQuery, require_permissions};
use crate::release::permissions::UNLOCK_PERMISSIONS;
use crate::release::state::Unfinished;
use crate::system::secret::SecretStore;

mod planner;

/// Remove the lock that another mqctl process holds on a release
///
/// Use this command if the other process hangs or must stop. It finishes its current step and then
/// ends. A process that was killed needs no unlock. The next command takes over its lock, on the
/// same computer at once, on another one after 45 seconds.
///
/// If Helm was interrupted, mqctl also rolls the release back to the previous revision, which may
/// restart pods. It uninstalls a first installation that never finished. The plan shows which of
/// the two it does. Volumes are kept.
///
/// This also abandons an interrupted installation, upgrade, scaling, restart or migration: what it
/// has changed stays. If an upgrade has deleted the StatefulSet, mqctl restores it.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl unlock prodmq --dry-run     show who holds the lock
  mqctl unlock prodmq               show the plan and ask")]
pub struct UnlockArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &UnlockArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let query = StateQuery::new(&release, &UNLOCK_PERMISSIONS);
    let state = Live::observe(&context.tools, &query)?;

    // Only the record tells that a broker is stopped, or that its claim is about to be replaced.
    if let Some(kind @ (OperationKind::Backup | OperationKind::MoveVolumes)) =
        state.recorded_operation()
    {
        return Err(Unfinished::new(kind, &state, &release.profile.name, release.name())
            .refusal()
            .into());
    }
    require_permissions(&state, &release.target)?;

    // If Helm cannot use a record, the commands that clear the release make it worse.
    if state.release.get().is_some_and(HelmRelease::pending) {
        let records = helm_records::fetch(&context.tools, &release)?;
        if let Some(refusal) = repair_record::refusal(&release, &records, "upgrade") {
            return Err(refusal.into());
        }
    }

    context.run_plan(&planner::unlock(&state)?, &mut SecretStore::default())
}
