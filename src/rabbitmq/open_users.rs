//! Finds users that everyone can log in as from outside the broker's pod, because their password is
//! their own name or a well-known default.

use serde_json::json;

use super::broker::{self, Function};
use super::well_known_passwords::DEFAULTS;
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};

/// Asks one broker about all users of its cluster.
pub(crate) fn query(target: &Target, pod: &str) -> CommandSpec {
    Function::ListOpenUsers.with(json!({"guesses": DEFAULTS[..]})).on(target, pod)
}

/// Returns the names of these users, or `None` if the broker did not answer.
pub(crate) fn read(reply: &CommandOutput) -> Option<Vec<String>> {
    broker::read(reply).ok()
}
