//! The recovery strategies, least harmful first. Each is allowed or refused based on the evidence.

use super::evidence::broker_reading::MetadataStore;
use super::evidence::metadata_repair::MetadataRepair;
use super::evidence::{BrokerEvidence, Conclusion, Evidence};

pub use crate::live::journal::recovery::{Strategy, StrategyDetails};

mod damaged_files;
mod give_up;
mod khepri;
mod mnesia;
pub mod next_step;
mod replace;
pub mod table;
pub mod tried;

const NO_LOSS: &str = "loses nothing";

const NOTHING_DAMAGED: &str = "no broker is running without its metadata";

const NOTHING_LOST: &str = "no volume was lost";

/// How a strategy is carried out and what it loses, or why it is refused.
type Evaluation = Result<(StrategyDetails, String), String>;

/// The pod of a broker whose data the user wants to continue from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep<'a>(pub &'a str);

/// The pod of a broker whose data the user wants to get rid of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Discard<'a>(pub &'a str);

/// What the user meant by `--broker`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request<'a> {
    Any,
    Keep(Keep<'a>),
    Discard(Discard<'a>),
}

impl<'a> From<Keep<'a>> for Request<'a> {
    fn from(keep: Keep<'a>) -> Self {
        Self::Keep(keep)
    }
}

impl<'a> From<Discard<'a>> for Request<'a> {
    fn from(discard: Discard<'a>) -> Self {
        Self::Discard(discard)
    }
}

impl<'a> Request<'a> {
    fn keep(self) -> Option<Keep<'a>> {
        match self {
            Self::Keep(keep) => Some(keep),
            Self::Any | Self::Discard(_) => None,
        }
    }

    /// Whether a strategy with these details does to the broker what the user meant.
    pub(crate) fn is_met_by(self, details: &StrategyDetails) -> bool {
        let discards = |pod| details.lost.iter().any(|lost| lost == pod);
        match self {
            Self::Any => true,
            Self::Keep(Keep(pod)) => !discards(pod),
            Self::Discard(Discard(pod)) => discards(pod),
        }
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
    /// The estimated duration.
    pub seconds: u32,
    /// The pods whose damaged files the strategy repairs first.
    pub repairs: Vec<String>,
    /// It gives up data that might still come back, so mqctl never chooses it unasked.
    pub is_users_choice: bool,
    /// Clients are served without it, and the missing brokers are likely to return. Only the wizard
    /// offers it.
    pub can_wait: bool,
}

impl StrategyOption {
    /// Describes the strategy for the user.
    pub fn title(&self) -> String {
        let Ok(StrategyDetails { first, lost, .. }) = &self.details else {
            return self.strategy.word().to_owned();
        };
        let it = if lost.len() == 1 { "it" } else { "them" };
        let first = first.join(" and ");
        let lost = lost.join(" and ");

        let start = match self.strategy {
            Strategy::Together if first.is_empty() => "start all brokers together".to_owned(),
            Strategy::Together => format!("start {first} together, then the others"),
            Strategy::NewestFirst => format!("start {first} first, then the others"),
            Strategy::Forget => format!("keep {first}, forget {lost}, then let {it} rejoin"),
            Strategy::Replace => format!("discard the data on {lost}, then let {it} rejoin"),
            Strategy::ForceBoot => format!("force-boot {first}, then start the others"),
            Strategy::KhepriStandalone => {
                format!("continue with {first} alone, then let {lost} rejoin")
            }
            Strategy::GiveUp => format!("continue without {lost}"),
            Strategy::Repair => {
                "boot all brokers on Khepri, which now holds the metadata".to_owned()
            }
        };

        if self.repairs.is_empty() {
            return start;
        }
        format!("repair the file on {}, {start}", self.repairs.join(" and "))
    }

    /// Giving up on a broker is only offered once nothing else is left.
    pub(crate) fn is_on_menu(&self) -> bool {
        self.details.is_ok() && !(self.strategy == Strategy::GiveUp && self.is_users_choice)
    }

    /// Returns the estimated duration, such as `about 30 s`.
    pub fn time(&self) -> String {
        format!("about {} s", self.seconds)
    }
}

pub fn evaluate_all(evidence: &Evidence, request: Request<'_>) -> Vec<StrategyOption> {
    Strategy::ALL.into_iter().map(|strategy| evaluate(strategy, evidence, request)).collect()
}

