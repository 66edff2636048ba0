//! Strategies for a stopped Mnesia cluster, where only the broker that stopped last is guaranteed
//! to have all the metadata.

use super::{
    Evaluation, Keep, NO_LOSS, NOTHING_DAMAGED, NOTHING_LOST, Strategy, StrategyDetails,
    blank_volume_refusal, details_without, loss_of_queues, next_step,
};
use crate::diagnosis::outage::evidence::broker_reading::MetadataStore;
use crate::diagnosis::outage::evidence::shutdown_order::{Confidence, ShutdownOrder};
use crate::diagnosis::outage::evidence::{BrokerEvidence, Evidence};

pub(super) fn evaluate(
    strategy: Strategy,
    evidence: &Evidence,
    order: &ShutdownOrder,
    keep: Option<Keep<'_>>,
) -> Evaluation {
    let requested_pod = keep.map(|Keep(pod)| pod);
    let lost = evidence.pods_where(|node| node.is_blank() && order.rank.contains(&node.pod));
    let shutdown = FullShutdown { evidence, order, requested_pod, lost: &lost };

    match strategy {
        Strategy::Together | Strategy::NewestFirst if !lost.is_empty() => {
            Err(blank_volume_refusal(&lost))
        }
        Strategy::Together => shutdown.together(),
        Strategy::NewestFirst => shutdown.newest_first(),
        Strategy::Forget => shutdown.forget(),
        Strategy::ForceBoot => shutdown.force_boot(),
        Strategy::KhepriStandalone => Err("the metadata is in Mnesia".to_owned()),
        Strategy::Repair | Strategy::Replace | Strategy::GiveUp => Err(NOTHING_DAMAGED.to_owned()),
    }
}

/// Either side of a partition may have changes that the other lacks, so the user has to choose.
pub(super) fn after_partition(
    strategy: Strategy,
    running: &[String],
    held: &[String],
    keep: Option<Keep<'_>>,
) -> Evaluation {
    let is_requested = |pod: &&String| Some(Keep(pod)) == keep;
    let chosen = running.iter().chain(held).find(is_requested);
    let (Strategy::ForceBoot, Some(pod)) = (strategy, chosen) else {
        return Err(format!(
            "a network partition separated {} from {}, and only one side's metadata can be kept",
            running.join(", "),
            held.join(", ")
        ));
    };

    let other_side = if held.contains(pod) { running } else { held };
    let risk = format!(
        "loses queues and users created on {} since the partition, and their messages",
        other_side.join(", ")
    );
    Ok((StrategyDetails { first: vec![pod.clone()], ..StrategyDetails::default() }, risk))
}

struct FullShutdown<'a> {
    evidence: &'a Evidence,
    order: &'a ShutdownOrder,
    /// The pod that the user wants to start first.
    requested_pod: Option<&'a str>,
    /// The members whose volumes are blank.
    lost: &'a [String],
}

