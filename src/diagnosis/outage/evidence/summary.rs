//! The one-sentence outage summary that `recover` opens with. It doesn't need a helper pod.

use super::{BrokerEvidence, Evidence};
use crate::diagnosis::finding::pods_do;
use crate::live::state::ClusterState;

pub(crate) fn describe(state: &ClusterState, evidence: &Evidence) -> String {
    if evidence.is_fence_closed() == Some(false) {
        return "the fence against the brokers that were given up is open".to_owned();
    }
    if evidence.is_waiting_for_replacements() {
        return state.describe_given_up();
    }
    if let Some(strategy) = state.recovery()
        && !state.awaits_replacements()
    {
        return format!("a recovery ({strategy}) was interrupted");
    }

    let damaged: Vec<&str> = evidence.damaged().map(|node| node.pod.as_str()).collect();
    if !damaged.is_empty() {
        let pods_run = pods_do(&damaged, "is running", "are running");
        return format!("{pods_run} without users or queues after a refused upgrade to 4.3");
    }

    if let Some((pod, damage)) = evidence.damaged_files().next() {
        return format!("{pod} cannot start: {}", damage.cause);
    }

    let stopped_by_hand = evidence.pods_where(BrokerEvidence::is_stopped);
    if !stopped_by_hand.is_empty() {
        return format!("RabbitMQ was stopped on {}", stopped_by_hand.join(", "));
    }

    let stopped = evidence.pods_where(|node| !node.runs);
    if stopped.is_empty() {
        return "the start gate will still hold brokers back the next time they start".to_owned();
    }

    let extent = match evidence.nodes.len() - stopped.len() {
        0 => "no broker is serving clients".to_owned(),
        running => {
            let are = if running == 1 { "is" } else { "are" };
            format!("only {running} of {} brokers {are} running", evidence.nodes.len())
        }
    };
    match deadlock(state, evidence) {
        Some(deadlock) => format!("{extent}: {deadlock}"),
        None => extent,
    }
}

/// Describes a broker that's waiting for peers while an `OrderedReady` StatefulSet is waiting for
/// it.
fn deadlock(state: &ClusterState, evidence: &Evidence) -> Option<String> {
    state.stateful_set.as_ref().filter(|set| !set.parallel && set.replicas > 1)?;

    let waiting = &evidence.nodes.iter().find(|node| node.waits_for_peers())?.pod;
    let uncreated = evidence.pods_where(|node| state.pods.iter().all(|pod| pod.name != node.pod));
    if uncreated.is_empty() {
        return None;
    }

    let uncreated = uncreated.join(", ");
    Some(format!(
        "{waiting} is waiting for {uncreated}, which Kubernetes won't create until {waiting} \
         is ready"
    ))
}
