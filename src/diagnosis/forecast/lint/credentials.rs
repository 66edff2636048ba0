//! Finds the Secrets that supply the broker's Erlang cookie and password.

use super::manifests::{LintedWorkload, secret_keys};
use crate::kube::objects::container::Container;
use crate::kube::objects::secret_use::SecretUse;
use crate::system::secret::{self, SecretKind};

/// A Secret, and the credential that the broker reads from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SecretReference<'a> {
    pub(super) secret: &'a str,
    pub(super) kind: SecretKind,
}

impl<'a> LintedWorkload<'a> {
    /// The Secrets that the broker and init containers use, whether through an environment
    /// variable, a file that a variable points to, or in their entirety. Sidecars are skipped,
    /// because their passwords may be for something else.
    pub(super) fn secret_references(&self) -> Vec<SecretReference<'a>> {
        let init_containers = self
            .pod
            .init_containers
            .iter()
            .filter(|container| container.restart_policy != "Always");

        let mut references = Vec::new();
        for container in init_containers.chain([self.broker]) {
            for variable in container.secret_variables() {
                references.extend(self.credentials_in(variable));
            }
            references.extend(self.files_named_by_variables(container));
            for file in
                container.volume_mounts.iter().flat_map(|mount| self.pod.secret_files(mount))
            {
                references.extend(self.credentials_in(file));
            }
        }
        references
    }

    fn files_named_by_variables(&self, container: &Container) -> Vec<SecretReference<'a>> {
        let paths = container.env.iter().filter_map(|variable| variable.value()?.rsplit_once('/'));

        let mut references = Vec::new();
        for (dir, file) in paths {
            let Some(kind) = kind_of(file) else { continue };
            for mount in container.volume_mounts.iter().filter(|mount| mount.path() == dir) {
                for used in self.pod.secret_files(mount) {
                    references.push(SecretReference { secret: used.secret, kind });
                }
            }
        }
        references
    }

    /// The credentials in one key or in a whole Secret. If the chart doesn't render the Secret, its
    /// keys are unknown; only mqctl's own Secret is known to contain both credentials.
    fn credentials_in(&self, used: SecretUse<'a>) -> Vec<SecretReference<'a>> {
        let kinds = match used.key {
            Some(key) => Vec::from_iter(kind_of(key)),
            None if self.manifests.secret == Some(used.secret) => SecretKind::BOTH.to_vec(),
            None => {
                let secret = self.object("Secret", used.secret);
                secret_keys(secret).filter_map(|key| kind_of(&key)).collect()
            }
        };
        kinds.into_iter().map(|kind| SecretReference { secret: used.secret, kind }).collect()
    }
}

/// Which credential the charts store under this key.
fn kind_of(key: &str) -> Option<SecretKind> {
    secret::KEYS.into_iter().find(|(known, _)| *known == key).map(|(_, kind)| kind)
}
