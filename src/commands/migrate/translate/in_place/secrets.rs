//! Turns the secrets in deployed objects back into the references that the old profile had.

use std::cmp::Reverse;

use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::Source;
use crate::kube::objects;
use crate::rabbitmq::well_known_passwords;
use crate::system::conf;
use crate::system::secret::in_values::{at_mut, spots};
use crate::system::secret::references::{names_in, reference};
use crate::system::secret::{MIN_SECRET_LENGTH, SecretKind};

/// Longest first, because one secret can contain another.
pub(super) struct KnownSecrets(Vec<KnownSecret>);

struct KnownSecret {
    reference: String,
    text: Zeroizing<String>,
    /// False for a password such as `rabbitmq`, which also appears in names and paths.
    is_distinctive: bool,
}

impl KnownSecrets {
    pub(super) fn new(source: &Source<'_>) -> Self {
        // The values go first, so that an LDAP password doesn't start to follow rotations just
        // because it equals the administrator's.
        let mut names: Vec<_> = source.secrets.values.reveal_all().map(|(name, _)| name).collect();
        names.extend(SecretKind::BOTH.map(SecretKind::key));

        let mut public_names: Vec<&str> =
            source.deployed.objects().iter().map(objects::name).collect();
        public_names.push(&source.old.target.namespace);
        public_names.push(&source.old.profile.credentials.username);

        let mut known = Vec::new();
        for reference in names.into_iter().map(reference) {
            let Ok(json) = source.secrets.fill_json(&json!(reference).to_string()) else {
                continue;
            };
            let Ok(text) = serde_json::from_str::<String>(&json).map(Zeroizing::new) else {
                continue;
            };

            let is_distinctive = text.trim().len() >= MIN_SECRET_LENGTH
                && !well_known_passwords::DEFAULTS.contains(&text.as_str())
                && !public_names.iter().any(|name| name.contains(text.as_str()));
            known.push(KnownSecret { reference, text, is_distinctive });
        }

        known.sort_by_key(|secret| Reverse(secret.text.len()));
        Self(known)
    }

    /// Returns `None` if the value has a secret that there's no reference for.
    pub(super) fn conceal(&self, value: &Value) -> Option<Value> {
        // A reference that was planted in the cluster would make mqctl publish the secret there.
        if !names_in(&value.to_string()).is_empty() {
            return None;
        }

        let mut value = value.clone();
        self.replace_in(&mut value);

        // An ordinary word is only replaced where a secret is expected.
        for spot in spots(&value) {
            let place = at_mut(&mut value, &spot.path)?;
            let text = place.as_str()?;
            *place = match conf::setting(text) {
                Some(line) if spot.line.is_some() && text.lines().count() == 1 => {
                    format!("{} = {}", line.key, self.reference_for(line.value)?).into()
                }
                _ => self.reference_for(text)?.into(),
            };
        }
        Some(value)
    }

    /// Replaces the secrets that can't be in the text by coincidence.
    pub(super) fn replace(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for secret in self.0.iter().filter(|secret| secret.is_distinctive) {
            text = text.replace(secret.text.as_str(), &secret.reference);
            text = text.replace(secret.text.trim(), &secret.reference);
        }
        text
    }

    fn replace_in(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.replace(text),
            Value::Array(list) => list.iter_mut().for_each(|item| self.replace_in(item)),
            Value::Object(map) => map.values_mut().for_each(|item| self.replace_in(item)),
            _ => {}
        }
    }

    fn reference_for(&self, text: &str) -> Option<&str> {
        Some(&self.0.iter().find(|secret| *secret.text == text)?.reference)
    }
}
