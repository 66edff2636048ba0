//! The recovery strategies, the least harmful first. The evidence allows or refuses each of them. Pure.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::evidence::{Evidence, NodeEvidence, Verdict};
use super::metadata_repair::MetadataRepair;
use super::node_reading::MetadataStore;
use super::shutdown_order::{Confidence, ShutdownOrder};
use crate::tools::units::is_dns_name;
use khepri::{blank_on_khepri, on_khepri, rejoin_warning};

mod khepri;

/// A way to start a cluster again after an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    Together,
    NewestFirst,
    Forget,
    ForceBoot,
    KhepriStandalone,
    /// Repairs the cluster after a refused upgrade to 4.3.
    Repair,
}

impl Strategy {
    pub const ALL: [Self; 6] =
        [Self::Together, Self::NewestFirst, Self::Forget, Self::ForceBoot, Self::KhepriStandalone, Self::Repair];

    /// Returns the name of the strategy on the command line.
    pub fn word(self) -> &'static str {
        match self {
            Self::Together => "together",
            Self::NewestFirst => "newest-first",
            Self::Forget => "forget",
            Self::ForceBoot => "force-boot",
            Self::KhepriStandalone => "khepri-standalone",
            Self::Repair => "repair",
        }
    }

    /// Returns whether the strategy can lose data permanently.
    pub fn destroys(self) -> bool {
        matches!(self, Self::Forget | Self::ForceBoot | Self::KhepriStandalone)
    }

    /// Returns the estimated seconds for reading and carrying out, on a computer that is not busy.
    fn seconds(self) -> u32 {
        match self {
            Self::Together => 30,
            Self::NewestFirst | Self::ForceBoot => 60,
            Self::Forget | Self::KhepriStandalone | Self::Repair => 90,
        }
    }
}

/// How an allowed strategy is carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StrategyDetails {
    /// The brokers that start first; the most likely newest one is at the front. All others are held back until these
    /// serve clients. Empty if no broker is held back.
    pub first: Vec<String>,
    /// Members whose volumes are lost.
    pub lost: Vec<String>,
    /// Those members of `lost` that have started as separate brokers since.
    #[serde(rename = "strangers")]
    pub separate_brokers: Vec<String>,
    /// The repair after a refused upgrade to 4.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<MetadataRepair>,
}

impl StrategyDetails {
    /// Returns whether all names of pods, brokers and feature flags are valid.
    pub(super) fn has_valid_names(&self) -> bool {
        let mut pods = self.first.iter().chain(&self.lost).chain(&self.separate_brokers);
        pods.all(|pod| is_dns_name(pod)) && self.repair.as_ref().is_none_or(MetadataRepair::has_valid_names)
    }
}

/// A strategy, and whether the evidence allows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrategyOption {
    pub strategy: Strategy,
    /// How the strategy is carried out, or why it is refused.
    pub details: Result<StrategyDetails, String>,
    /// What the strategy loses. Empty if it is refused.
    pub risk: String,
}

impl StrategyOption {
    /// Describes the strategy for the user.
    pub fn title(&self) -> String {
        let Ok(StrategyDetails { first, lost, .. }) = &self.details else { return self.strategy.word().to_owned() };
        let (first, lost) = (first.join(" and "), lost.join(" and "));
        match self.strategy {
            Strategy::Together if first.is_empty() => "start all together".to_owned(),
            Strategy::Together => format!("start {first} together, then the others"),
            Strategy::NewestFirst => format!("start {first} first, then the others"),
            Strategy::Forget => format!("start {first}, forget {lost}, then let it rejoin"),
            Strategy::ForceBoot => format!("force boot of {first}, then the others"),
            Strategy::KhepriStandalone => format!("continue with {first} alone, then let {lost} rejoin"),
            Strategy::Repair => "boot all brokers on Khepri, which has the metadata now".to_owned(),
        }
    }

    /// Returns the estimated duration, such as `about 30 s`.
    pub fn time(&self) -> String {
        format!("about {} s", self.strategy.seconds())
    }

