//! Finds users that anyone can log in as from outside the broker's pod, because their password is
//! their username or a well-known default.

use serde_json::json;

use super::broker::{Call, Function};
use super::well_known_passwords::DEFAULTS;

/// Asks one broker for the names of these users in its cluster.
pub(crate) fn list() -> Call<Vec<String>> {
    Function::ListOpenUsers.with(json!({"guesses": DEFAULTS[..]}))
}
