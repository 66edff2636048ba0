//! Reads what a change of the number of brokers needs: the brokers that leave, and all queues.

use anyhow::Result;

use super::release_change::ReleaseChange;
use super::steps::scale::{self, ScaleInput};
use crate::commands::definitions::backup;
use crate::commands::lifecycle::restart::fetch_queues;
use crate::context::Context;
use crate::rabbitmq::inventory;
use crate::release::observe::{StateQuery, fetch_all_objects};
use crate::release::permissions::STOP_PERMISSIONS;
use crate::release::state::ClusterState;
use crate::system::secret::SecretStore;

/// Fetches all objects of the release if brokers leave. The usual state has only the pods and
/// volumes that the profile names.
pub(super) fn fetch_leaving(
    context: &Context,
    change: &ReleaseChange<'_>,
) -> Result<Option<ClusterState>> {
    if scale::live_replicas(change).is_none() || !change.removes_brokers() {
        return Ok(None);
    }

    let query = StateQuery::new(change.release, &STOP_PERMISSIONS);
    Ok(Some(fetch_all_objects(&context.tools, &query)?))
}

/// Fetches the queues if the number of brokers changes. `with_leaving` is the result of
/// `fetch_leaving`.
///
/// # Errors
/// The cluster is not ready for the change.
pub(super) fn fetch_checked<'a>(
    context: &Context,
    change: &ReleaseChange<'a>,
    with_leaving: Option<&'a ClusterState>,
) -> Result<Option<ScaleInput<'a>>> {
    let Some(live) = scale::live_replicas(change) else { return Ok(None) };
    let release = change.release;
    let state = with_leaving.unwrap_or(change.state);

    let queues = fetch_queues(context, release, state.ready().next())?;
    let inventory = if with_leaving.is_some() {
        let query = inventory::query(&release.target, &release.names.pods[0]);
        inventory::read(&context.tools.run(&query, &SecretStore::default())?)
    } else {
        None
    };
    let backup = backup::file(context, &release.target)?;

    let input = ScaleInput { release, live, state, queues, inventory, backup };
    scale::check(change, &input)?;
    Ok(Some(input))
}
