//! Finds retired secrets in the secrets file and in the profile's sources. Pure.

use std::path::Path;

use super::source::source_of;
use super::{interrupted_rotation, join};
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::terminal::shell;
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::secrets_file::secrets_file_path;

/// A secrets file or a source that still has a retired secret.
pub(crate) struct Outdated {
    /// A sentence that names the place and the secret.
    pub(crate) problem: String,
    /// What updates the place.
    pub(crate) hint: String,
}

impl Outdated {
    /// Returns `None` during an interrupted rotation, because finishing it updates the secrets file.
    pub(crate) fn find(profile: &Profile, local: &SecretStore, state: &ClusterState) -> Option<Self> {
        if state.secret.as_ref().and_then(|secret| interrupted_rotation(secret, &state.secret_annotations)).is_some() {
            return None;
        }
        let is_retired = |kind: &SecretKind| local.get(*kind).is_some_and(|secret| state.retired.contains(secret));
        let retired: Vec<SecretKind> = SecretKind::BOTH.into_iter().filter(is_retired).collect();
        let name = &profile.name;

        if let Some((kind, source)) = retired.iter().find_map(|&kind| Some((kind, source_of(profile, kind)?))) {
            let hint = match state.secret {
                Some(_) => format!("store the current {kind} there; to see it: mqctl credentials show {name} --reveal"),
                None if state.has_existing_data() => format!("store the current {kind} there"),
                None => format!("store a new {kind} there"),
            };
            return Some(Self { problem: format!("{source} is outdated: its {kind} was retired"), hint });
        }

        let verb = match retired.len() {
            0 => return None,
            1 => "was",
            _ => "were",
        };
        let file = secrets_file_path(&profile.path, name);
        let hint = if state.secret.is_some() || state.has_existing_data() {
            format!("update it: mqctl credentials adopt {name}")
        } else {
            set_aside(&file, name)
        };
        Some(Self {
            problem: format!("{} is outdated: the {} in it {verb} retired", file.display(), join(&retired)),
            hint,
        })
    }
}

/// Returns the hint after a purge, when the cluster has no secrets that could update the file.
fn set_aside(file: &Path, name: &str) -> String {
    let copy = file.with_file_name(format!("retired.{name}.secrets.yaml"));
    let paths = [shell::path(file), shell::path(&copy)].join(" ");
    format!("set it aside, so that mqctl generates new secrets: mv {paths}")
}

/// Refuses to work with a retired secret, because the command could make it valid again.
///
/// # Errors
/// Exit 78, nothing changed.
pub(crate) fn require_current(profile: &Profile, local: &SecretStore, state: &ClusterState) -> Result<(), Failure> {
    let Some(Outdated { problem, hint }) = Outdated::find(profile, local, state) else { return Ok(()) };
    Err(Failure::before_changes(ExitCode::Mismatch, problem).hint(hint).code(ErrorCode::CredMismatch))
}
