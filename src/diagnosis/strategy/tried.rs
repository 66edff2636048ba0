//! Keeps the last strategy that timed out from being recommended again while a broker is still
//! failing to start.

use super::StrategyOption;
use crate::diagnosis::evidence::broker_reading::BrokerReading;
use crate::diagnosis::evidence::{BrokerEvidence, Evidence};
use crate::live::journal::TimedOutStrategy;
use crate::rabbitmq::BootPhase;

impl TimedOutStrategy {
    /// Returns why the strategy won't help, if the brokers it started are failing rather than
    /// waiting or booting. `restarting` lists pods with more than one restart, because a
    /// crash-looping container runs for a while between crashes.
    pub fn refusal(self, evidence: &Evidence, restarting: &[&str]) -> Option<String> {
        let failing: Vec<&BrokerEvidence> =
            evidence.nodes.iter().filter(|node| fails_to_start(node, restarting)).collect();
        let has_booted_since =
            evidence.readings().filter_map(BrokerReading::last_boot).any(|booted| booted > self.at);
        // This recovery removes the lock file that makes the broker fail.
        let has_lock_file = failing.iter().any(|node| node.has_upgrade_lock());
        if failing.is_empty() || has_booted_since || has_lock_file {
            return None;
        }

        let pods: Vec<&str> = failing.iter().map(|node| node.pod.as_str()).collect();
        Some(format!(
            "it was already tried at {}, and {} still cannot start",
            self.at,
            pods.join(", ")
        ))
    }

    /// Marks the strategy as refused in the list of all strategies.
    pub fn mark_refused(
        self,
        evidence: &Evidence,
        restarting: &[&str],
        options: &mut [StrategyOption],
    ) {
        let Some(why) = self.refusal(evidence, restarting) else { return };
        for option in options {
            if option.strategy == self.strategy && option.details.is_ok() {
                option.details = Err(why.clone());
            }
        }
    }
}

fn fails_to_start(node: &BrokerEvidence, restarting: &[&str]) -> bool {
    let crashes = node.crashes
        || node.damage.is_some()
        || node.phase == Some(BootPhase::BootFailed)
        || restarting.contains(&node.pod.as_str());
    crashes && !node.runs && !node.waits_for_tables()
}
