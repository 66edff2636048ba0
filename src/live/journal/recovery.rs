//! What the journal records about a recovery, so that any later run can continue it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::SavedStatefulSet;
use crate::system::timestamp::Timestamp;
use crate::system::units::is_dns_name;

/// The strategy that is running, and what must be restored in the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryInProgress {
    pub strategy: Strategy,
    pub details: StrategyDetails,
    /// The StatefulSet as it must be after the recovery. For a while this may be the only copy.
    pub stateful_set: SavedStatefulSet,
    /// The last revision of the Helm release may have the chart's value for a force boot switched
    /// on.
    #[serde(default)]
    pub by_chart: bool,
    /// The volumes contain copies of the brokers' data folders.
    #[serde(default)]
    pub copies: bool,
}

/// A strategy that ran into its time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedOutStrategy {
    pub strategy: Strategy,
    pub at: Timestamp,
}

/// A way to start a cluster again after an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Strategy {
    Together,
    NewestFirst,
    Forget,
    Replace,
    ForceBoot,
    KhepriStandalone,
    /// Repairs the cluster after a refused upgrade to 4.3.
    Repair,
}

impl Strategy {
    pub const ALL: [Self; 7] = [
        Self::Together,
        Self::NewestFirst,
        Self::Forget,
        Self::Replace,
        Self::ForceBoot,
        Self::KhepriStandalone,
        Self::Repair,
    ];

    /// The name of the strategy on the command line.
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// Whether the strategy can lose data permanently.
    pub fn destroys(self) -> bool {
        matches!(self, Self::Forget | Self::Replace | Self::ForceBoot | Self::KhepriStandalone)
    }

    /// The estimated seconds for reading the evidence and running the strategy, on a computer that
    /// is not busy.
    pub(crate) fn seconds(self) -> u32 {
        match self {
            Self::Together => 30,
            Self::NewestFirst | Self::ForceBoot => 60,
            Self::Forget | Self::Replace | Self::KhepriStandalone | Self::Repair => 90,
        }
    }
}

/// What an allowed strategy does with each broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StrategyDetails {
    /// The brokers that start first; the most likely newest one is at the front. All others are
    /// held back until these serve clients. Empty if no broker is held back.
    pub first: Vec<String>,
    /// Members whose volumes are lost.
    pub lost: Vec<String>,
    /// Those members of `lost` that have started as separate brokers since.
    pub separate_brokers: Vec<String>,
    /// The volume of the replaced broker is out of reach, so it gets a new one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deletes_claim: bool,
    /// The repair after a refused upgrade to 4.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<MetadataRepair>,
}

impl StrategyDetails {
    pub(super) fn pods(&self) -> impl Iterator<Item = &String> {
        self.first.iter().chain(&self.lost).chain(&self.separate_brokers)
    }

    /// Whether all names of pods, brokers and feature flags are valid.
    pub(crate) fn has_valid_names(&self) -> bool {
        self.pods().all(|pod| is_dns_name(pod))
            && self.repair.as_ref().is_none_or(MetadataRepair::has_valid_names)
    }
}

/// The brokers of a cluster after a refused upgrade to 4.3, and the feature flags that they need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MetadataRepair {
    /// The names (`rabbit@…`) of the brokers that ran without their metadata.
    pub damaged: Vec<String>,
    /// The names (`rabbit@…`) of the brokers that 4.3 refused to start.
    pub refused: Vec<String>,
    /// The feature flags with which all these brokers must boot.
    pub flags: Vec<String>,
}

impl MetadataRepair {
    pub(crate) fn has_valid_names(&self) -> bool {
        let mut brokers = self.damaged.iter().chain(&self.refused);
        brokers.all(|name| is_broker_name(name)) && self.flags.iter().all(|flag| is_flag(flag))
    }
}

/// Whether the text is an Erlang atom, as written in a list of feature flags.
pub(crate) fn is_flag(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.@'".contains(c))
}

/// Whether the text is a valid broker name, `rabbit@HOST`. Such a name needs no quotes in a script.
pub(crate) fn is_broker_name(text: &str) -> bool {
    let consists_of = |part: &str, punctuation: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
    };

    let Some((name, host)) = text.split_once('@') else { return false };
    consists_of(name, "_-") && consists_of(host, ".-")
}
