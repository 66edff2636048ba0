//! The last strategy that timed out. It is not recommended again as long as a broker fails to start. Pure.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::evidence::{Evidence, NodeEvidence};
use super::in_progress::with_note;
use super::node_reading::NodeReading;
use super::strategy::{Strategy, StrategyOption};
use crate::tools::kubectl::objects::ConfigMap;
use crate::tools::rabbitmq::BootPhase;
use crate::tools::timestamp::Timestamp;

/// The note's key in the ConfigMap with the evidence.
const KEY: &str = "tried.json";

/// A strategy that ran into its time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedOutStrategy {
    pub strategy: Strategy,
    pub at: Timestamp,
}

impl TimedOutStrategy {
    /// Reads the note from the ConfigMap.
    pub fn read(config_map: &ConfigMap) -> Option<Self> {
        serde_json::from_str(config_map.data.get(KEY)?).ok()
    }

    /// Returns the part of the ConfigMap that belongs to the note.
    pub fn object(self, name: &str, release: &str) -> Value {
        with_note(name, release, KEY, &self)
    }

    /// Returns why the strategy does not help, if the brokers that it started fail instead of waiting or booting.
    /// `restarting` contains pods with more than one restart, because their containers run for a while between two
    /// crashes.
    pub fn refusal(self, evidence: &Evidence, restarting: &[&str]) -> Option<String> {
        let crashes = |node: &NodeEvidence| {
            node.crashes || node.phase == Some(BootPhase::BootFailed) || restarting.contains(&node.pod.as_str())
        };
        let fails = |node: &&NodeEvidence| !node.runs && !node.waits_for_tables() && crashes(node);
        let is_past = evidence.readings().filter_map(NodeReading::last_boot).any(|booted| booted > self.at);
        // This recovery removes the lock file that makes the broker fail.
        let has_lock_file = |node: &&NodeEvidence| node.reading.as_ref().is_some_and(|reading| reading.upgrade_lock);
        let failing: Vec<&NodeEvidence> = evidence.nodes.iter().filter(fails).collect();
        if failing.is_empty() || is_past || failing.iter().any(has_lock_file) {
            return None;
        }
        let pods: Vec<&str> = failing.iter().map(|node| node.pod.as_str()).collect();
        Some(format!("it was tried at {} and did not help: {} still fails to start", self.at, pods.join(", ")))
    }

    /// Marks the strategy as refused in the list of all strategies.
    pub fn mark_refused(self, evidence: &Evidence, restarting: &[&str], options: &mut [StrategyOption]) {
        let Some(why) = self.refusal(evidence, restarting) else { return };
        for option in options.iter_mut().filter(|option| option.strategy == self.strategy && option.details.is_ok()) {
            option.details = Err(why.clone());
        }
    }
}
