//! A `PersistentVolumeClaim`.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::Condition;
use super::Metadata;
use super::container::Resources;
use super::{Kind, Resource};
use crate::kube::annotations::DATA_SINCE;
use crate::system::units::{parse_bytes, readable_size};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeClaim {
    pub metadata: Metadata,
    pub spec: VolumeClaimSpec,
    pub status: VolumeClaimStatus,
}

impl Resource for VolumeClaim {
    const KIND: Kind = Kind::PersistentVolumeClaim;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeClaimSpec {
    pub storage_class_name: String,
    /// Empty if no volume was ever bound.
    pub volume_name: String,
    pub access_modes: Vec<String>,
    resources: Resources,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeClaimStatus {
    pub phase: String,
    capacity: BTreeMap<String, String>,
    conditions: Vec<Condition>,
}

impl VolumeClaim {
    /// Returns the requested size, such as `8Gi`.
    pub fn size(&self) -> String {
        readable_size(self.spec.resources.request("storage").unwrap_or_default())
    }

    /// Sets both the requested and the actual size.
    pub fn set_size(&mut self, size: &str) {
        self.spec.resources.set_request("storage", size);
        self.status.capacity.insert("storage".to_owned(), size.to_owned());
    }

    /// When the broker last started out with an empty volume.
    pub fn data_since(&self) -> &str {
        self.metadata.annotation(DATA_SINCE).unwrap_or(&self.metadata.creation_timestamp)
    }

    pub fn was_moved(&self) -> bool {
        self.metadata.annotation(DATA_SINCE).is_some()
    }

    pub fn requested_bytes(&self) -> Option<u64> {
        parse_bytes(self.spec.resources.request("storage")?)
    }

    /// Returns the volume's actual size if it's still smaller than requested.
    pub fn smaller_capacity(&self) -> Option<String> {
        let capacity = self.status.capacity.get("storage")?;
        (parse_bytes(capacity)? < self.requested_bytes()?).then(|| readable_size(capacity))
    }

    /// Returns whether the disk was expanded but its file system wasn't. Some drivers only resize
    /// it when a pod starts.
    pub fn awaits_file_system_resize(&self) -> bool {
        self.status.conditions.iter().any(|condition| condition.kind == "FileSystemResizePending")
    }

    pub fn has_access_mode(&self, mode: &str) -> bool {
        self.spec.access_modes.iter().any(|listed| listed == mode)
    }
}
