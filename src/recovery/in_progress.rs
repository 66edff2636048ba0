//! The note about a recovery in progress, saved in the cluster so that any later run can continue it. Pure.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::strategy::{Strategy, StrategyDetails};
use crate::tools::kubectl::objects::ConfigMap;

/// The note's key in the ConfigMap with the evidence.
const KEY: &str = "recovery.json";

/// The strategy that is being carried out, and what must be restored in the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryInProgress {
    pub strategy: Strategy,
    pub way: StrategyDetails,
    /// The StatefulSet as it must be after the recovery. For a while this may be the only copy.
    pub stateful_set: Value,
    /// The last revision of the Helm release may have the chart's value for a force boot switched on.
    #[serde(default)]
    pub by_chart: bool,
    /// The volumes contain copies of the brokers' data folders.
    #[serde(default)]
    pub copies: bool,
}

impl RecoveryInProgress {
    /// Reads the note from the ConfigMap. Names are used in scripts, so an invalid one gives `None`.
    pub fn read(config_map: &ConfigMap) -> Option<Self> {
        let note: Self = serde_json::from_str(config_map.data.get(KEY)?).ok()?;
        note.way.has_valid_names().then_some(note)
    }

    /// Returns the part of the ConfigMap that belongs to the note. The evidence in it has another field manager.
    pub fn object(&self, name: &str, release: &str) -> Value {
        with_note(name, release, KEY, self)
    }
}

/// The key of a StatefulSet that an upgrade recreates.
const SET: &str = "stateful-set.json";

/// Returns the StatefulSet that an upgrade has saved until Helm recreates it.
pub fn saved_statefulset(config_map: &ConfigMap) -> Option<Value> {
    serde_json::from_str(config_map.data.get(SET)?).ok()
}

/// Returns the part of the ConfigMap that saves this StatefulSet.
pub fn save_statefulset(name: &str, release: &str, set: &Value) -> Value {
    with_note(name, release, SET, set)
}

/// Returns the ConfigMap with one note, as JSON under this key.
pub(super) fn with_note(name: &str, release: &str, key: &str, note: &impl Serialize) -> Value {
    let mut object = clear_note(name, release);
    object["data"] = json!({key: serde_json::to_string(note).unwrap_or_default()});
    object
}

/// Returns the ConfigMap without any note. If it is applied, the API server removes the field manager's earlier note.
pub fn clear_note(name: &str, release: &str) -> Value {
    let labels = json!({"app.kubernetes.io/instance": release, "app.kubernetes.io/managed-by": "mqctl"});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": labels}})
}
