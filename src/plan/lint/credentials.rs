//! Finds the Secrets from which the broker takes the Erlang cookie and the password.

use super::manifests::Workload;
use crate::tools::kubectl::objects::container::Container;
use crate::tools::kubectl::objects::secret_use::SecretUse;
use crate::tools::secret::{self, SecretKind};

/// A Secret from which the broker takes one of its credentials, and which one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SecretReference<'a> {
    pub(super) secret: &'a str,
    pub(super) what: SecretKind,
}

impl<'a> Workload<'a> {
    /// Returns the Secrets that the broker's container and the init containers use: by a variable, by a file that a
    /// variable names, or as a whole. Sidecars are left out, because their passwords may be for something else.
    pub(super) fn secret_references(&self) -> Vec<SecretReference<'a>> {
        let init = self.pod.init_containers.iter().filter(|container| container.restart_policy != "Always");
        let mut found = Vec::new();
        for container in init.chain([self.broker]) {
            let files = container.volume_mounts.iter().flat_map(|mount| self.pod.secret_files(mount));
            found.extend(container.secret_variables().into_iter().flat_map(|used| self.credentials_in(used)));
            found.extend(self.files_named_by_variables(container));
            found.extend(files.flat_map(|used| self.credentials_in(used)));
        }
        found
    }

    fn files_named_by_variables(&self, container: &Container) -> Vec<SecretReference<'a>> {
        let mut found = Vec::new();
        for (folder, file) in container.env.iter().filter_map(|variable| variable.value()?.rsplit_once('/')) {
            let Some(what) = self.kind_of(file) else { continue };
            for mount in container.volume_mounts.iter().filter(|mount| mount.path() == folder) {
                found.extend(
                    self.pod.secret_files(mount).iter().map(|used| SecretReference { secret: used.secret, what }),
                );
            }
        }
        found
    }

    /// Returns the credentials in one key or in a whole Secret. The keys of a Secret that the chart does not render are
    /// unknown. Only mqctl's own Secret certainly has both credentials.
    fn credentials_in(&self, used: SecretUse<'a>) -> Vec<SecretReference<'a>> {
        let kinds = match used.key {
            Some(key) => Vec::from_iter(self.kind_of(key)),
            None if self.manifests.secret == Some(used.secret) => SecretKind::BOTH.to_vec(),
            None => {
                let object = self.object("Secret", used.secret);
                let keys = ["data", "stringData"].into_iter().filter_map(|data| object[data].as_object()).flatten();
                keys.filter_map(|(key, _)| self.kind_of(key)).collect()
            }
        };
        kinds.into_iter().map(|what| SecretReference { secret: used.secret, what }).collect()
    }

    /// Returns which credential the charts store under this key.
    fn kind_of(&self, key: &str) -> Option<SecretKind> {
        let own = self.manifests.secret_keys.iter().filter_map(|(key, field)| Some((key.as_str(), field.secret()?)));
        own.chain(secret::KEYS).find(|(known, _)| *known == key).map(|(_, what)| what)
    }
}
