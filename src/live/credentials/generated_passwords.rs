//! Passwords for `users` with `generate: true`.
//!
//! They're stored in a Secret outside the Helm release, with a copy in the secrets file. The Secret
//! takes precedence, because a password may have been rotated from another checkout.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;

use crate::live::state::ClusterState;
use crate::profile::Profile;
use crate::system::secret::references::SecretValues;
use crate::system::secret::{Secret, SecretKind};
use crate::system::secrets_file;

/// The origin of a password that isn't in the Secret yet.
#[derive(Clone, Copy, Debug, strum::Display)]
pub(crate) enum PasswordOrigin {
    #[strum(to_string = "generated, 32 characters")]
    Generated,
    #[strum(to_string = "from the secrets file")]
    File,
    #[strum(to_string = "generated, because the one in the secrets file was retired")]
    InsteadOfRetired,
}

#[derive(Debug, Default)]
pub(crate) struct GeneratedPasswords {
    /// Passwords by user name, including users that the profile no longer lists.
    pub(crate) all: SecretValues,
    pub(crate) unstored: BTreeMap<String, PasswordOrigin>,
    /// `None` if the profile keeps its secrets out of files.
    pub(crate) file: Option<PathBuf>,
    pub(crate) in_file: SecretValues,
}

impl GeneratedPasswords {
    /// Finds or generates a password for each user that needs one, without storing it.
    pub(crate) fn resolve(profile: &Profile, state: &ClusterState) -> Result<Self> {
        let mut passwords = Self::default();
        if !profile.generates_passwords() {
            return Ok(passwords);
        }

        passwords.all = state.user_passwords.clone().unwrap_or_default();
        if profile.has_secrets_file() {
            let files = profile.secrets_files();
            let (stored, _) = files.read()?;

            // Don't write secrets into a pipeline's fresh checkout.
            let is_in_use = SecretKind::BOTH.iter().any(|kind| stored.get(*kind).is_some());
            if is_in_use || state.stateful_set.is_none() {
                passwords.file = Some(secrets_file::real_path(&files.own)?);
            }
            passwords.in_file = stored.users;
        }

        for user in profile.users.iter().filter(|user| user.is_generated()) {
            if passwords.get(&user.name).is_some() {
                continue;
            }
            let (password, origin) =
                match passwords.in_file.reveal(&user.name).and_then(Secret::new) {
                    Some(copy) if !state.retired.contains(&copy) => (copy, PasswordOrigin::File),
                    Some(_) => (Secret::generate()?, PasswordOrigin::InsteadOfRetired),
                    None => (Secret::generate()?, PasswordOrigin::Generated),
                };
            passwords.set(&user.name, &password, origin);
        }

        // A new copy needs them in its own file, even if the shared one has them.
        let is_new_copy = state.stateful_set.is_none() && profile.saves_inherited_secrets();
        if let Some(own) = passwords.file.as_ref().filter(|_| is_new_copy) {
            passwords.in_file = secrets_file::read_file(own)?.users;
        }
        Ok(passwords)
    }

    pub(crate) fn get(&self, user: &str) -> Option<Secret> {
        Secret::new(self.all.reveal(user)?)
    }

    pub(crate) fn set(&mut self, user: &str, password: &Secret, origin: PasswordOrigin) {
        self.all.insert(user, password.reveal());
        self.unstored.insert(user.to_owned(), origin);
    }
}
