//! What it takes to resume a deploy that restarts brokers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::live::state::{BrokerPod, is_tag};
use crate::rabbitmq::service_level::{Intended, ServiceLevel};

/// The brokers as they were before a rollout that hasn't finished.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct RolloutInProgress {
    pub(crate) pod_uids: Vec<String>,
    /// By pod. A broker that didn't respond is missing.
    pub(crate) before: BTreeMap<String, ServiceLevel>,
    /// The pods whose broker was already down.
    pub(crate) down: Vec<String>,
    pub(crate) intended: Intended,
    /// Helm has rolled back, so only pods are left to replace.
    pub(crate) is_reversed: bool,
}

impl RolloutInProgress {
    pub(crate) fn is_untouched(&self, pod: &BrokerPod) -> bool {
        pod.exists() && self.pod_uids.contains(&pod.uid)
    }
}

/// The flags of an unfinished `install` or `upgrade`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct DeployOptions {
    pub(crate) to: Option<String>,
    pub(crate) via: Vec<String>,
    pub(crate) enable_feature_flags: bool,
    pub(crate) prune: bool,
    pub(crate) timeout_seconds: Option<u64>,
}

impl DeployOptions {
    pub(crate) fn args(&self) -> Vec<String> {
        let mut args = Vec::new();
        if let Some(tag) = &self.to {
            args.extend(["--to".to_owned(), tag.clone()]);
        }
        for tag in &self.via {
            args.extend(["--via".to_owned(), tag.clone()]);
        }
        if self.enable_feature_flags {
            args.push("--enable-feature-flags".to_owned());
        }
        if self.prune {
            args.push("--prune".to_owned());
        }
        if let Some(seconds) = self.timeout_seconds {
            args.extend(["--timeout".to_owned(), format!("{seconds}s")]);
        }
        args
    }

    /// The tags end up in a printed command.
    pub(super) fn is_valid(&self) -> bool {
        self.to.iter().chain(&self.via).all(|tag| is_tag(tag) && !tag.starts_with('-'))
    }
}
