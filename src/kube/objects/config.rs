//! A ConfigMap and a Secret.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use zeroize::Zeroizing;

use super::Metadata;
use super::{Kind, Resource};
use crate::system::secret::Secret;
use crate::system::secret::references::SecretValues;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ConfigMap {
    pub metadata: Metadata,
    pub data: BTreeMap<String, String>,
}

impl Resource for ConfigMap {
    const KIND: Kind = Kind::ConfigMap;
}

/// A Kubernetes Secret. It doesn't implement `Debug`, because its data is secret and `kubectl
/// apply` also copies it into an annotation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct SecretObject {
    pub metadata: Metadata,
    pub(crate) immutable: bool,
    /// The values are encoded as base64.
    pub(crate) data: BTreeMap<String, String>,
    /// Plain values, which only a manifest can have.
    #[serde(rename = "stringData")]
    pub(crate) string_data: BTreeMap<String, serde_json::Value>,
}

impl Resource for SecretObject {
    const KIND: Kind = Kind::Secret;
}

impl SecretObject {
    pub(crate) fn decode(&self, key: &str) -> Option<Secret> {
        Secret::from_base64(self.data.get(key)?)
    }

    /// Decodes every UTF-8 value. Unlike `decode`, this keeps trailing newlines.
    pub(crate) fn texts(&self) -> SecretValues {
        let mut texts = SecretValues::default();
        for (key, data) in &self.data {
            let Ok(bytes) = STANDARD.decode(data).map(Zeroizing::new) else { continue };
            if let Ok(text) = std::str::from_utf8(&bytes) {
                texts.insert(key, text);
            }
        }
        texts
    }

    /// Like [`Self::texts`], but includes the plain values in a manifest.
    pub(crate) fn all_texts(&self) -> SecretValues {
        let mut texts = self.texts();
        for (key, value) in &self.string_data {
            texts.insert(key, value.as_str().unwrap_or_default());
        }
        texts
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::objects;

    #[test]
    fn error_names_the_secret_and_quotes_no_value() {
        let secret = json!({"kind": "Secret", "metadata": {"name": "q"}, "data": "canary"});
        let error = format!("{:?}", objects::read::<SecretObject>(&secret).err().unwrap());
        assert!(error.contains("`Secret/q`") && !error.contains("canary"), "{error}");
    }
}
