//! Finds the environment variables that hold secrets. Child processes don't inherit them, not even
//! the Helm process that identifies the chart while the profile is being loaded.

use std::path::Path;

use crate::profile::{Credentials, SecretSource, read_document};
use crate::system::secret::SecretKind;

/// Returns the variables referenced by a profile that hasn't been validated yet. Skips pipes, which
/// can only be read once.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: checks the file type")]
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

/// Returns the variables referenced by a validated profile.
pub(crate) fn in_credentials(credentials: &Credentials) -> Vec<String> {
    let mut variables = Vec::new();
    for source in [&credentials.password, &credentials.erlang_cookie] {
        if let Some(SecretSource::Env(name)) = source {
            variables.push(name.clone());
        }
    }
    variables
}
