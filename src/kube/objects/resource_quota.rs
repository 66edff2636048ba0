//! A `ResourceQuota`, and how much of it is used.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::{Kind, Metadata, Resource, quantity};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ResourceQuota {
    pub(crate) metadata: Metadata,
    spec: Scopes,
    status: Usage,
}

impl Resource for ResourceQuota {
    const KIND: Kind = Kind::ResourceQuota;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Scopes {
    scopes: Option<IgnoredAny>,
    scope_selector: Option<IgnoredAny>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Usage {
    hard: BTreeMap<String, Value>,
    used: BTreeMap<String, Value>,
}

impl ResourceQuota {
    /// Whether it only counts some of the namespace's objects.
    pub(crate) fn has_scope(&self) -> bool {
        self.spec.scopes.is_some() || self.spec.scope_selector.is_some()
    }

    /// Each resource with its limit, in thousandths.
    pub(crate) fn limits(&self) -> impl Iterator<Item = (&str, u128)> {
        let limits = self.status.hard.iter();
        limits.filter_map(|(resource, hard)| Some((resource.as_str(), quantity(hard)?)))
    }

    /// In thousandths.
    pub(crate) fn used(&self, resource: &str) -> u128 {
        self.status.used.get(resource).and_then(quantity).unwrap_or(0)
    }
}