impl FullShutdown<'_> {
    fn together(&self) -> Evaluation {
        if !self.order.together_is_safe() {
            self.require_evidence()?;
            return Err(format!(
                "it would load {}'s copy and lose queues and users created after it stopped",
                self.order.lowest
            ));
        }

        // The newest broker would lose its head start, and the lowest name could win.
        let needs_votes = self.evidence.nodes.iter().any(BrokerEvidence::waits_for_unused_khepri);
        if needs_votes && !self.order.newest.contains(&self.order.lowest) {
            return Err("after an interrupted move to Khepri, no broker boots alone".to_owned());
        }

        // Unless one of them knows that it stopped last, Mnesia waits for every member.
        let absent = self.evidence.unstartable();
        let needs_all = !self.order.newest_boots_alone;
        if absent.iter().any(|pod| needs_all || self.order.newest.contains(pod)) {
            return Err(format!("the brokers would wait for {}", absent.join(", ")));
        }

        let at_gate = self.evidence.pods_where(BrokerEvidence::is_at_gate);
        if !at_gate.is_empty() {
            let pods = at_gate.join(", ");
            return Err(format!("the start gate holds {pods} until another broker is serving"));
        }
        Ok((StrategyDetails::default(), NO_LOSS.to_owned()))
    }

    fn newest_first(&self) -> Evaluation {
        let mut first = self.first_pods()?;
        if first.len() == self.order.rank.len() && self.evidence.unstartable().is_empty() {
            // The gate may know more, because it read the files before any start rewrote them.
            first.retain(|pod| self.evidence.node(pod).is_some_and(BrokerEvidence::is_at_gate));
        }
        if first.is_empty() {
            return Err("no broker is known to have stopped earlier".to_owned());
        }

        let risk = if self.order.newest.len() == 1 {
            NO_LOSS.to_owned()
        } else {
            format!("loses nothing stored on {}", first[0])
        };
        Ok((StrategyDetails { first, ..StrategyDetails::default() }, risk))
    }

    fn forget(&self) -> Evaluation {
        if self.lost.is_empty() {
            return Err(NOTHING_LOST.to_owned());
        }
        let first = self.first_pods()?;

        let mut risk = loss_of_queues(self.lost);
        if self.order.confidence != Confidence::Certain {
            risk.push_str(", plus anything stored only there");
        }
        Ok((details_without(self.evidence, first, self.lost), risk))
    }

    fn force_boot(&self) -> Evaluation {
        let order = self.order;
        if self.lost.is_empty() && self.together().is_ok() {
            return Err("starting all brokers together loses nothing; use `together`".to_owned());
        }

        // A request for a lost member is refused below with a more specific reason.
        let requests_lost_member =
            self.requested_pod.is_some_and(|pod| self.lost.iter().any(|lost| lost == pod));
        if !self.lost.is_empty() && !requests_lost_member {
            return Err("the lost member must be forgotten first; use `forget`".to_owned());
        }

        let best = next_step::best_to_keep(self.evidence).unwrap_or_default();
        let pod = match self.requested_pod {
            Some(pod) => pod,
            None if !self.evidence.unstartable().is_empty() && !best.is_empty() => &best,
            None if order.confidence == Confidence::Tie => {
                self.require_evidence()?;
                let tied = order.newest.join(" and ");
                return Err(format!(
                    "{tied} are tied; use `newest-first`, or pick one with --broker"
                ));
            }
            None => order.newest.first().map(String::as_str).unwrap_or_default(),
        };
        self.require_data(pod)?;

        let risk = if order.newest.iter().any(|newest| newest == pod) {
            "loses anything stored only on other brokers".to_owned()
        } else {
            format!("loses queues and users created after {pod} stopped, and their messages")
        };
        Ok((StrategyDetails { first: vec![pod.to_owned()], ..StrategyDetails::default() }, risk))
    }

    /// Returns the brokers that may be the newest. The one that the user requested comes first.
    fn first_pods(&self) -> Result<Vec<String>, String> {
        self.require_evidence()?;
        let mut first = self.order.newest.clone();
        if first.is_empty() {
            let why =
                "the evidence is contradictory, so mqctl cannot tell which broker stopped last";
            return Err(why.to_owned());
        }

        if let Some(requested) = self.requested_pod {
            let Some(position) = first.iter().position(|pod| pod == requested) else {
                return Err(format!("{requested} stopped before {}", first.join(", ")));
            };
            first.swap(0, position);
        }
        Ok(first)
    }

    fn require_evidence(&self) -> Result<(), String> {
        self.order.missing_evidence().map_or(Ok(()), Err)
    }

    fn require_data(&self, pod: &str) -> Result<(), String> {
        match self.evidence.node(pod).and_then(BrokerEvidence::store) {
            Some(MetadataStore::Mnesia) => Ok(()),
            Some(MetadataStore::Blank) => {
                let can_forget = Self { requested_pod: None, ..*self }.forget().is_ok();
                let instead = if can_forget { "; use `forget`" } else { "" };
                Err(format!("{pod} has a blank volume and would boot as an empty broker{instead}"))
            }
            _ => Err(format!("could not read {pod}'s volume")),
        }
    }
}
