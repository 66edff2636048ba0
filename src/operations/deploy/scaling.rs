//! Reads the queues and message counts that scaling needs.

use anyhow::Result;

use super::request::ChangeRequest;
use super::steps::carry::Carrying;
use super::steps::scale::{self, ScaleInput};
use crate::context::Context;
use crate::live::queues::fetch_queues;
use crate::operations::definitions::backup;
use crate::rabbitmq::inventory;

/// Fetches the queues if the number of brokers changes.
///
/// # Errors
/// The cluster is not ready for the change.
pub(super) fn fetch_checked<'a>(
    context: &Context,
    request: &ChangeRequest<'a>,
) -> Result<Option<ScaleInput<'a>>> {
    let Some(live) = scale::live_replicas(request) else { return Ok(None) };
    let release = request.release;
    let state = request.state;

    let queues = fetch_queues(context, release, state.ready().next())?;
    let backup = backup::file(context, &release.target)?;
    let carrying = Carrying::default();
    let mut input = ScaleInput { release, live, state, queues, inventory: None, carrying, backup };
    scale::check(request, &input)?;

    if input.removes_brokers()
        && let Ok(cluster) = &input.queues
    {
        input.carrying = Carrying::fetch(context, state, cluster, &release.names.pods)?;
    }
    if input.loses_queues() {
        let query = inventory::query(&release.target, &release.names.pods[0]);
        input.inventory = inventory::read(&context.tools.run(&query)?);
    }
    Ok(Some(input))
}
