//! Finds retired secrets in the secrets file and in the profile's sources.

use std::path::Path;

use super::refusals::{adopt_command, join};
use super::resolved::source_of;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::state::ClusterState;
use crate::profile::{Profile, SecretSource};
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{Command, Text, mqctl, text};

/// A secrets file or a source that still has a retired secret.
pub(crate) struct Outdated {
    /// Says which secret is outdated, and where.
    pub(crate) problem: String,
    /// How to update it.
    pub(crate) hint: Text,
}

impl Outdated {
    /// Returns `None` during an interrupted rotation, because finishing it updates the secrets
    /// file.
    pub(crate) fn find(
        profile: &Profile,
        local: &SecretStore,
        state: &ClusterState,
    ) -> Option<Self> {
        if state.secret_annotations.rotation.is_some() {
            return None;
        }

        let retired: Vec<SecretKind> = SecretKind::BOTH
            .into_iter()
            .filter(|&kind| local.get(kind).is_some_and(|secret| state.retired.contains(secret)))
            .collect();
        if retired.is_empty() {
            return None;
        }

        for &kind in &retired {
            if let Some(source) = source_of(profile, kind) {
                return Some(Self::in_source(source, kind, profile, state));
            }
        }
        Some(Self::in_file(&retired, profile, state))
    }

    fn in_source(
        source: &SecretSource,
        kind: SecretKind,
        profile: &Profile,
        state: &ClusterState,
    ) -> Self {
        let hint = if state.secret.is_some() {
            let show = mqctl!["credentials", "show", profile.name, "--reveal"];
            text![format!("store the current {kind} there; to see it: "), show]
        } else if state.has_existing_data() {
            format!("store the current {kind} there").into()
        } else {
            format!("store a new {kind} there").into()
        };

        Self { problem: format!("{source} is outdated: its {kind} was retired"), hint }
    }

    fn in_file(retired: &[SecretKind], profile: &Profile, state: &ClusterState) -> Self {
        let files = profile.secrets_files();
        let file = files.nearest();
        let were = if retired.len() == 1 { "was" } else { "were" };
        let problem =
            format!("{} is outdated: the {} in it {were} retired", file.display(), join(retired));

        let hint = if state.secret.is_some() || state.has_existing_data() {
            text!["update it: ", adopt_command(profile)]
        } else if file == files.own {
            set_aside(file)
        } else {
            // The release in the profile's own namespace may still need that file.
            let keys: Vec<&str> = retired.iter().map(|kind| kind.key()).collect();
            let (own, keys) = (files.own.display(), keys.join(", "));
            format!("write a new {} to {own} (key {keys}; chmod 600)", join(retired)).into()
        };
        Self { problem, hint }
    }
}

/// The hint after a purge, when the cluster has no secrets to update the file from.
fn set_aside(file: &Path) -> Text {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let copy = file.with_file_name(format!("retired.{name}"));
    let rename = Command::new(["mv"]).path(file).path(&copy);
    text!["move it aside so that mqctl generates new secrets: ", rename]
}

/// Rejects a retired secret, because the command could make it valid again.
///
/// # Errors
/// A secret was retired (exit code 78).
pub(crate) fn require_current(
    profile: &Profile,
    local: &SecretStore,
    state: &ClusterState,
) -> Result<(), Failure> {
    let Some(Outdated { problem, hint }) = Outdated::find(profile, local, state) else {
        return Ok(());
    };
    Err(Failure::before_changes(ErrorKind::Mismatch, problem)
        .hint(hint)
        .code(ErrorCode::CredMismatch))
}
