//! What a role or a binding grants.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The fields of a `Role`, a `RoleBinding` or their cluster-wide forms. Any other object has none.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Grants {
    pub(crate) rules: Vec<Rule>,
    pub(crate) role_ref: Option<Reference>,
    pub(crate) subjects: Vec<Reference>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Rule {
    pub(crate) verbs: Vec<String>,
    pub(crate) resources: Vec<String>,
    /// Fields such as `resourceNames`, which tell two rules apart.
    #[serde(flatten)]
    others: Map<String, Value>,
}

/// A binding's role, or one of its subjects.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Reference {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    #[serde(flatten)]
    others: Map<String, Value>,
}
