//! Finds the environment variables that contain a secret. Child processes do not inherit them, not
//! even the Helm process that identifies the chart while mqctl reads the profile.

use std::path::Path;

use crate::profile::{Credentials, SecretSource, read_document};
use crate::system::secret::SecretKind;

/// Returns the variables that the profile's file names, before the profile is checked. Skips a
/// pipe, because a pipe can be read only once.
#[expect(clippy::disallowed_methods, reason = "door: tells a file from a pipe")]
pub(crate) fn in_file(path: &Path) -> Vec<String> {
    if !path.is_file() {
        return Vec::new();
    }
    let Ok(document) = read_document(path) else { return Vec::new() };

    SecretKind::BOTH
        .into_iter()
        .filter_map(|secret| document.value["credentials"][secret.key()]["env"].as_str())
        .map(str::to_owned)
        .collect()
}

/// Returns the variables that a checked profile names.
pub(crate) fn in_credentials(credentials: &Credentials) -> Vec<String> {
    let mut variables = Vec::new();
    for source in [&credentials.password, &credentials.erlang_cookie] {
        if let Some(SecretSource::Env(name)) = source {
            variables.push(name.clone());
        }
    }
    variables
}