    pub fn to_json(&self) -> Value {
        json!({
            "strategy": self.strategy.word(), "allowed": self.details.is_ok(), "destroys": self.strategy.destroys(),
            "way": self.details.as_ref().ok(), "dataRisk": self.risk, "seconds": self.strategy.seconds(),
            "refusal": self.details.as_ref().err(),
        })
    }
}

/// Evaluates every strategy. `node` is the pod that the user wants to start first.
pub fn evaluate_all(evidence: &Evidence, node: Option<&str>) -> Vec<StrategyOption> {
    Strategy::ALL.into_iter().map(|strategy| evaluate(strategy, evidence, node)).collect()
}

pub fn evaluate(strategy: Strategy, evidence: &Evidence, node: Option<&str>) -> StrategyOption {
    match check(strategy, evidence, node) {
        Ok((details, risk)) => StrategyOption { strategy, details: Ok(details), risk },
        Err(why) => StrategyOption { strategy, details: Err(why), risk: String::new() },
    }
}

/// Returns the least harmful strategy that is allowed. A force boot is never recommended: the user has to request it.
pub fn recommended(options: &[StrategyOption]) -> Option<&StrategyOption> {
    options.iter().find(|option| option.details.is_ok() && option.strategy != Strategy::ForceBoot)
}

/// How a strategy is carried out and what it loses, or why it is refused.
type Evaluation = Result<(StrategyDetails, String), String>;

const NO_LOSS: &str = "loses nothing";
const NOTHING_DAMAGED: &str = "no broker runs without its metadata";
const NOTHING_LOST: &str = "no volume is lost";

fn check(strategy: Strategy, evidence: &Evidence, node: Option<&str>) -> Evaluation {
    if let Some(node) = node
        && !evidence.nodes.iter().any(|known| known.pod == node)
    {
        return Err(format!("the release has no pod `{node}`"));
    }
    if evidence.damaged().next().is_some() {
        return only_repair(strategy, evidence, "would make the damage worse");
    }
    match &evidence.verdict {
        _ if evidence.healthy() => Err("all brokers run: there is nothing to recover".to_owned()),
        Verdict::Running(running) => with_running_brokers(strategy, evidence, running),
        Verdict::Mnesia(order) => on_mnesia(strategy, evidence, order, node),
        Verdict::Khepri(quorum) => on_khepri(strategy, evidence, quorum, node),
        Verdict::Blank if evidence.unknown().next().is_some() => {
            Err("no volume that could be read contains data".to_owned())
        }
        Verdict::Blank => Err("no volume contains data: there is nothing to recover".to_owned()),
        // The evidence also looks like this after a refused upgrade to 4.3, if all brokers were stopped since.
        Verdict::Mixed => only_repair(strategy, evidence, "the brokers' files belong to different metadata stores"),
        Verdict::Unread => Err("no broker could be read".to_owned()),
    }
}

/// Allows only the repair. Any start or stop that leaves the brokers' files unchanged makes the damage worse.
fn only_repair(strategy: Strategy, evidence: &Evidence, refusal: &str) -> Evaluation {
    match (strategy, MetadataRepair::from_evidence(evidence)) {
        (Strategy::Repair, Ok(repair)) => {
            Ok((StrategyDetails { repair: Some(repair), ..StrategyDetails::default() }, NO_LOSS.to_owned()))
        }
        (Strategy::Repair, Err(why)) => Err(why),
        (_, Ok(_)) => Err(format!("{refusal}: use `repair`")),
        (_, Err(why)) => Err(format!("{refusal}, and `repair` is not possible: {why}")),
    }
}

