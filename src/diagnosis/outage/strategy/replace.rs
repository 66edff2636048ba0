//! The strategy that discards the data of one broker, or of all that were given up, while the
//! others are running.

use super::{Discard, Evaluation, Request, StrategyDetails, loss_of_queues};
use crate::diagnosis::outage::evidence::{BrokerEvidence, Evidence};

pub(super) fn evaluate(evidence: &Evidence, request: Request<'_>) -> Evaluation {
    let given_up = evidence.pods_where(BrokerEvidence::is_given_up);
    let (lost, risk) = if given_up.is_empty() {
        let lost = vec![broker_to_discard(evidence, request)?];
        let risk = loss_of_queues(&lost);
        (lost, risk)
    } else if evidence.is_fence_closed().is_some() {
        // The fence may be open, as on a broker that was added since. Replacing opens it anyway.
        (given_up, "their old data is never used again".to_owned())
    } else {
        return Err("the remaining brokers must first be serving clients".to_owned());
    };

    let discards = |pod: &str| lost.iter().any(|lost| lost == pod);
    if let Some(down) = evidence.nodes.iter().find(|node| !discards(&node.pod) && !node.runs) {
        return Err(format!("all other brokers must be running, but {} isn't", down.pod));
    }
    let first = evidence.pods_where(|node| !discards(&node.pod));
    Ok((StrategyDetails { first, lost, ..StrategyDetails::default() }, risk))
}

/// By itself, mqctl only discards data that it has seen to be unusable.
fn broker_to_discard(evidence: &Evidence, request: Request<'_>) -> Result<String, String> {
    let damaged = evidence.damaged_files().next().map(|(pod, _)| pod.to_owned());
    let pod = match request {
        Request::Discard(Discard(pod)) => Some(pod.to_owned()),
        _ => damaged.or_else(|| evidence.blank_khepri_members().into_iter().next()),
    };

    let pod = pod.ok_or("use --broker to choose whose data to discard")?;
    if evidence.nodes.len() < 3 {
        return Err("at least two other brokers are needed for a majority".to_owned());
    }
    Ok(pod)
}
