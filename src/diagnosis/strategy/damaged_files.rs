//! Every strategy that starts a broker with a damaged file repairs that file first.

use super::{Evaluation, NO_LOSS, StrategyDetails};
use crate::diagnosis::evidence::Evidence;
use crate::diagnosis::evidence::damage::repair_loss;

/// Adds the repairs' losses to the risk, and refuses the strategy if it can't start any broker.
/// Starting only the undamaged ones is still useful, because `replace` needs them running.
pub(super) fn with_repairs(
    evidence: &Evidence,
    details: StrategyDetails,
    risk: String,
) -> Evaluation {
    let has_peers = evidence.has_intact_majority();
    let can_start_others = evidence.nodes.iter().any(|node| !node.runs && node.damage.is_none());

    let mut losses = Vec::new();
    for (pod, damage) in evidence.damaged_files() {
        match damage.repairable(has_peers) {
            Some(file) => losses.extend(repair_loss(file, has_peers)),
            None if can_start_others => {}
            None => return Err(format!("{pod} cannot start: {}", damage.cause)),
        }
    }
    if losses.is_empty() {
        return Ok((details, risk));
    }

    losses.sort_unstable();
    losses.dedup();
    let loss = format!("loses {}", losses.join(", and "));
    Ok((details, if risk == NO_LOSS { loss } else { format!("{loss}; {risk}") }))
}
