//! A label selector.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Metadata;

/// The default selector matches everything.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Selector {
    pub(crate) match_labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    match_expressions: Vec<Requirement>,
}

impl Selector {
    pub(crate) fn of(labels: &BTreeMap<String, String>) -> Self {
        Self { match_labels: labels.clone(), ..Self::default() }
    }

    pub(crate) fn matches(&self, object: &Metadata) -> bool {
        self.match_labels.iter().all(|(key, value)| object.label(key) == Some(value))
            && self.match_expressions.iter().all(|it| it.is_met_by(object))
    }
}

/// Prints the labels as kubectl takes them. Empty if the selector matches everything.
impl fmt::Display for Selector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = self.match_labels.iter().map(|(key, value)| format!("{key}={value}"));
        let expressions = (!self.match_expressions.is_empty()).then(|| "certain labels".to_owned());
        formatter.write_str(&labels.chain(expressions).collect::<Vec<_>>().join(","))
    }
}

/// An entry of `matchExpressions` or `matchFields`.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Requirement {
    pub(super) key: String,
    pub(super) operator: String,
    pub(super) values: Vec<String>,
}

impl Requirement {
    pub(super) fn is_met_by(&self, object: &Metadata) -> bool {
        self.accepts(object.label(&self.key))
    }

    /// `Gt` and `Lt`, which only select nodes, accept any value.
    pub(super) fn accepts(&self, value: Option<&str>) -> bool {
        let is_listed = self.values.iter().any(|it| Some(it.as_str()) == value);
        match self.operator.as_str() {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "DoesNotExist" => value.is_none(),
            _ => value.is_some(),
        }
    }
}
