//! Reads the manifests that earlier versions of mqctl wrote.

use serde_json::{Value, json};

/// Stands in for the time of a count in a manifest that has nothing but the counts.
pub(super) const NO_TIME: u64 = 0;

/// Format 1 had several shapes, so each change goes by the field itself.
pub(super) fn migrate(manifest: &mut Value) {
    for copy in elements(manifest, "copies").filter_map(Value::as_object_mut) {
        for (old, new) in
            [("folder", "dir"), ("staleFolders", "staleDirs"), ("vhostFolders", "vhostDirs")]
        {
            if let Some(value) = copy.remove(old) {
                copy.insert(new.to_owned(), value);
            }
        }
    }
    for queue in elements(manifest, "queues").filter_map(Value::as_object_mut) {
        queue.entry("countedAt").or_insert(NO_TIME.into());
    }

    if let Some(fields) = manifest.as_object_mut() {
        fields.entry("lineage").or_insert(json!({}));
        fields.entry("routes").or_insert(json!({}));
    }
}

fn elements<'a>(manifest: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
    manifest.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}
