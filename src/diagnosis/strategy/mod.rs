//! The recovery strategies, least harmful first. Each is allowed or refused based on the evidence.

use super::evidence::broker_reading::MetadataStore;
use super::evidence::metadata_repair::MetadataRepair;
use super::evidence::{Conclusion, Evidence};

pub use crate::live::journal::recovery::{Strategy, StrategyDetails};

mod damaged_files;
mod khepri;
mod mnesia;
mod replace;
pub mod table;
pub mod tried;

const NO_LOSS: &str = "loses nothing";

const NOTHING_DAMAGED: &str = "no broker is running without its metadata";

const NOTHING_LOST: &str = "no volume was lost";

/// How a strategy is carried out and what it loses, or why it is refused.
type Evaluation = Result<(StrategyDetails, String), String>;

/// A strategy, and whether the evidence allows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrategyOption {
    pub strategy: Strategy,
    /// How the strategy is carried out, or why it is refused.
    pub details: Result<StrategyDetails, String>,
    /// What the strategy loses. Empty if it is refused.
    pub risk: String,
    /// The estimated duration.
    pub seconds: u32,
    /// The pods whose damaged files the strategy repairs first.
    pub repairs: Vec<String>,
}

impl StrategyOption {
    /// Describes the strategy for the user.
    pub fn title(&self) -> String {
        let Ok(StrategyDetails { first, lost, .. }) = &self.details else {
            return self.strategy.word().to_owned();
        };
        let first = first.join(" and ");
        let lost = lost.join(" and ");

        let start = match self.strategy {
            Strategy::Together if first.is_empty() => "start all brokers together".to_owned(),
            Strategy::Together => format!("start {first} together, then the others"),
            Strategy::NewestFirst => format!("start {first} first, then the others"),
            Strategy::Forget => format!("keep {first}, forget {lost}, then let it rejoin"),
            Strategy::Replace => format!("discard the data on {lost}, then let it rejoin"),
            Strategy::ForceBoot => format!("force-boot {first}, then start the others"),
            Strategy::KhepriStandalone => {
                format!("continue with {first} alone, then let {lost} rejoin")
            }
            Strategy::Repair => {
                "boot all brokers on Khepri, which now holds the metadata".to_owned()
            }
        };

        if self.repairs.is_empty() {
            return start;
        }
        format!("repair the file on {}, {start}", self.repairs.join(" and "))
    }

    /// Returns the estimated duration, such as `about 30 s`.
    pub fn time(&self) -> String {
        format!("about {} s", self.seconds)
    }
}

/// Evaluates every strategy. `requested_pod` is the pod that the user wants to start first.
pub fn evaluate_all(evidence: &Evidence, requested_pod: Option<&str>) -> Vec<StrategyOption> {
    Strategy::ALL.into_iter().map(|strategy| evaluate(strategy, evidence, requested_pod)).collect()
}

pub fn evaluate(
    strategy: Strategy,
    evidence: &Evidence,
    requested_pod: Option<&str>,
) -> StrategyOption {
    let (details, risk) = match check(strategy, evidence, requested_pod) {
        Ok((details, risk)) => (Ok(details), risk),
        Err(why) => (Err(why), String::new()),
    };
    let repairs = match strategy {
        Strategy::Replace | Strategy::Repair => Vec::new(),
        _ => evidence.repairable_files().map(|(pod, _)| pod.to_owned()).collect(),
    };
    StrategyOption { strategy, details, risk, seconds: strategy.seconds(), repairs }
}

/// Returns the least harmful strategy that is allowed. A force boot is never recommended: the user
/// has to request it.
pub fn recommended(options: &[StrategyOption]) -> Option<&StrategyOption> {
    let allowed = || options.iter().filter(|option| option.details.is_ok());

    // Forgetting a blank member deletes its empty queues, but simply starting it can wipe full
    // ones.
    let forget = allowed().find(|option| option.strategy == Strategy::Forget);
    forget.or_else(|| allowed().find(|option| option.strategy != Strategy::ForceBoot))
}

/// Returns whether a member that was lost when the recovery began has rejoined, with data from the
/// cluster.
pub fn has_rejoined(evidence: &Evidence, pod: &str) -> bool {
    let Some(node) = evidence.node(pod) else { return false };
    let has_data =
        node.runs || matches!(node.store(), Some(MetadataStore::Mnesia | MetadataStore::Khepri));
    has_data && !node.is_separate_broker
}

/// Returns the members that were lost when the recovery began, have not rejoined, and still count
/// as members.
pub fn still_missing(evidence: &Evidence, lost: &[String]) -> Vec<String> {
    let members = mnesia_members(evidence);

    let mut missing = lost.to_vec();
    missing.retain(|pod| {
        let counts_as_member =
            members.is_empty() || members.contains(&pod) || evidence.is_separate_broker(pod);
        counts_as_member && !has_rejoined(evidence, pod)
    });
    missing
}

