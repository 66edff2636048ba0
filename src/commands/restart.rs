//! `mqctl restart NAME`

use anyhow::Result;

use super::stop::{read_all_objects, require_no_rotation};
use crate::cli::Restart;
use crate::cluster::observe::require_permissions_for;
use crate::context::Context;
use crate::credentials;
use crate::error::exit_code::ExitCode;
use crate::plan::preconditions::require_running_set;
use crate::plan::restart::{self, RestartInput};
use crate::profile::{Profile, Release};
use crate::tools::rabbitmq::queues::{self, ClusterQueues};
use crate::tools::secret::SecretStore;

pub(crate) fn run(args: &Restart, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let local = credentials::local(context, &release.profile)?;
    let mut state = read_all_objects(context, &release)?;
    require_no_rotation(&release, &state)?;
    let set = require_running_set(&release, &state)?;
    // The profile may have another number of replicas by now. `mqctl upgrade` applies that.
    let release = Release::new(Profile { replicas: set.replicas, ..release.profile }, release.target);
    let queues = fetch_queues(context, &release, state.ready().next())?;
    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let plan = restart::restart(&RestartInput { release: &release, state: &state, set, queues, timeout })?;
    require_permissions_for(plan.calls(), &state, &release.target)?;
    let mut found = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    context.run_plan(&plan, &mut found.secrets)
}

/// Asks the broker in this pod for all queues. The inner error is the reason why they are unknown.
pub(super) fn fetch_queues(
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
