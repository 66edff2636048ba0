//! What's possible while some brokers can't start: serve until they return, or give up on them.

use super::{Evaluation, Keep, Strategy, StrategyDetails};
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::broker_reading::{MetadataStore, RaftSupport};
use crate::diagnosis::outage::evidence::{BrokerEvidence, Conclusion, Evidence};

/// Keeps every broker that can start from its own data, and gives up on the rest.
pub(super) fn evaluate(evidence: &Evidence, keep: Option<Keep<'_>>) -> Evaluation {
    let (mut survivors, mut lost): (Vec<&BrokerEvidence>, Vec<_>) =
        evidence.nodes.iter().partition(|node| survives(evidence, node));

    // A crash that leaves no reason in the log only counts if nothing else explains a minority.
    let running = evidence.pods_where(|node| node.runs).len();
    if lost.is_empty() && (1..=evidence.nodes.len() / 2).contains(&running) {
        (lost, survivors) = evidence
            .nodes
            .iter()
            .partition(|node| node.crashes && !node.runs && node.boot_errors.is_empty());
    }

    let mut first: Vec<String> = survivors.iter().map(|node| node.pod.clone()).collect();
    let mut lost: Vec<String> = lost.iter().map(|node| node.pod.clone()).collect();

    if lost.is_empty() {
        return Err("every broker can start".to_owned());
    }
    if first.is_empty() {
        return Err("no broker can start from its own data".to_owned());
    }
    if let Some(Keep(pod)) = keep
        && lost.iter().any(|lost| lost == pod)
    {
        return Err(format!("{pod} cannot start from its own data"));
    }
    if let Some(node) = survivors.iter().find(|node| node.is_unknown()) {
        return Err(format!("{}'s volume hasn't been read", node.pod));
    }
    if evidence.has_other_members() {
        return Err("the cluster has more members than the release has pods".to_owned());
    }
    if evidence.is_waiting_for_replacements() {
        return Err(format!("clients are already served by {}", first.join(", ")));
    }

    // On Mnesia, all survivors end up with the first one's metadata.
    match &evidence.conclusion {
        Conclusion::Mnesia(order) => {
            let rank = |pod: &String| order.rank.iter().position(|it| it == pod);
            first.sort_by_key(|pod| rank(pod).unwrap_or(usize::MAX));

            // The user's choice breaks a tie.
            if let Some(Keep(kept)) = keep
                && !first.iter().any(|pod| order.is_before(kept, pod))
            {
                first.sort_by_key(|pod| pod != kept);
            }
        }
        Conclusion::Running(running) => first.sort_by_key(|pod| !running.contains(pod)),
        _ => {}
    }

    // Without a majority, Ra's public API can only continue with a single member.
    let leaving = evidence.pods_where(|node| lost.contains(&node.pod) && !node.is_given_up());
    let support = evidence.nodes.iter().map(BrokerEvidence::raft_support).min();
    if first.len() <= leaving.len() && support < Some(RaftSupport::Tested) {
        if support == Some(RaftSupport::None) {
            return Err("this version of Ra can't continue without a majority".to_owned());
        }
        if !matches!(evidence.conclusion, Conclusion::Mnesia(_)) {
            first.sort_by_key(|pod| keep != Some(Keep(pod)));
        }
        lost.extend(first.split_off(1));
        lost.sort();
    }

    let risk = if evidence.is_fence_closed().is_some() {
        "only closes the fence against them, and loses nothing".to_owned()
    } else {
        let lost = lost.join(", ");
        format!("classic queues on {lost} come back empty; anything stored only there is lost")
    };
    Ok((StrategyDetails { first, lost, ..StrategyDetails::default() }, risk))
}

fn survives(evidence: &Evidence, node: &BrokerEvidence) -> bool {
    let can_boot = match &node.damage {
        Some(damage) => damage.repairable(evidence.has_intact_majority()).is_some(),
        None => node.has_upgrade_lock() || !node.fails_by_itself(),
    };
    node.runs || (node.absence.is_none() && !node.is_blank() && can_boot)
}

/// Adapts a strategy that keeps the brokers that can't start as members, so that they can join
/// or be replaced later.
pub(super) fn without_absent(
    strategy: Strategy,
    evidence: &Evidence,
    mut details: StrategyDetails,
) -> Result<StrategyDetails, String> {
    let absent = evidence.unstartable();
    if absent.is_empty() {
        return Ok(details);
    }

    let needs_first = !details.first.is_empty();
    details.first.retain(|pod| !absent.contains(pod));

    let has_first = !needs_first || !details.first.is_empty();
    let has_work = evidence.nodes.iter().any(|node| !node.runs && !absent.contains(&node.pod));
    if has_first && has_work && strategy != Strategy::KhepriStandalone && can_wait(evidence) {
        return Ok(details);
    }
    if let Some((pod, damage)) = evidence.damaged_files().find(|(pod, _)| absent == [*pod]) {
        return Err(format!("{pod} cannot start: {}", damage.cause));
    }
    Err(format!("{} cannot start", absent.join(", ")))
}

/// Whether clients are served, and only Kubernetes keeps the other brokers from joining.
pub(super) fn can_be_put_off(evidence: &Evidence) -> bool {
    can_wait(evidence)
        && evidence.nodes.iter().all(|node| node.runs || node.absence == Some(Absence::Blocked))
}

/// Whether the other brokers can serve clients while the absent ones remain members.
fn can_wait(evidence: &Evidence) -> bool {
    let survivors = evidence.pods_where(|node| survives(evidence, node));

    // Only Raft needs a majority, and a single broker that returns can't outvote the other.
    let needs_no_majority = evidence.nodes.len() == 2
        && survivors.len() == 1
        && evidence.readings().all(|it| it.store == MetadataStore::Mnesia && !it.has_replicas)
        && evidence.nodes.iter().all(|it| it.absence.is_none_or(|why| why == Absence::Blocked));

    2 * survivors.len() > evidence.nodes.len() || needs_no_majority
}
