//! The strategies for stopped brokers on Khepri: any majority of the volumes boots by itself. Pure.

use super::{Evaluation, NO_LOSS, NOTHING_DAMAGED, Strategy, StrategyDetails, details_without};
use crate::recovery::evidence::{Evidence, NodeEvidence, Quorum};
use crate::recovery::node_reading::MetadataStore;

/// Returns the members of a Khepri cluster that have blank volumes. They rejoin by themselves.
pub(super) fn blank_on_khepri(evidence: &Evidence) -> Vec<String> {
    let members: Vec<&String> = evidence.readings().filter_map(|r| r.vm.as_ref()?.members.as_ref()).flatten().collect();
    let on_khepri = evidence.readings().any(|reading| reading.store == MetadataStore::Khepri);
    evidence.pods_where(|node| {
        on_khepri && is_stopped_and_blank(node) && (members.is_empty() || members.contains(&&node.pod))
    })
}

fn is_stopped_and_blank(node: &NodeEvidence) -> bool {
    !node.runs && node.is_blank()
}

/// Returns what is lost if members rejoin with blank volumes. The other members know all queues, but not the messages
/// of classic queues.
/// Source: RabbitMQ documentation, Clustering Guide, "What is Replicated?"; seen with 4.0.5 and 4.3.6.
pub(super) fn rejoin_warning(blank: &[String]) -> String {
    if blank.is_empty() {
        NO_LOSS.to_owned()
    } else {
        format!("classic queues of {} come back empty", blank.join(", "))
    }
}

pub(super) fn on_khepri(strategy: Strategy, evidence: &Evidence, quorum: &Quorum, node: Option<&str>) -> Evaluation {
    match strategy {
        Strategy::Together if quorum.majority() => Ok(majority(evidence, quorum)),
        Strategy::Together => {
            Err("no majority of volumes is left: blank brokers would form a new, empty cluster".to_owned())
        }
        Strategy::NewestFirst => Err("on Khepri the order does not matter".to_owned()),
        Strategy::Forget => Err("on Khepri a blank member rejoins by itself".to_owned()),
        Strategy::ForceBoot => {
            let instead = match standalone(evidence, quorum, None) {
                _ if quorum.majority() => ": use `together`",
                Ok(_) => ": use `khepri-standalone`",
                Err(_) => "",
            };
            Err(format!("on Khepri a force boot has no effect{instead}"))
        }
        Strategy::KhepriStandalone => standalone(evidence, quorum, node),
        Strategy::Repair => Err(NOTHING_DAMAGED.to_owned()),
    }
}

/// Starts the majority first if any volume is blank. A blank broker that boots before the others forms its own cluster,
/// like the first broker of a new release. If the majority already serves clients, it joins that cluster, even if no
/// member lists it. Seen with 4.3.6, where the first pod's volume was blank.
fn majority(evidence: &Evidence, quorum: &Quorum) -> (StrategyDetails, String) {
    let first = if evidence.nodes.iter().any(is_stopped_and_blank) { quorum.with_data.clone() } else { Vec::new() };
    (StrategyDetails { first, ..StrategyDetails::default() }, rejoin_warning(&blank_on_khepri(evidence)))
}

fn standalone(evidence: &Evidence, quorum: &Quorum, node: Option<&str>) -> Evaluation {
    if quorum.majority() {
        return Err("a majority of volumes is left and boots by itself: use `together`".to_owned());
    }
    if let Some(unread) = evidence.unknown().next() {
        return Err(format!("the volume of {} could not be read, and may complete a majority", unread.pod));
    }
    let [only] = quorum.with_data.as_slice() else {
        let old = quorum.with_data.join(", ");
        return Err(format!(
            "several volumes have data ({old}): the second one would crash the metadata store of the first"
        ));
    };
    if let Some(node) = node.filter(|node| node != only) {
        return Err(format!("the volume of {node} is blank: only {only} has data"));
    }
    let lost: Vec<String> = quorum.members.iter().filter(|pod| *pod != only).cloned().collect();
    let risk = format!("{}; what only they knew is lost", rejoin_warning(&lost));
    Ok((details_without(evidence, vec![only.clone()], &lost), risk))
}
