//! The outage in one sentence, with which `recover` begins. It needs no helper pod.

use crate::diagnosis::evidence::{BrokerEvidence, Evidence};
use crate::diagnosis::finding::pods_do;
use crate::live::state::ClusterState;

pub(crate) fn describe(state: &ClusterState, evidence: &Evidence) -> String {
    if let Some(strategy) = state.recovery() {
        return format!("a recovery ({strategy}) was interrupted");
    }

    let damaged: Vec<&str> = evidence.damaged().map(|node| node.pod.as_str()).collect();
    if !damaged.is_empty() {
        let pods_run = pods_do(&damaged, "runs", "run");
        return format!("{pods_run} without users and queues after a refused upgrade to 4.3");
    }

    if let Some((pod, damage)) = evidence.damaged_files().next() {
        return format!("{pod} cannot start: {}", damage.cause);
    }

    let stopped_by_hand = evidence.pods_where(BrokerEvidence::is_stopped);
    if !stopped_by_hand.is_empty() {
        return format!("RabbitMQ was stopped in {}", stopped_by_hand.join(", "));
    }

    let stopped: Vec<&BrokerEvidence> = evidence.nodes.iter().filter(|node| !node.runs).collect();
    if stopped.is_empty() {
        return "the start gate still holds brokers back at their next start".to_owned();
    }

    let extent = match evidence.nodes.len() - stopped.len() {
        0 => "no broker serves clients".to_owned(),
        running => {
            format!("clients are served by only {running} of {} brokers", evidence.nodes.len())
        }
    };
    match deadlock(state, evidence) {
        Some(deadlock) => format!("{extent}: {deadlock}"),
        None => format!("{extent} ({})", states(&stopped)),
    }
}

/// Describes a broker that waits for peers while an `OrderedReady` StatefulSet waits for it.
fn deadlock(state: &ClusterState, evidence: &Evidence) -> Option<String> {
    state.stateful_set.as_ref().filter(|set| !set.parallel && set.replicas > 1)?;

    let waiting = &evidence.nodes.iter().find(|node| node.waits_for_peers())?.pod;
    let uncreated = evidence.pods_where(|node| state.pods.iter().all(|pod| pod.name != node.pod));
    if uncreated.is_empty() {
        return None;
    }

    let uncreated = uncreated.join(", ");
    Some(format!(
        "{waiting} waits for {uncreated}, which Kubernetes creates only when {waiting} is ready"
    ))
}

/// `rmq-0, rmq-1: crashed; rmq-2: not created yet`
fn states(brokers: &[&BrokerEvidence]) -> String {
    let mut parts = Vec::new();
    for group in brokers.chunk_by(|broker, next| broker.state == next.state) {
        let pods: Vec<&str> = group.iter().map(|broker| broker.pod.as_str()).collect();
        parts.push(format!("{}: {}", pods.join(", "), group[0].state));
    }
    parts.join("; ")
}