/// Evaluates a strategy while some brokers serve clients. The others copy the data from them when they start. Only a
/// lost volume needs more than a start.
fn with_running_brokers(strategy: Strategy, evidence: &Evidence, running: &[String]) -> Evaluation {
    // On Khepri, members with blank volumes rejoin by themselves.
    let members = members_of_mnesia(evidence);
    let lost = evidence.pods_where(|node| !node.runs && node.is_blank() && members.contains(&&node.pod));
    match strategy {
        Strategy::Together if lost.is_empty() => {
            Ok((StrategyDetails::default(), with_unread_volumes(evidence, rejoin_warning(&blank_on_khepri(evidence)))))
        }
        Strategy::Together => Err(blank_volume_refusal(&lost)),
        Strategy::Forget if lost.is_empty() => Err(NOTHING_LOST.to_owned()),
        Strategy::Forget => Ok((details_without(evidence, running.to_vec(), &lost), loss_of_queues(&lost))),
        Strategy::Repair => Err(NOTHING_DAMAGED.to_owned()),
        _ => Err(format!("not needed: the stopped brokers copy their data from {}", running.join(", "))),
    }
}

/// Adds the volumes that could not be read to the risk: the data is lost if such a volume was replaced.
fn with_unread_volumes(evidence: &Evidence, risk: String) -> String {
    let unread: Vec<&str> = evidence.unknown().map(|node| node.pod.as_str()).collect();
    if unread.is_empty() { risk } else { format!("{risk}, unless the volume of {} was replaced", unread.join(", ")) }
}

fn members_of_mnesia(evidence: &Evidence) -> Vec<&String> {
    evidence.readings().filter(|r| r.store == MetadataStore::Mnesia).flat_map(|r| &r.members).collect()
}

/// Returns whether a member that was lost when the recovery began has rejoined, with data from the cluster.
pub fn has_rejoined(evidence: &Evidence, pod: &str) -> bool {
    let has_data =
        |node: &NodeEvidence| node.runs || matches!(node.store(), Some(MetadataStore::Mnesia | MetadataStore::Khepri));
    evidence.nodes.iter().any(|node| node.pod == pod && !node.is_separate_broker && has_data(node))
}

/// Returns the members that were lost when the recovery began, have not rejoined, and still count as members.
pub fn still_missing(evidence: &Evidence, lost: &[String]) -> Vec<String> {
    let members = members_of_mnesia(evidence);
    let is_separate = |pod: &String| evidence.nodes.iter().any(|node| node.pod == *pod && node.is_separate_broker);
    let counted = |pod: &String| members.is_empty() || members.contains(&pod) || is_separate(pod);
    lost.iter().filter(|pod| counted(pod) && !has_rejoined(evidence, pod)).cloned().collect()
}

/// Returns the details of a strategy that gives up the `lost` members, including data in separate brokers.
fn details_without(evidence: &Evidence, first: Vec<String>, lost: &[String]) -> StrategyDetails {
    let separate_brokers = evidence.pods_where(|node| node.is_separate_broker && lost.contains(&node.pod));
    StrategyDetails { first, lost: lost.to_vec(), separate_brokers, repair: None }
}

fn blank_volume_refusal(lost: &[String]) -> String {
    format!("the volume of {} is blank: it would start as a separate, empty broker", lost.join(", "))
}

fn loss_of_queues(lost: &[String]) -> String {
    format!("classic queues of {} with their messages", lost.join(", "))
}

/// A full shutdown of brokers on Mnesia.
struct Mnesia<'a> {
    evidence: &'a Evidence,
    order: &'a ShutdownOrder,
    /// The pod that the user wants to start first.
    node: Option<&'a str>,
    /// The members whose volumes are blank.
    lost: &'a [String],
}

fn on_mnesia(strategy: Strategy, evidence: &Evidence, order: &ShutdownOrder, node: Option<&str>) -> Evaluation {
    let lost = evidence.pods_where(|node| node.is_blank() && order.rank.contains(&node.pod));
    let shutdown = Mnesia { evidence, order, node, lost: &lost };
    match strategy {
        Strategy::Together | Strategy::NewestFirst if !lost.is_empty() => Err(blank_volume_refusal(&lost)),
        Strategy::Together => shutdown.together(),
        Strategy::NewestFirst => shutdown.newest_first(),
        Strategy::Forget => shutdown.forget(),
        Strategy::ForceBoot => shutdown.force_boot(),
        Strategy::KhepriStandalone => Err("the metadata is in Mnesia".to_owned()),
        Strategy::Repair => Err(NOTHING_DAMAGED.to_owned()),
    }
}

