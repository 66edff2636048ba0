//! A `PersistentVolume`, and the claim that it's bound to or reserved for.

use serde::Deserialize;

use super::{Kind, Metadata, Resource};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PersistentVolume {
    pub(crate) metadata: Metadata,
    pub(crate) spec: PersistentVolumeSpec,
}

impl Resource for PersistentVolume {
    const KIND: Kind = Kind::PersistentVolume;
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PersistentVolumeSpec {
    /// Empty if the volume is available.
    pub(crate) claim_ref: ClaimReference,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClaimReference {
    pub(crate) namespace: String,
    pub(crate) name: String,
}
