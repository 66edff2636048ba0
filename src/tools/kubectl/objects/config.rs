//! A ConfigMap and a Secret.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::Metadata;
use crate::tools::secret::Secret;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ConfigMap {
    pub metadata: Metadata,
    pub data: BTreeMap<String, String>,
}

/// A Kubernetes Secret. It is not `Debug`: its data are secret, and `kubectl apply` copies them into an annotation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct SecretObject {
    pub metadata: Metadata,
    /// The values are encoded as base64.
    pub(crate) data: BTreeMap<String, String>,
}

impl SecretObject {
    pub(crate) fn decode(&self, key: &str) -> Option<Secret> {
        Secret::from_base64(self.data.get(key)?)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tools::kubectl::objects;

    #[test]
    fn error_names_the_secret_and_quotes_no_value() {
        let secret = json!({"kind": "Secret", "metadata": {"name": "q"}, "data": "canary"});
        let error = format!("{:?}", objects::read::<SecretObject>(&secret).err().unwrap());
        assert!(error.contains("`Secret/q`") && !error.contains("canary"), "{error}");
    }
}
