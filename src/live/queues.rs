//! Reads the queues of a release.

use anyhow::Result;

use crate::context::Context;
use crate::profile::Release;
use crate::rabbitmq::queues::{self, ClusterQueues};

/// Lists all queues through the broker in this pod. The inner error says why they couldn't be read.
pub(crate) fn fetch_queues(
    context: &Context,
    release: &Release,
    pod: Option<&str>,
) -> Result<Result<ClusterQueues, String>> {
    let Some(pod) = pod else { return Ok(Err("no broker is ready".to_owned())) };
    let reply = context.tools.run(&queues::list(&release.target, pod))?;
    context.stop_if_interrupted()?;

    Ok(queues::read(&reply).and_then(|cluster| match cluster.silent.first() {
        Some(broker) => Err(format!("`{broker}` did not respond")),
        None => Ok(cluster),
    }))
}
