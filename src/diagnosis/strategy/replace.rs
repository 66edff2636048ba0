//! The strategy that discards one broker's data while all the others are running.

use super::{Evaluation, Strategy, StrategyDetails, StrategyOption, khepri, loss_of_queues};
use crate::chart::ResourceNames;
use crate::diagnosis::evidence::Evidence;
use crate::live::state::{ClusterState, PodState};

pub(super) fn evaluate(evidence: &Evidence, requested_pod: Option<&str>) -> Evaluation {
    let damaged = evidence.damaged_files().next().map(|(pod, _)| pod);
    let blank = khepri::blank_members(evidence);
    let Some(pod) = requested_pod.or(damaged).or(blank.first().map(String::as_str)) else {
        return Err("use --broker to choose whose data to discard".to_owned());
    };

    let others = evidence.pods_where(|node| node.pod != pod);
    if others.len() < 2 {
        return Err("at least two other brokers are needed for a majority".to_owned());
    }
    if let Some(down) = evidence.nodes.iter().find(|node| node.pod != pod && !node.runs) {
        return Err(format!("all other brokers must be running, but {} isn't", down.pod));
    }

    let lost = vec![pod.to_owned()];
    let risk = loss_of_queues(&lost);
    Ok((StrategyDetails { first: others, lost, ..StrategyDetails::default() }, risk))
}

impl StrategyOption {
    /// Factors in what only Kubernetes knows. If a pod's node or volume is unreachable, starting it
    /// won't help, and no helper pod can mount the volume.
    pub(crate) fn with_placement(mut self, state: &ClusterState, names: &ResourceNames) -> Self {
        if self.strategy == Strategy::Together
            && self.details.is_ok()
            && let Some(pod) = state.stranded_pods().next()
        {
            self.details =
                Err(format!("{} cannot start because its node or volume was lost", pod.name));
            self.risk.clear();
        }

        if self.strategy == Strategy::Replace
            && let Ok(details) = &mut self.details
        {
            let mut claims = names.pods.iter().zip(&names.claims);
            details.deletes_claim = claims
                .any(|(pod, claim)| details.lost.contains(pod) && !can_mount(state, pod, claim));
        }
        self
    }
}

fn can_mount(state: &ClusterState, pod: &str, claim: &str) -> bool {
    let has_no_node = state.pods.iter().any(|known| {
        known.name == pod && matches!(known.state, PodState::NodeLost | PodState::Unschedulable(_))
    });
    let has_volume = state.claims.iter().any(|known| {
        known.metadata.name == claim
            && known.status.phase == "Bound"
            && known.metadata.deletion_timestamp.is_none()
    });
    has_volume && !has_no_node
}
