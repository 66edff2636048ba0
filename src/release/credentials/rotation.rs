//! Recognizes a rotation of a secret that was interrupted.

use super::{ResolvedCredentials, rotate_command};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::profile::Profile;
use crate::release::state::{ClusterState, SecretAnnotations};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::text::text;

/// How far an unfinished rotation of the password has come. The brokers may have the old or the new
/// password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum UnfinishedRotation {
    PodsHaveOldPassword,
    PodsHaveNewPassword,
}

impl UnfinishedRotation {
    /// Reads it from the content of mqctl's Secret.
    pub(crate) fn of(secret: &SecretStore) -> Option<Self> {
        let next = secret.get(SecretKind::NextPassword)?.fingerprint();
        let is_active = secret.get(SecretKind::Password).map(Secret::fingerprint) == Some(next);
        Some(if is_active { Self::PodsHaveNewPassword } else { Self::PodsHaveOldPassword })
    }
}

/// The secret whose rotation was interrupted. Profile, Secret and brokers may each have the old or
/// the new one.
///
/// If the new password is already the current one in mqctl's Secret, the rotation does not count as
/// interrupted, because only the brokers still have to get it. It does count if pods still have the
/// old password (`rotating`).
pub(crate) fn interrupted_rotation(
    cluster: &SecretStore,
    annotations: &SecretAnnotations,
) -> Option<SecretKind> {
    if annotations.rotating.is_some() {
        return Some(SecretKind::Password);
    }

    SecretKind::BOTH.into_iter().find(|kind| {
        let current = cluster.get(*kind).map(Secret::fingerprint);
        let next = cluster.get(kind.next()).map(Secret::fingerprint);
        next.is_some() && next != current
    })
}

/// The error for a command that cannot run during an interrupted rotation.
pub(crate) fn unfinished(kind: SecretKind, profile: &Profile) -> anyhow::Error {
    let message = format!("the rotation of the {kind} of `{}` was interrupted", profile.release);
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(text!["finish it: ", rotate_command(profile, &[kind])])
        .code(ErrorCode::Rotation)
        .into()
}

/// Lets a recovery run during an unfinished rotation of the password, because that rotation needs a
/// running broker. The password in mqctl's Secret counts meanwhile. Changes only the arguments.
pub(crate) fn postpone_password_rotation(
    local: &mut ResolvedCredentials,
    state: &mut ClusterState,
) {
    let Some(secret) = &mut state.secret else { return };
    let rotation = UnfinishedRotation::of(secret);
    let Some(next) = secret.remove(SecretKind::NextPassword) else { return };
    state.secret_annotations.rotating = None;

    if rotation == Some(UnfinishedRotation::PodsHaveNewPassword) {
        local.secrets.insert(SecretKind::NextPassword, next);
    }
    local.secrets.remove(SecretKind::Password);
    local.origins.retain(|(kind, _)| *kind != SecretKind::Password);
}
