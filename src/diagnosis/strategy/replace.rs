//! The strategy that gives up the data of one broker while all others run.

use super::{Evaluation, Strategy, StrategyDetails, StrategyOption, khepri, loss_of_queues};
use crate::chart::ResourceNames;
use crate::diagnosis::evidence::Evidence;
use crate::live::state::{ClusterState, PodState};

pub(super) fn evaluate(evidence: &Evidence, requested_pod: Option<&str>) -> Evaluation {
    let damaged = evidence.damaged_files().next().map(|(pod, _)| pod);
    let blank = khepri::blank_members(evidence);
    let Some(pod) = requested_pod.or(damaged).or(blank.first().map(String::as_str)) else {
        return Err("name the broker whose data is given up with --broker".to_owned());
    };

    let others = evidence.pods_where(|node| node.pod != pod);
    if others.len() < 2 {
        return Err("it needs two other brokers, which are a majority".to_owned());
    }
    if let Some(down) = evidence.nodes.iter().find(|node| node.pod != pod && !node.runs) {
        return Err(format!("{} does not run, and all other brokers must", down.pod));
    }

    let lost = vec![pod.to_owned()];
    let risk = loss_of_queues(&lost);
    Ok((StrategyDetails { first: others, lost, ..StrategyDetails::default() }, risk))
}

impl StrategyOption {
    /// Adds what only Kubernetes knows: no start helps a pod whose node or volume is out of reach,
    /// and no helper pod can mount that volume.
    pub(crate) fn with_placement(mut self, state: &ClusterState, names: &ResourceNames) -> Self {
        if self.strategy == Strategy::Together
            && self.details.is_ok()
            && let Some(pod) = state.stranded_pods().next()
        {
            self.details = Err(format!("{} cannot start: its node or volume is lost", pod.name));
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