impl Mnesia<'_> {
    fn together(&self) -> Evaluation {
        let order = self.order;
        if order.together_is_safe() {
            return Ok((StrategyDetails::default(), NO_LOSS.to_owned()));
        }
        Err(format!("loads the copy of {}: queues and users declared after it stopped would be lost", order.lowest))
    }

    /// Returns the brokers that may be the newest. The one that the user requested comes first.
    fn first(&self) -> Result<Vec<String>, String> {
        let mut first = self.order.newest.clone();
        if let Some(unread) = first.iter().find(|pod| self.order.unread.contains(*pod)) {
            return Err(format!("{unread} may be the newest and could not be read"));
        }
        if first.is_empty() {
            return Err("the evidence is contradictory: mqctl cannot tell which broker stopped last".to_owned());
        }
        if let Some(node) = self.node {
            let place = first.iter().position(|pod| pod == node);
            let place = place.ok_or_else(|| format!("{node} stopped before {}", first.join(", ")))?;
            first.swap(0, place);
        }
        Ok(first)
    }

    fn newest_first(&self) -> Evaluation {
        let first = self.first()?;
        if first.len() == self.order.rank.len() {
            return Err("no broker is known to have stopped earlier".to_owned());
        }
        let risk = if first.len() == 1 { NO_LOSS.to_owned() } else { format!("loses nothing that {} knew", first[0]) };
        Ok((StrategyDetails { first, ..StrategyDetails::default() }, risk))
    }

    fn forget(&self) -> Evaluation {
        if self.lost.is_empty() {
            return Err(NOTHING_LOST.to_owned());
        }
        let first = self.first()?;
        let more = if self.order.confidence == Confidence::Certain { "" } else { "; and what only they knew" };
        let risk = format!("{}{more}", loss_of_queues(self.lost));
        Ok((details_without(self.evidence, first, self.lost), risk))
    }

    fn force_boot(&self) -> Evaluation {
        if self.lost.is_empty() && self.order.together_is_safe() {
            return Err("starting all together loses nothing: use `together`".to_owned());
        }
        if !self.lost.is_empty() && self.node.is_none_or(|node| !self.lost.iter().any(|lost| lost == node)) {
            return Err("the lost member must be forgotten first: use `forget`".to_owned());
        }
        let order = self.order;
        let node = match (self.node, order.confidence) {
            (Some(node), _) => node,
            (None, Confidence::Tie) => {
                let tie = order.newest.join(" and ");
                return Err(format!("{tie} tie: use `newest-first`, or name one with --node"));
            }
            (None, _) => order.newest.first().map(String::as_str).unwrap_or_default(),
        };
        self.require_data(node)?;
        Ok((StrategyDetails { first: vec![node.to_owned()], ..StrategyDetails::default() }, self.force_boot_risk(node)))
    }

    fn require_data(&self, node: &str) -> Result<(), String> {
        let store = self.evidence.nodes.iter().find(|known| known.pod == node).and_then(NodeEvidence::store);
        match store {
            Some(MetadataStore::Mnesia) => Ok(()),
            Some(MetadataStore::Blank) => {
                let can_forget = Mnesia { node: None, ..*self }.forget().is_ok();
                let instead = if can_forget { ": use `forget`" } else { "" };
                Err(format!("the volume of {node} is blank, and it would boot as an empty broker{instead}"))
            }
            _ => Err(format!("the volume of {node} could not be read")),
        }
    }

    fn force_boot_risk(&self, node: &str) -> String {
        if self.order.newest.iter().any(|pod| pod == node) {
            return "what only other brokers knew".to_owned();
        }
        format!("queues and users declared after {node} stopped, with their messages")
    }
}
