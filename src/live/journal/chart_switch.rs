//! What it takes to finish or reverse a switch to the built-in chart once the old brokers are gone.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::live::state::is_tag;
use crate::rabbitmq::service_level::{Intended, ServiceLevel};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ChartSwitch {
    /// The old chart's last Helm revision.
    pub(crate) revision: u64,
    /// The RabbitMQ version, such as `4.0.5`.
    pub(crate) version: String,
    pub(crate) plugins: Vec<String>,
    /// A digest of the new profile that passed the checks.
    pub(crate) checked_profile: String,
    /// The objects other than Secrets that mqctl told Helm to keep, as `Kind/name`.
    pub(crate) kept: BTreeSet<String>,
    /// How well each pod served.
    pub(crate) before: BTreeMap<String, ServiceLevel>,
    /// The differences that the user has accepted.
    pub(crate) intended: Intended,
}

impl ChartSwitch {
    /// The version and the plugins end up in a profile.
    pub(crate) fn is_valid(&self) -> bool {
        is_tag(&self.version) && self.plugins.iter().all(|plugin| is_tag(plugin))
    }
}
