//! The note about a recovery in progress, saved in the cluster so that any later run can continue
//! it.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strum::IntoStaticStr;

use crate::kube::objects::ConfigMap;
use crate::system::units::is_dns_name;

/// The note's key in the ConfigMap with the evidence.
const NOTE_KEY: &str = "recovery.json";
/// The key of a StatefulSet that an upgrade recreates.
const STATEFUL_SET_KEY: &str = "stateful-set.json";

/// The strategy that is running, and what must be restored in the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryInProgress {
    pub strategy: Strategy,
    #[serde(rename = "way")]
    pub details: StrategyDetails,
    /// The StatefulSet as it must be after the recovery. For a while this may be the only copy.
    pub stateful_set: Value,
    /// The last revision of the Helm release may have the chart's value for a force boot switched
    /// on.
    #[serde(default)]
    pub by_chart: bool,
    /// The volumes contain copies of the brokers' data folders.
    #[serde(default)]
    pub copies: bool,
}

impl RecoveryInProgress {
    /// Reads the note from the ConfigMap. Names are used in scripts, so an invalid one gives
    /// `None`.
    pub fn read(config_map: &ConfigMap) -> Option<Self> {
        let note: Self = serde_json::from_str(config_map.data.get(NOTE_KEY)?).ok()?;
        note.details.has_valid_names().then_some(note)
    }

    /// The part of the ConfigMap that belongs to the note. The evidence in it has another field
    /// manager.
    pub fn object(&self, name: &str, release: &str) -> Value {
        with_note(name, release, NOTE_KEY, self)
    }
}

/// The StatefulSet that an upgrade has saved until Helm recreates it.
pub fn saved_statefulset(config_map: &ConfigMap) -> Option<Value> {
    serde_json::from_str(config_map.data.get(STATEFUL_SET_KEY)?).ok()
}

/// The part of the ConfigMap that saves this StatefulSet.
pub fn save_statefulset(name: &str, release: &str, set: &Value) -> Value {
    with_note(name, release, STATEFUL_SET_KEY, set)
}

/// The ConfigMap with one note, as JSON under this key.
pub(crate) fn with_note(name: &str, release: &str, key: &str, note: &impl Serialize) -> Value {
    let mut object = clear_note(name, release);
    object["data"] = json!({key: serde_json::to_string(note).unwrap_or_default()});
    object
}

/// The ConfigMap without any note. If it is applied, the API server removes the field manager's
/// earlier note.
pub fn clear_note(name: &str, release: &str) -> Value {
    let labels =
        json!({"app.kubernetes.io/instance": release, "app.kubernetes.io/managed-by": "mqctl"});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": labels}})
}

/// A way to start a cluster again after an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StrategyDetails {
    /// The brokers that start first; the most likely newest one is at the front. All others are
    /// held back until these serve clients. Empty if no broker is held back.
    pub first: Vec<String>,
    /// Members whose volumes are lost.
    pub lost: Vec<String>,
    /// Those members of `lost` that have started as separate brokers since.
    #[serde(rename = "strangers")]
    pub separate_brokers: Vec<String>,
    /// The volume of the replaced broker is out of reach, so it gets a new one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deletes_claim: bool,
    /// The repair after a refused upgrade to 4.3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<MetadataRepair>,
}

impl StrategyDetails {
    /// Whether all names of pods, brokers and feature flags are valid.
    pub(crate) fn has_valid_names(&self) -> bool {
        let mut pods = self.first.iter().chain(&self.lost).chain(&self.separate_brokers);
        pods.all(|pod| is_dns_name(pod))
            && self.repair.as_ref().is_none_or(MetadataRepair::has_valid_names)
    }
}

/// The brokers of a cluster after a refused upgrade to 4.3, and the feature flags that they need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        !part.is_empty()
            && part.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
    };

    let Some((name, host)) = text.split_once('@') else { return false };
    consists_of(name, "_-") && consists_of(host, ".-")
}
