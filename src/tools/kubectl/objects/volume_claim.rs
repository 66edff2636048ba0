//! A `PersistentVolumeClaim`.

use serde::Deserialize;

use super::Metadata;
use super::container::Resources;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeClaim {
    pub metadata: Metadata,
    pub spec: VolumeClaimSpec,
    pub status: VolumeClaimStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeClaimSpec {
    pub storage_class_name: String,
    /// Empty if no volume was ever bound.
    pub volume_name: String,
    access_modes: Vec<String>,
    resources: Resources,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeClaimStatus {
    pub phase: String,
}

impl VolumeClaim {
    /// Returns the requested size, such as `8Gi`.
    pub fn size(&self) -> &str {
        self.spec.resources.request("storage").unwrap_or_default()
    }

    pub fn has_access_mode(&self, mode: &str) -> bool {
        self.spec.access_modes.iter().any(|own| own == mode)
    }
}
