//! Reads what a change of the number of brokers needs: the brokers that leave, and all queues.

use anyhow::Result;

use crate::cluster::ClusterState;
use crate::cluster::observe::{StateQuery, fetch_all_objects};
use crate::cluster::permissions::STOP_PERMISSIONS;
use crate::commands::restart::fetch_queues;
use crate::context::Context;
use crate::execute::backup;
use crate::plan::release_change::ReleaseChange;
use crate::plan::scale::{self, ScaleInput};
use crate::tools::rabbitmq::inventory;
use crate::tools::secret::SecretStore;

/// Fetches all objects of the release if brokers leave. The usual state has only the pods and volumes that the profile
/// names.
pub(super) fn fetch_leaving(context: &Context, change: &ReleaseChange<'_>) -> Result<Option<ClusterState>> {
    if scale::live_replicas(change).is_none_or(|live| live <= change.release.profile.replicas) {
        return Ok(None);
    }
    fetch_all_objects(&context.tools, &StateQuery::new(change.release, &STOP_PERMISSIONS)).map(Some)
}

/// Fetches the queues if the number of brokers changes. `with_leaving` is the result of `fetch_leaving`.
///
/// # Errors
/// The cluster is not ready for the change.
pub(super) fn fetch_checked<'a>(
    context: &Context,
    change: &ReleaseChange<'a>,
    with_leaving: Option<&'a ClusterState>,
) -> Result<Option<ScaleInput<'a>>> {
    let Some(live) = scale::live_replicas(change) else { return Ok(None) };
    let (release, state) = (change.release, with_leaving.unwrap_or(change.state));

    let queues = fetch_queues(context, release, state.ready().next())?;
    let inventory = if with_leaving.is_some() {
        let question = inventory::question(&release.target, &release.names.pods[0]);
        inventory::read(&context.tools.run(&question, &SecretStore::default())?)
    } else {
        None
    };

    let input = ScaleInput { release, live, state, queues, inventory, backup: backup::file(context, &release.target)? };
    scale::check(change, &input)?;
    Ok(Some(input))
}
