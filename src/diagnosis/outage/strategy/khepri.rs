//! Strategies for Khepri, where any majority of the volumes boots unaided.
//!
//! A member with a blank volume must be forgotten before it starts. Otherwise it can crash a
//! healthy peer's metadata store (seen with 4.2.5) or fail on every start (seen with 4.3.6).

use super::{
    Evaluation, Keep, NO_LOSS, NOTHING_DAMAGED, NOTHING_LOST, Request, Strategy, StrategyDetails,
    details_without, loss_of_queues, replace,
};
use crate::diagnosis::outage::evidence::{BrokerEvidence, Evidence, Quorum};

pub(super) fn evaluate(
    strategy: Strategy,
    evidence: &Evidence,
    quorum: &Quorum,
    keep: Option<Keep<'_>>,
) -> Evaluation {
    match strategy {
        Strategy::Together => together(evidence, quorum),
        Strategy::NewestFirst => Err("the start order doesn't matter on Khepri".to_owned()),
        Strategy::Forget => forget(evidence, quorum),
        Strategy::ForceBoot => {
            let instead = if quorum.majority() {
                "; use `together`"
            } else if standalone(evidence, quorum, None).is_ok() {
                "; use `khepri-standalone`"
            } else {
                ""
            };
            Err(format!("a force boot has no effect on Khepri{instead}"))
        }
        Strategy::KhepriStandalone => standalone(evidence, quorum, keep),
        Strategy::Repair | Strategy::Replace | Strategy::GiveUp => Err(NOTHING_DAMAGED.to_owned()),
    }
}

/// Evaluates a strategy when some brokers are running and others have blank volumes.
pub(super) fn with_running_brokers(
    strategy: Strategy,
    evidence: &Evidence,
    running: &[String],
) -> Evaluation {
    let quorum = Quorum::from_nodes(&evidence.nodes);
    let blank = evidence.blank_khepri_members();
    let has_leader = 2 * running.len() > quorum.members.len();
    let may_have_majority = quorum.majority() || evidence.unknown().next().is_some();

    match strategy {
        // No member can be forgotten until enough brokers with data are running.
        Strategy::Together if !has_leader && may_have_majority => {
            Ok((StrategyDetails::default(), rejoin_warning(&blank)))
        }
        Strategy::Together => Err(format!(
            "{} and must be forgotten before starting",
            super::have_blank_volumes(&blank)
        )),
        Strategy::Forget if !has_leader => Err("the running brokers aren't a majority".to_owned()),
        Strategy::Forget if replace::evaluate(evidence, Request::Any).is_ok() => {
            Err("all other brokers are running; use `replace`".to_owned())
        }
        Strategy::Forget => {
            Ok((details_without(evidence, running.to_vec(), &blank), loss_of_queues(&blank)))
        }
        _ => evaluate(strategy, evidence, &quorum, None),
    }
}

fn forget(evidence: &Evidence, quorum: &Quorum) -> Evaluation {
    let blank = evidence.blank_khepri_members();
    if blank.is_empty() {
        return Err(NOTHING_LOST.to_owned());
    }
    if !quorum.majority() {
        return Err("forgetting a member requires a majority of the volumes".to_owned());
    }
    Ok((details_without(evidence, quorum.with_data.clone(), &blank), loss_of_queues(&blank)))
}

/// Starts the majority first if any volume is blank. A blank broker that boots before the others
/// forms its own cluster, like the first broker of a new release. If the majority already serves
/// clients, it joins that cluster, even if no member lists it. Seen with 4.3.6, where the first
/// pod's volume was blank.
fn together(evidence: &Evidence, quorum: &Quorum) -> Evaluation {
    if !quorum.majority() {
        require_all_read(evidence)?;
        let why =
            "without a majority of the volumes, blank brokers would form a new, empty cluster";
        return Err(why.to_owned());
    }

    let mut details = StrategyDetails::default();
    if evidence.nodes.iter().any(BrokerEvidence::is_stopped_and_blank) {
        details.first.clone_from(&quorum.with_data);
    }
    Ok((details, rejoin_warning(&evidence.blank_khepri_members())))
}

fn standalone(evidence: &Evidence, quorum: &Quorum, keep: Option<Keep<'_>>) -> Evaluation {
    if quorum.majority() {
        return Err(
            "a majority of the volumes survived and can boot normally; use `together`".to_owned()
        );
    }
    require_all_read(evidence)?;

    let survivors = &quorum.with_data;
    if let Some(Keep(pod)) = keep
        && !survivors.iter().any(|survivor| survivor == pod)
    {
        return Err(format!("{pod} has a blank volume; the data is on {}", survivors.join(", ")));
    }

    let lost: Vec<String> =
        quorum.members.iter().filter(|pod| !survivors.contains(pod)).cloned().collect();
    let risk = format!("{}; anything stored only there is lost", rejoin_warning(&lost));
    Ok((details_without(evidence, survivors.clone(), &lost), risk))
}

fn require_all_read(evidence: &Evidence) -> Result<(), String> {
    evidence.unknown().next().map_or(Ok(()), |BrokerEvidence { pod, .. }| {
        Err(format!("{pod}'s volume hasn't been read, and may complete a majority"))
    })
}

/// Returns what is lost if members rejoin with blank volumes. The other members have every queue's
/// definition, but not the messages in classic queues.
///
/// Source: RabbitMQ documentation, Clustering Guide, "What is Replicated?"; seen with 4.0.5 and
/// 4.3.6.
fn rejoin_warning(blank: &[String]) -> String {
    if blank.is_empty() {
        NO_LOSS.to_owned()
    } else {
        format!("classic queues on {} come back empty", blank.join(", "))
    }
}
