//! A `LimitRange`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::{Kind, Resource, quantity};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct LimitRange {
    spec: LimitRangeSpec,
}

impl Resource for LimitRange {
    const KIND: Kind = Kind::LimitRange;
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LimitRangeSpec {
    limits: Vec<Limit>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Limit {
    min: BTreeMap<String, Value>,
}

impl LimitRange {
    /// Each rule's minimum for a resource such as `cpu`, in thousandths.
    pub(crate) fn minimums(&self, resource: &str) -> impl Iterator<Item = u128> {
        self.spec.limits.iter().filter_map(move |limit| quantity(limit.min.get(resource)?))
    }
}
