//! Detects an interrupted secret rotation.

use super::resolved::ResolvedCredentials;
use crate::context::operation::OperationKind;
use crate::error::Failure;
use crate::live::state::{ClusterState, Unfinished};
use crate::profile::Profile;
use crate::system::secret::{Secret, SecretKind, SecretStore};

/// How far an unfinished password rotation got. The brokers may have either password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum UnfinishedRotation {
    PodsHaveOldPassword,
    PodsHaveNewPassword,
}

impl UnfinishedRotation {
    /// Infers the stage from mqctl's Secret.
    pub(crate) fn of(secret: &SecretStore) -> Option<Self> {
        let next = secret.get(SecretKind::NextPassword)?.fingerprint();
        let is_active = secret.get(SecretKind::Password).map(Secret::fingerprint) == Some(next);
        Some(if is_active { Self::PodsHaveNewPassword } else { Self::PodsHaveOldPassword })
    }
}

/// Refuses to use the secrets in the middle of a rotation.
pub(crate) fn require_no_rotation(state: &ClusterState, profile: &Profile) -> Result<(), Failure> {
    let Some(secret) = state.secret_annotations.rotation else { return Ok(()) };
    Err(Unfinished::new(
        OperationKind::rotation_of(secret),
        state,
        &profile.name,
        profile.release.as_str(),
    )
    .refusal())
}

/// Lets a recovery run during an unfinished password rotation, which can't finish without a running
/// broker. The password in mqctl's Secret is used in the meantime. Nothing is persisted.
pub(crate) fn postpone_password_rotation(
    local: &mut ResolvedCredentials,
    state: &mut ClusterState,
) {
    let Some(secret) = &mut state.secret else { return };
    let rotation = UnfinishedRotation::of(secret);
    let Some(next) = secret.remove(SecretKind::NextPassword) else { return };
    state.secret_annotations.rotation.take_if(|kind| *kind == SecretKind::Password);

    if rotation == Some(UnfinishedRotation::PodsHaveNewPassword) {
        local.secrets.insert(SecretKind::NextPassword, next);
    }
    local.secrets.remove(SecretKind::Password);
    local.origins.retain(|(kind, _)| *kind != SecretKind::Password);
}
