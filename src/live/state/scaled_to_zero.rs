//! A StatefulSet that a user or a program scaled to zero.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::live::journal::Stop;

/// What mqctl or Kubernetes recorded about the last scale to zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScaledToZero {
    /// The user, if `mqctl stop` did it.
    stopped: Option<Stop>,
    change: Option<ReplicasChange>,
}

/// A `managedFields` entry that set `replicas`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct ReplicasChange {
    /// The field manager, which is the program's name.
    manager: String,
    /// RFC 3339.
    time: String,
}

/// Who scaled the release to zero, and when.
#[derive(Serialize, JsonSchema)]
pub(crate) struct StoppedBy<'a> {
    /// The program that changed `replicas`.
    manager: Option<&'a str>,
    time: Option<String>,
    /// The user who ran `mqctl stop`.
    user: Option<&'a str>,
}

impl ScaledToZero {
    /// Returns `None` unless the StatefulSet is scaled to zero.
    pub fn read(set: &Value, stop: Option<&Stop>) -> Option<Self> {
        if set.pointer("/spec/replicas").and_then(Value::as_u64) != Some(0) {
            return None;
        }

        let entries = set["metadata"]["managedFields"].as_array().into_iter().flatten();
        let change =
            entries.filter_map(ReplicasChange::read).max_by_key(|change| change.time.clone());
        Some(Self { stopped: stop.cloned(), change })
    }

    pub(crate) fn summary(&self) -> StoppedBy<'_> {
        let change = self.change.as_ref();
        let stopped_at = self.stopped.as_ref().map(|stop| stop.since.to_string());

        StoppedBy {
            manager: change.map(|change| change.manager.as_str()),
            time: stopped_at.or(change.map(|change| change.time.clone())),
            user: self.stopped.as_ref().map(|stop| stop.user.as_str()),
        }
    }
}

impl fmt::Display for ScaledToZero {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.stopped, &self.change) {
            (Some(stopped), _) => write!(formatter, "{stopped}"),
            (None, Some(ReplicasChange { manager, time })) => {
                write!(formatter, "`{manager}` scaled the StatefulSet to zero replicas at {time}")
            }
            (None, None) => formatter.write_str(
                "the StatefulSet was scaled to zero replicas; Kubernetes did not record by whom",
            ),
        }
    }
}

impl ReplicasChange {
    fn read(entry: &Value) -> Option<Self> {
        entry.pointer("/fieldsV1/f:spec/f:replicas")?;
        Self::deserialize(entry).ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(replicas: u64, managers: &Value) -> Value {
        json!({"metadata": {"managedFields": managers}, "spec": {"replicas": replicas}})
    }

    #[test]
    fn names_the_last_program_that_changed_the_replicas() {
        let change = |manager: &str, time: &str, field: &str| {
            let mut spec = json!({});
            spec[field] = json!({});
            json!({"manager": manager, "time": time, "fieldsV1": {"f:spec": spec}})
        };
        let managers = json!([
            change("kubectl", "2026-03-02T20:00:00Z", "f:replicas"),
            change("helm", "2026-03-01T08:00:00Z", "f:replicas"),
            change("kube-controller-manager", "2026-03-02T20:00:09Z", "f:template"),
        ]);

        let scaled = ScaledToZero::read(&set(0, &managers), None).unwrap();
        assert_eq!(
            scaled.to_string(),
            "`kubectl` scaled the StatefulSet to zero replicas at 2026-03-02T20:00:00Z"
        );
        assert_eq!(ScaledToZero::read(&set(3, &managers), None), None);
        assert!(
            ScaledToZero::read(&set(0, &Value::Null), None)
                .unwrap()
                .to_string()
                .contains("did not record")
        );
    }
}