fn check(strategy: Strategy, evidence: &Evidence, requested_pod: Option<&str>) -> Evaluation {
    if let Some(pod) = requested_pod
        && evidence.node(pod).is_none()
    {
        return Err(format!("the release has no pod `{pod}`"));
    }
    if evidence.damaged().next().is_some() {
        return only_repair(strategy, evidence, "a normal recovery would make the damage worse");
    }
    if strategy == Strategy::Replace {
        return replace::evaluate(evidence, requested_pod);
    }
    if evidence.healthy() {
        return Err("all brokers are running, so there is nothing to recover".to_owned());
    }

    let held = evidence.held_after_partition();
    let (details, risk) = match &evidence.conclusion {
        Conclusion::Running(running) if !held.is_empty() => {
            mnesia::after_partition(strategy, running, &held, requested_pod)
        }
        Conclusion::Running(running) => with_running_brokers(strategy, evidence, running),
        Conclusion::Mnesia(order) => mnesia::evaluate(strategy, evidence, order, requested_pod),
        Conclusion::Khepri(quorum) => khepri::evaluate(strategy, evidence, quorum, requested_pod),
        Conclusion::Blank if evidence.unknown().next().is_some() => {
            Err("none of the readable volumes contain data".to_owned())
        }
        Conclusion::Blank => {
            Err("no volume contains data, so there is nothing to recover".to_owned())
        }
        // A refused upgrade to 4.3 also looks like this once all brokers have been stopped.
        Conclusion::Mixed => only_repair(
            strategy,
            evidence,
            "the brokers' files belong to different metadata stores",
        ),
        Conclusion::Unread => Err("no broker could be read".to_owned()),
    }?;
    damaged_files::with_repairs(evidence, details, risk)
}

/// Allows only the repair. Any start or stop that leaves the brokers' files unchanged makes the
/// damage worse.
fn only_repair(strategy: Strategy, evidence: &Evidence, refusal: &str) -> Evaluation {
    let repair = MetadataRepair::from_evidence(evidence);
    if strategy == Strategy::Repair {
        let details = StrategyDetails { repair: Some(repair?), ..StrategyDetails::default() };
        return Ok((details, NO_LOSS.to_owned()));
    }

    match repair {
        Ok(_) => Err(format!("{refusal}; use `repair`")),
        Err(why) => Err(format!("{refusal}, and `repair` is not possible: {why}")),
    }
}

/// Evaluates a strategy while some brokers are serving clients. The others copy their data on
/// startup, so starting them is enough unless a volume was lost.
fn with_running_brokers(strategy: Strategy, evidence: &Evidence, running: &[String]) -> Evaluation {
    if !khepri::blank_members(evidence).is_empty() {
        return khepri::with_running_brokers(strategy, evidence, running);
    }

    let members = mnesia_members(evidence);
    let lost =
        evidence.pods_where(|node| !node.runs && node.is_blank() && members.contains(&&node.pod));

    match strategy {
        Strategy::Together if lost.is_empty() => {
            Ok((StrategyDetails::default(), with_unread_volumes(evidence, NO_LOSS.to_owned())))
        }
        Strategy::Together => Err(blank_volume_refusal(&lost)),
        Strategy::Forget if lost.is_empty() => Err(NOTHING_LOST.to_owned()),
        Strategy::Forget => {
            Ok((details_without(evidence, running.to_vec(), &lost), loss_of_queues(&lost)))
        }
        Strategy::Repair => Err(NOTHING_DAMAGED.to_owned()),
        _ => Err(format!(
            "not needed, since the stopped brokers will copy their data from {}",
            running.join(", ")
        )),
    }
}

/// Adds a caveat for unreadable volumes, since their data is gone if they were replaced.
fn with_unread_volumes(evidence: &Evidence, risk: String) -> String {
    let unread: Vec<&str> = evidence.unknown().map(|node| node.pod.as_str()).collect();
    if unread.is_empty() {
        risk
    } else {
        format!("{risk}, unless the volume for {} was replaced", unread.join(", "))
    }
}

fn mnesia_members(evidence: &Evidence) -> Vec<&String> {
    evidence
        .readings()
        .filter(|reading| reading.store == MetadataStore::Mnesia)
        .flat_map(|reading| &reading.members)
        .collect()
}

/// Returns the details for a strategy that discards the `lost` members, including any data they
/// hold as separate brokers.
fn details_without(evidence: &Evidence, first: Vec<String>, lost: &[String]) -> StrategyDetails {
    let separate_brokers =
        evidence.pods_where(|node| node.is_separate_broker && lost.contains(&node.pod));
    StrategyDetails { first, lost: lost.to_vec(), separate_brokers, ..StrategyDetails::default() }
}

fn blank_volume_refusal(lost: &[String]) -> String {
    format!("{} and would start empty, outside the cluster", have_blank_volumes(lost))
}

fn have_blank_volumes(pods: &[String]) -> String {
    match pods {
        [pod] => format!("{pod} has a blank volume"),
        _ => format!("{} have blank volumes", pods.join(", ")),
    }
}

fn loss_of_queues(lost: &[String]) -> String {
    format!("loses the classic queues on {} and their messages", lost.join(", "))
}