pub fn evaluate(strategy: Strategy, evidence: &Evidence, request: Request<'_>) -> StrategyOption {
    let (details, risk) = match check(strategy, evidence, request) {
        Ok((details, _)) if !request.is_met_by(&details) && !details.lost.is_empty() => {
            (Err(format!("it would discard {}", details.lost.join(", "))), String::new())
        }
        Ok((details, risk)) => (Ok(details), risk),
        Err(why) => (Err(why), String::new()),
    };
    let repairs = match strategy {
        Strategy::Replace | Strategy::Repair => Vec::new(),
        _ => evidence.repairable_files().map(|(pod, _)| pod.to_owned()).collect(),
    };

    // Finishing what the user has already decided takes no second decision.
    let given_up = evidence.pods_where(BrokerEvidence::is_given_up);
    let is_users_choice = match strategy {
        Strategy::ForceBoot => true,
        Strategy::GiveUp => details.as_ref().is_ok_and(|details| details.lost != given_up),
        _ => false,
    };
    let can_wait =
        strategy == Strategy::GiveUp && details.is_ok() && give_up::can_be_put_off(evidence);
    StrategyOption {
        can_wait,
        strategy,
        details,
        risk,
        seconds: strategy.seconds(),
        repairs,
        is_users_choice,
    }
}

/// Returns the least harmful strategy that mqctl may choose by itself.
pub fn recommended(options: &[StrategyOption]) -> Option<&StrategyOption> {
    let allowed = || options.iter().filter(|it| it.details.is_ok() && !it.is_users_choice);

    // Forgetting a blank member deletes its empty queues, but simply starting it can wipe full
    // ones. And closing an open fence comes before replacing the brokers behind it.
    let urgent = allowed().find(|it| matches!(it.strategy, Strategy::Forget | Strategy::GiveUp));
    urgent.or_else(|| allowed().next())
}

/// Returns the least harmful way to get clients served now, from the broker that the user wants to
/// keep. `options` must have been evaluated for that request.
pub fn to_serve_now<'a>(
    evidence: &Evidence,
    options: &'a [StrategyOption],
) -> Option<&'a StrategyOption> {
    let allowed =
        |strategy| options.iter().find(|it| it.strategy == strategy && it.details.is_ok());

    // Replacing brokers that were given up is a decision of its own.
    if evidence.is_waiting_for_replacements() {
        return None;
    }

    // With all brokers at hand, the user may have a reason to prefer one's metadata.
    let mut in_order = [recommended(options), allowed(Strategy::ForceBoot)];
    if evidence.nodes.iter().all(|node| node.absence.is_none()) {
        in_order.reverse();
    }
    in_order.into_iter().flatten().next().or(allowed(Strategy::GiveUp).filter(|it| !it.can_wait))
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

fn check(strategy: Strategy, evidence: &Evidence, request: Request<'_>) -> Evaluation {
    if let Request::Keep(Keep(pod)) | Request::Discard(Discard(pod)) = request
        && evidence.node(pod).is_none()
    {
        return Err(format!("the release has no pod `{pod}`"));
    }
    if evidence.damaged().next().is_some() {
        return only_repair(strategy, evidence, "a normal recovery would make the damage worse");
    }
    if strategy == Strategy::Replace {
        return replace::evaluate(evidence, request);
    }
    if evidence.healthy() {
        return Err("all brokers are running, so there is nothing to recover".to_owned());
    }

    let given_up = evidence.pods_where(BrokerEvidence::is_given_up);
    if !given_up.is_empty() && strategy != Strategy::GiveUp {
        return Err(format!("it would start {}, which you gave up on", given_up.join(", ")));
    }

    let keep = request.keep();
    let held = evidence.held_after_partition();
    let (mut details, risk) = match &evidence.conclusion {
        Conclusion::Running(_) | Conclusion::Mnesia(_) | Conclusion::Khepri(_)
            if strategy == Strategy::GiveUp && held.is_empty() =>
        {
            give_up::evaluate(evidence, keep)
        }
        Conclusion::Running(running) if !held.is_empty() => {
            mnesia::after_partition(strategy, running, &held, keep)
        }
        Conclusion::Running(running) => with_running_brokers(strategy, evidence, running),
        Conclusion::Mnesia(order) => mnesia::evaluate(strategy, evidence, order, keep),
        Conclusion::Khepri(quorum) => khepri::evaluate(strategy, evidence, quorum, keep),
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

    if strategy != Strategy::GiveUp {
        details = give_up::without_absent(strategy, evidence, details)?;
    }
    Ok((details, damaged_files::with_repairs(evidence, risk)))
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
    if !evidence.blank_khepri_members().is_empty() {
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
        _ if evidence.nodes.iter().any(|node| node.absence.is_some()) => {
            Err("it would not bring back the brokers that cannot start".to_owned())
        }
        _ => Err(format!(
            "not needed, since the stopped brokers will copy their data from {}",
            running.join(", ")
        )),
    }
}

/// Adds a caveat for unreadable volumes, since their data is gone if they were replaced.
fn with_unread_volumes(evidence: &Evidence, risk: String) -> String {
    let unread = evidence.unread_volumes();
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
