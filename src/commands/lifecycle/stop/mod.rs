//! `mqctl stop NAME`

use anyhow::Result;
use clap::Args;

use crate::commands::deploy::steps::pending_release;
use crate::context::Context;
use crate::engine::{Plan, lease};
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::release::discovery;
use crate::release::live::Live;
use crate::release::observe::{StateQuery, require_permissions_for};
use crate::release::permissions::STOP_PERMISSIONS;
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;

pub(crate) mod planner;

/// Stop all brokers and keep the release and its data
///
/// Stops the brokers in the same order as `mqctl delete`, and scales the StatefulSet to zero. The
/// Helm release, the volumes, the Secrets and the Services are kept. mqctl refuses to stop brokers
/// if this would delete their data.
///
/// `mqctl start` starts the same number of brokers again. Until then, `mqctl install` and `mqctl
/// upgrade` exit with 78. The StatefulSet records who stopped the cluster and when.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl stop prodmq           show the plan and ask
  mqctl stop prodmq --yes     for scheduled jobs")]
pub struct StopArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &StopArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let live = observe(context, &release)?;

    context.run_plan(&plan(context, &live)?, &mut SecretStore::default())
}

pub(crate) fn plan(context: &Context, live: &Live) -> Result<Plan> {
    let timeout = context.timeout_or(live.release().profile.timeouts.boot);
    let now = Timestamp(context.now().as_second());
    let plan = planner::stop(live, timeout, context.user(), now)?;
    require_permissions_for(plan.ops(), live, live.target())?;
    Ok(plan)
}

/// Observes the release as soon as no other mqctl process changes it. Refuses if Helm may be
/// running.
pub(crate) fn observe(context: &Context, release: &Release) -> Result<Live> {
    discovery::require_stateful_set(release)?;

    let live = lease::observe_when_free(context, &StateQuery::new(release, &STOP_PERMISSIONS))?;
    pending_release::require_no_running_helm(release, &live, context.now())?;
    Ok(live)
}
