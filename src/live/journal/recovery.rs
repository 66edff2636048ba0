//! What the journal records about a recovery, so that a later run can resume it.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use strum::IntoStaticStr;

use super::SavedStatefulSet;
use crate::system::dns_names::is_dns_name;
use crate::system::timestamp::Timestamp;

/// The running strategy, and what to restore when it finishes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RecoveryInProgress {
    pub strategy: Strategy,
    pub details: StrategyDetails,
    /// The StatefulSet as it must be after the recovery. For a while this may be the only copy.
    pub stateful_set: SavedStatefulSet,
    /// The latest Helm revision may have the chart's force-boot value enabled.
    #[serde(default)]
    pub by_chart: bool,
    /// The volumes contain copies of the brokers' data directories.
    #[serde(default)]
    pub copies: bool,
    /// The survivors are serving clients. All that's left is to replace the brokers that were given
    /// up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_serving: bool,
    /// When the user gave up on the lost brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_up_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut_off: Vec<CutOffBroker>,
}

/// A lost broker that Kubernetes couldn't stop, so it may still be running without its pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CutOffBroker {
    pub pod: String,
    pub node: Option<String>,
    pub address: Option<IpAddr>,
    /// Its node has come back without it, or the user has said that the node is off.
    pub is_gone: bool,
}

impl RecoveryInProgress {
    pub(super) fn is_valid(&self) -> bool {
        let mut nodes = self.cut_off.iter().filter_map(|broker| broker.node.as_deref());
        self.details.has_valid_names() && nodes.all(is_dns_name)
    }

    /// Whether nothing is left to do or undo once all brokers are running from this StatefulSet.
    pub(crate) fn has_ended_with(&self, live: &Value) -> bool {
        let saved = &self.stateful_set.manifest()["spec"];
        let fields = ["replicas", "ordinals", "podManagementPolicy", "updateStrategy", "template"];

        // A repair has to restore the routing tables after the brokers have started.
        fields.iter().all(|field| live["spec"][field] == saved[field])
            && !self.by_chart
            && !matches!(self.strategy, Strategy::Repair | Strategy::GiveUp)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimedOutStrategy {
    pub strategy: Strategy,
    /// A digest of the plan and the evidence for it. It's only ever compared.
    #[serde(default)]
    pub attempt: String,
    pub at: Timestamp,
}

/// A way to bring a cluster back after an outage.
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
    /// Repairs the cluster after RabbitMQ rejected an upgrade to 4.3.
    Repair,
    /// Continues without the brokers that can't start, and holds them back.
    GiveUp,
}

impl Strategy {
    pub const ALL: [Self; 8] = [
        Self::Together,
        Self::NewestFirst,
        Self::Forget,
        Self::Replace,
        Self::ForceBoot,
        Self::KhepriStandalone,
        Self::Repair,
        Self::GiveUp,
    ];

    /// The strategy's name in messages and JSON.
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// Whether the strategy can lose data permanently.
    pub fn destroys(self) -> bool {
        !matches!(self, Self::Together | Self::NewestFirst | Self::Repair)
    }

    /// The estimated time to collect the evidence and run the strategy on an idle machine.
    pub(crate) fn seconds(self) -> u32 {
        match self {
            Self::Together | Self::GiveUp => 30,
            Self::NewestFirst | Self::ForceBoot => 60,
            Self::Forget | Self::Replace | Self::KhepriStandalone | Self::Repair => 90,
        }
    }
}

/// What an allowed strategy does with each broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StrategyDetails {
    /// The brokers that start first, led by the one most likely to have the newest data. The others
    /// are held back until these are serving clients. Empty if no broker is held back.
    pub first: Vec<String>,
    /// Members whose data is lost or given up.
    pub lost: Vec<String>,
    /// The members in `lost` that have since started as separate brokers.
    pub separate_brokers: Vec<String>,
    /// The replaced brokers whose volumes are unreachable, and which therefore get new ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub with_new_claims: Vec<String>,
    /// The repair to run after a rejected upgrade to 4.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<MetadataRepair>,
}

impl StrategyDetails {
    pub(super) fn pods(&self) -> impl Iterator<Item = &String> {
        self.first.iter().chain(&self.lost).chain(&self.separate_brokers)
    }

    /// Whether all pod, broker and feature flag names are valid.
    pub(crate) fn has_valid_names(&self) -> bool {
        self.pods().all(|pod| is_dns_name(pod))
            && self.repair.as_ref().is_none_or(MetadataRepair::has_valid_names)
    }
}

/// The brokers affected by a rejected upgrade to 4.3, and the feature flags they need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MetadataRepair {
    /// The names (`rabbit@…`) of the brokers that ran without their metadata.
    pub damaged: Vec<String>,
    /// The names (`rabbit@…`) of the brokers that 4.3 refused to start.
    pub refused: Vec<String>,
    /// The feature flags that all of these brokers must boot with.
    pub flags: Vec<String>,
}

impl MetadataRepair {
    pub(crate) fn has_valid_names(&self) -> bool {
        let mut brokers = self.damaged.iter().chain(&self.refused);
        brokers.all(|name| is_broker_name(name)) && self.flags.iter().all(|flag| is_flag(flag))
    }
}

/// Whether `text` is an Erlang atom as it appears in a feature flag list.
pub(crate) fn is_flag(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.@'".contains(c))
}

/// Whether `text` is a valid broker name (`rabbit@HOST`), and so safe to use unquoted in a script.
pub(crate) fn is_broker_name(text: &str) -> bool {
    let consists_of = |part: &str, punctuation: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
    };

    let Some((name, host)) = text.split_once('@') else { return false };
    consists_of(name, "_-") && consists_of(host, ".-")
}
