//! Tells what an admission policy rewrote from what someone edited.
//!
//! The API server assigns field managers before it runs admission. So a rewritten field still
//! belongs to the program that deployed it, and an added field belongs to nobody. An edited field
//! moves to the editor, and a removed one loses its manager.

use serde::Deserialize;
use serde_json::Value;

use crate::kube::operator;

/// The field managers that deploy a profile. The last two are Flux and Argo CD.
const DEPLOYERS: [&str; 5] =
    ["helm", "mqctl", operator::FIELD_MANAGER, "helm-controller", "argocd-controller"];

/// An object's `metadata.managedFields`. Paths are JSON pointers such as `/f:spec/f:type`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct ManagedFields(Vec<Entry>);

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
struct Entry {
    manager: String,
    fields_v1: Value,
}

impl ManagedFields {
    /// Whether a deploy set this field, and nobody has edited or removed it since.
    pub(crate) fn is_as_deployed(&self, path: &str) -> bool {
        self.managers(path).next().is_some() && !self.is_edited(path)
    }

    /// Like [`Self::is_as_deployed`], but also true if the object doesn't record its managers.
    pub(crate) fn may_be_as_deployed(&self, path: &str) -> bool {
        self.0.is_empty() || self.is_as_deployed(path)
    }

    /// Whether someone else has set this field or a part of it.
    pub(crate) fn is_edited(&self, path: &str) -> bool {
        self.managers(path).any(|manager| !DEPLOYERS.contains(&manager))
    }

    pub(crate) fn has_manager(&self, matches: impl Fn(&str) -> bool) -> bool {
        self.0.iter().any(|entry| matches(&entry.manager))
    }

    fn managers(&self, path: &str) -> impl Iterator<Item = &str> {
        let entries = self.0.iter().filter(move |entry| entry.fields_v1.pointer(path).is_some());
        entries.map(|entry| entry.manager.as_str())
    }
}
