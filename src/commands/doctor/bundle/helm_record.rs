//! Helm release records are stored unpacked in a bundle, so mqctl can mask them and people can read
//! them.

use serde_json::{Value, json};

use crate::helm::record::ReleaseRecord;
use crate::kube::objects::manifest::Manifest;

/// If the Secret is a release record, returns the revision's status, values and objects. Chart
/// files and notes are omitted.
pub(super) fn unpack(secret: &Value) -> Option<Value> {
    let record = ReleaseRecord::read(secret)?;
    let release = record.reveal();
    let mut info = release["info"].clone();
    info.as_object_mut()?.remove("notes");

    // Secrets can't be masked in a manifest that can't be read, so only the reason is stored.
    let manifest = match Manifest::parse(record.manifest()) {
        Ok(manifest) => Value::from(manifest.into_objects()),
        Err(unreadable) => Value::from(unreadable.to_string()),
    };

    Some(json!({
        "name": release["name"],
        "info": info,
        "chart": {"metadata": release["chart"]["metadata"]},
        "config": release["config"],
        "manifest": manifest,
    }))
}
