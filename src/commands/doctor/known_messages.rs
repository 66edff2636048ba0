//! Messages of RabbitMQ that mean the same to the doctor's rules and to `mqctl explain`.
//!
//! Both have further messages of their own. `explain` maps any pasted text to a code, also an error
//! of a client or of Helm. The rules and `remedy` need names from a message, and may only use it in
//! a certain state of the pod.

use regex::Regex;

use crate::system::pattern::pattern;

/// The lock file of an interrupted schema upgrade blocks the start.
pub(crate) const UPGRADE_LOCK: &[&str] = &["schema_upgrade_lock", "previous_upgrade_failed"];

/// The start script of an image or a chart forces the boot.
pub(crate) const FORCED_BOOT: &[&str] =
    &["Forcing node to start...", "Forcing boot of cluster instance"];

/// The wait for a leader of Khepri has ended without success.
pub(crate) const NO_KHEPRI_LEADER: &[&str] = &[
    "timeout_waiting_for_leader",
    "timeout_waiting_for_khepri_projections",
    "Khepri cluster could be in minority",
];

pub(super) fn any_of(messages: &[&str]) -> Regex {
    let alternatives: Vec<String> = messages.iter().copied().map(regex::escape).collect();
    pattern(&alternatives.join("|"))
}
