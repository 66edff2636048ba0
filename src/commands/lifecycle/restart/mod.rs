//! `mqctl restart NAME`

use anyhow::Result;
use clap::Args;

use super::stop::read_all_objects;
use crate::commands::deploy::preconditions::require_running_set;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::{Profile, Release};
use crate::rabbitmq::queues::{self, ClusterQueues};
use crate::release::observe::require_permissions_for;
use crate::release::{credentials, discovery};
use crate::system::secret::SecretStore;
use planner::RestartInput;

pub(crate) mod majorities;
mod planner;

/// Restart the brokers one at a time
///
/// Deletes one pod after the other, the highest number first, and waits until its successor is
/// ready. Before each restart, mqctl checks that all brokers run and that every quorum queue and
/// stream keeps its majority.
///
/// mqctl refuses the restart with exit code 78 if a queue would lose its majority, and with 69 if
/// it cannot read the queues. Classic queues are unavailable while their broker restarts. The same
/// command resumes an interrupted restart.
///
/// With one or two brokers no majority can remain, so all queues are unavailable for a while.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl restart prodmq           show the plan and ask
  mqctl restart prodmq --yes     for scheduled jobs")]
pub struct RestartArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &RestartArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let local = credentials::local(context, &release.profile)?;
    let mut state = read_all_objects(context, &release)?;
    let set = require_running_set(&release, &state)?;

    // The profile may have another number of replicas by now. `mqctl upgrade` applies that.
    let release =
        Release::new(Profile { replicas: set.replicas, ..release.profile }, release.target);

    let queues = fetch_queues(context, &release, state.ready().next())?;
    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let plan =
        planner::restart(&RestartInput { release: &release, state: &state, set, queues, timeout })?;
    require_permissions_for(plan.ops(), &state, &release.target)?;

    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    context.run_plan(&plan, &mut credentials.secrets)
}

/// Asks the broker in this pod for all queues. The inner error is the reason why they are unknown.
pub(crate) fn fetch_queues(
    context: &Context,
    release: &Release,
    pod: Option<&str>,
) -> Result<Result<ClusterQueues, String>> {
    let Some(pod) = pod else { return Ok(Err("no broker is ready".to_owned())) };
    let reply = context.tools.run(&queues::list(&release.target, pod), &SecretStore::default())?;
    context.stop_if_interrupted()?;

    Ok(queues::read(&reply).and_then(|cluster| match cluster.silent.first() {
        Some(broker) => Err(format!("`{broker}` did not answer")),
        None => Ok(cluster),
    }))
}
