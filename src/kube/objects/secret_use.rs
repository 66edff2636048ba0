//! Where a pod uses Secrets: `env`, `envFrom` and volumes.

use std::collections::BTreeSet;

use super::container::{Container, SecretSource, VolumeMount};
use super::pod::{PodSpec, Volume};

/// One key of a Secret, or a whole Secret, that a pod gets as variables or files.
#[derive(Clone, Copy, Debug)]
pub struct SecretUse<'a> {
    pub secret: &'a str,
    /// `None` means all keys.
    pub key: Option<&'a str>,
    /// The variable or file name. For a whole Secret, this is the name prefix.
    pub name: &'a str,
    pub is_optional: bool,
}

impl<'a> SecretUse<'a> {
    fn new(source: &'a SecretSource, key: Option<&'a str>, name: &'a str) -> Self {
        Self { secret: source.name(), key, name, is_optional: source.optional }
    }

    fn of_files(source: &'a SecretSource) -> Vec<Self> {
        if source.items.is_empty() {
            return vec![Self::new(source, None, "")];
        }
        source.items.iter().map(|item| Self::new(source, Some(&item.key), &item.path)).collect()
    }
}

impl Container {
    pub fn secret_variables(&self) -> Vec<SecretUse<'_>> {
        let mut uses = Vec::new();
        for variable in &self.env {
            if let Some(source) = &variable.value_from.secret_key_ref {
                uses.push(SecretUse::new(source, Some(&source.key), &variable.name));
            }
        }
        for from in &self.env_from {
            if let Some(source) = &from.secret_ref {
                uses.push(SecretUse::new(source, None, &from.prefix));
            }
        }

        uses.retain(|used| !used.secret.is_empty());
        uses
    }

    /// Returns the variables that come from ConfigMaps. Here `secret` holds the ConfigMap name.
    pub(super) fn config_map_variables(&self) -> Vec<SecretUse<'_>> {
        let mut uses = Vec::new();
        for variable in &self.env {
            if let Some(source) = &variable.value_from.config_map_key_ref {
                uses.push(SecretUse::new(source, Some(&source.key), &variable.name));
            }
        }
        for from in &self.env_from {
            if let Some(source) = &from.config_map_ref {
                uses.push(SecretUse::new(source, None, &from.prefix));
            }
        }
        uses
    }
}

impl Volume {
    pub(super) fn config_map_files(&self) -> Vec<SecretUse<'_>> {
        let sources = self.sources().filter_map(|volume| volume.config_map.as_ref());
        sources.flat_map(SecretUse::of_files).collect()
    }

    pub(super) fn secret_files(&self) -> Vec<SecretUse<'_>> {
        let sources = self.sources().filter_map(|volume| volume.secret.as_ref());
        let mut uses: Vec<_> = sources.flat_map(SecretUse::of_files).collect();
        uses.retain(|used| !used.secret.is_empty());
        uses
    }

    /// Returns the Secret that the storage driver authenticates with, such as `rbd.secretRef`.
    pub(super) fn driver_secret(&self) -> Option<SecretUse<'_>> {
        let secret = self.other.values().find_map(|driver| {
            let reference = driver.get("secretRef").or(driver.get("nodePublishSecretRef"))?;
            reference["name"].as_str()
        })?;
        Some(SecretUse { secret, key: None, name: "", is_optional: false })
    }
}

impl PodSpec {
    pub fn secret_files(&self, mount: &VolumeMount) -> Vec<SecretUse<'_>> {
        self.volume(mount).map(Volume::secret_files).unwrap_or_default()
    }

    /// Returns every Secret reference in the containers and volumes, including optional ones.
    pub fn secret_uses(&self) -> Vec<SecretUse<'_>> {
        let mut uses: Vec<_> =
            self.all_containers().flat_map(Container::secret_variables).collect();
        for volume in &self.volumes {
            uses.extend(volume.secret_files());
            uses.extend(volume.driver_secret());
        }
        uses
    }

    /// Returns every ConfigMap reference. Here `secret` holds the ConfigMap name.
    pub fn config_map_uses(&self) -> Vec<SecretUse<'_>> {
        let variables = self.all_containers().flat_map(Container::config_map_variables);
        variables.chain(self.volumes.iter().flat_map(Volume::config_map_files)).collect()
    }

    pub fn secret_names(&self) -> BTreeSet<&str> {
        self.secret_uses().iter().map(|used| used.secret).collect()
    }

    pub fn uses_secret(&self, secret: &str) -> bool {
        self.secret_names().contains(secret)
    }

    /// Returns the keys that the pod requires from this Secret, or `None` if it can start without
    /// it. A reference to the whole Secret doesn't add any keys.
    pub fn required_keys(&self, secret: &str) -> Option<Vec<&str>> {
        let mut uses = self.secret_uses();
        uses.retain(|used| used.secret == secret && !used.is_optional);
        if uses.is_empty() {
            return None;
        }
        Some(uses.iter().filter_map(|used| used.key).collect())
    }
}
