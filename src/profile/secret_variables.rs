//! Finds the environment variables that contain a secret. Child processes do not inherit them, not even the Helm
//! process that identifies the chart while mqctl reads the profile.

use std::path::Path;

use super::{Credentials, SecretSource, read_document};
use crate::tools::secret::SecretKind;

/// Returns the variables that the profile's file names, before the profile is checked. Skips a pipe, because a pipe can
/// be read only once.
#[expect(clippy::disallowed_methods, reason = "door: tells a file from a pipe")]
pub(crate) fn in_file(path: &Path) -> Vec<String> {
    let document = path.is_file().then(|| read_document(path).ok()).flatten();
    let credentials = document.map(|document| document.value["credentials"].clone()).unwrap_or_default();
    let variable = |name: SecretKind| credentials[name.key()]["env"].as_str().map(str::to_owned);
    SecretKind::BOTH.into_iter().filter_map(variable).collect()
}

/// Returns the variables that a checked profile names.
pub(crate) fn in_credentials(credentials: &Credentials) -> Vec<String> {
    let variable = |source: &SecretSource| if let SecretSource::Env(name) = source { Some(name.clone()) } else { None };
    [&credentials.password, &credentials.erlang_cookie].into_iter().flatten().filter_map(variable).collect()
}
