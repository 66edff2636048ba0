//! Decides whether a broker can stop without costing a queue its majority, and waits for that.

use std::time::Duration;

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::engine::execution::{Execution, timed_out};
use crate::engine::{Task, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{self, ClusterQueues, QueueType};
use crate::system::units::{count, named};

/// The time limit for members that catch up.
const LIMIT: Duration = Duration::from_secs(120);

/// Waits until all brokers run, and every queue has a majority without the broker in this pod.
/// Members of a broker that has just restarted need a moment.
///
/// It fails if a queue still needs the broker at the time limit, or if the queues are unknown.
#[derive(Debug)]
pub(crate) struct WaitForMajorities {
    pub(crate) pod: String,
    /// Do not wait for queues that have too few members to ever do without this broker.
    pub(crate) skips_small_queues: bool,
}

impl Task for WaitForMajorities {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let pod = &self.pod;
        let list_queues = queues::list(&run.plan.target, pod);

        let mut obstacle = None;
        wait::poll(run, LIMIT.min(run.plan.timeout), || {
            obstacle = match queues::read(&run.run(&list_queues)?) {
                Ok(cluster) if self.skips_small_queues => find_temporary_obstacle(cluster, pod),
                Ok(cluster) => find_obstacle(&cluster, pod),
                Err(reason) => Some(format!("`{pod}` did not report the queues: {reason}")),
            };
            Ok(Some(obstacle.is_none()))
        })?;

        match obstacle {
            Some(message) => Err(timed_out(message).into()),
            None => Ok(()),
        }
    }
}

/// Why the broker in this pod must not stop now. `None` if it may.
pub(super) fn find_obstacle(cluster: &ClusterQueues, pod: &str) -> Option<String> {
    let dependent: Vec<String> = cluster
        .queues
        .iter()
        .filter(|queue| {
            queue.kind != QueueType::Classic
                && queue.members.iter().any(|broker| pod_of(broker) == pod)
                && !queue.has_majority_without(pod)
        })
        .map(|queue| format!("`{queue}`"))
        .collect();
    if !dependent.is_empty() {
        return Some(format!(
            "{} would have no majority without `{pod}`: {}",
            count(dependent.len(), "queue"),
            named(&dependent)
        ));
    }

    let missing = cluster.brokers.iter().find(|broker| !cluster.running.contains(broker))?;
    Some(format!("`{}` does not run, and a restart needs all brokers", pod_of(missing)))
}

/// An obstacle that waiting can remove. A queue that needs the broker although all its members run
/// always needs it, for example a queue with one member.
pub(super) fn find_temporary_obstacle(mut cluster: ClusterQueues, pod: &str) -> Option<String> {
    cluster.queues.retain(|queue| queue.online.len() < queue.members.len());
    find_obstacle(&cluster, pod)
}
