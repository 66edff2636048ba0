//! The JSON that `recover` prints.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use crate::diagnosis::health::verdict::HealthVerdict;
use crate::diagnosis::outage::evidence::broker_reading::BrokerReading;
use crate::diagnosis::outage::evidence::reason::Reason;
use crate::diagnosis::outage::evidence::shutdown_order::Confidence;
use crate::diagnosis::outage::evidence::{BrokerEvidence, Conclusion, Evidence, ReadingSource};
use crate::diagnosis::outage::strategy::StrategyOption;
use crate::kube::target::Target;
use crate::live::failed_read::FailedRead;
use crate::live::journal::recovery::{Strategy, StrategyDetails};
use crate::system::timestamp::Timestamp;

/// What `recover` read from the brokers, and what it concluded.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Evidence", rename_all = "camelCase")]
pub(crate) struct EvidenceDocument<'a> {
    pub(super) target: &'a Target,
    pub(super) taken: Timestamp,
    pub(super) verdict: HealthVerdict,
    pub(super) healthy: bool,
    pub(super) failed_reads: &'a [FailedRead],
    pub(super) nodes: Vec<BrokerEntry<'a>>,
    /// The ConfigMap that stores the initial readings.
    pub(super) saved_in: &'a str,
    /// The temporary pods that were used to read volumes.
    pub(super) helper_pods: &'a [String],
    pub(super) warnings: Vec<String>,
    pub(super) message: Option<String>,
    pub(super) evidence: ExplainedConclusion<'a>,
    /// Only with `--evidence-only`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) strategies: Option<Vec<EvaluatedStrategy<'a>>>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokerEntry<'a> {
    pod: &'a str,
    state: &'a str,
    running: bool,
    started_at: Option<Timestamp>,
    origin: ReadingSource,
    reading: Option<&'a BrokerReading>,
    /// Why there is no reading.
    read_error: Option<&'a str>,
    /// The brokers that list this one as a member.
    known_to: Option<Vec<&'a str>>,
}

impl<'a> BrokerEntry<'a> {
    pub(super) fn new(node: &'a BrokerEvidence, evidence: &'a Evidence) -> Self {
        Self {
            pod: &node.pod,
            state: &node.state,
            running: node.runs,
            started_at: node.started,
            origin: node.origin,
            reading: node.reading.as_ref(),
            read_error: node.unread.as_deref(),
            known_to: evidence.known_as_member_by(&node.pod),
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ExplainedConclusion<'a> {
    #[serde(flatten)]
    details: ConclusionDetails<'a>,
    reason: Reason,
}

#[derive(Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "lowercase", rename_all_fields = "camelCase")]
enum ConclusionDetails<'a> {
    Running {
        nodes: &'a [String],
    },
    Mnesia {
        confidence: Confidence,
        winner: Option<&'a String>,
        runner_up: Option<&'a String>,
        newest: &'a [String],
        lowest_name: &'a str,
        lowest_may_be_newest: bool,
        together_is_safe: bool,
        stopped_before: Vec<StopPair<'a>>,
        contradictions: Vec<StopPair<'a>>,
    },
    Khepri {
        members: &'a BTreeSet<String>,
        /// The members that have data.
        with_data: &'a [String],
        majority: bool,
        confidence: Confidence,
        winner: Option<&'a String>,
        runner_up: Option<&'a String>,
    },
    Blank,
    Mixed,
    Unread,
}

/// Two brokers, in the order they stopped.
#[derive(Serialize, JsonSchema)]
struct StopPair<'a> {
    first: &'a str,
    second: &'a str,
}

impl<'a> From<&'a Evidence> for ExplainedConclusion<'a> {
    fn from(evidence: &'a Evidence) -> Self {
        let pair = |(first, second): &'a (String, String)| StopPair { first, second };
        let details = match &evidence.conclusion {
            Conclusion::Running(nodes) => ConclusionDetails::Running { nodes },
            Conclusion::Mnesia(order) => ConclusionDetails::Mnesia {
                confidence: order.confidence,
                winner: order.newest.first(),
                runner_up: order.runner_up(),
                newest: &order.newest,
                lowest_name: &order.lowest,
                lowest_may_be_newest: order.newest.contains(&order.lowest),
                together_is_safe: order.together_is_safe(),
                stopped_before: order.before.iter().map(pair).collect(),
                contradictions: order.contradictions.iter().map(pair).collect(),
            },
            Conclusion::Khepri(quorum) => ConclusionDetails::Khepri {
                members: &quorum.members,
                with_data: &quorum.with_data,
                majority: quorum.majority(),
                confidence: quorum.confidence(),
                winner: quorum.with_data.first(),
                runner_up: quorum.with_data.get(1),
            },
            Conclusion::Blank => ConclusionDetails::Blank,
            Conclusion::Mixed => ConclusionDetails::Mixed,
            Conclusion::Unread => ConclusionDetails::Unread,
        };
        Self { details, reason: Reason::of(evidence) }
    }
}

/// A strategy, and whether the evidence allows it.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct EvaluatedStrategy<'a> {
    strategy: Strategy,
    allowed: bool,
    destroys: bool,
    details: Option<&'a StrategyDetails>,
    /// What the strategy would lose. Empty if it is refused.
    data_risk: &'a str,
    /// The estimated duration.
    seconds: u32,
    refusal: Option<&'a String>,
}

impl<'a> From<&'a StrategyOption> for EvaluatedStrategy<'a> {
    fn from(option: &'a StrategyOption) -> Self {
        Self {
            strategy: option.strategy,
            allowed: option.details.is_ok(),
            destroys: option.strategy.destroys(),
            details: option.details.as_ref().ok(),
            data_risk: &option.risk,
            seconds: option.seconds,
            refusal: option.details.as_ref().err(),
        }
    }
}
