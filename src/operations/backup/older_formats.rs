//! Reads the manifests that earlier versions of mqctl wrote.

use serde_json::{Value, json};

use super::manifest::Manifest;
use crate::rabbitmq::message_counts::MessageCounts;

/// Stands in for the time of a count in a manifest that has nothing but the counts.
const NO_TIME: u64 = 0;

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

/// The earliest manifests don't say which messages can expire, or where they go. The restored
/// queues do, and without that, expired messages would be reported as missing.
pub(super) fn completed(manifest: &Manifest, now: &MessageCounts) -> Manifest {
    let began = u64::try_from(manifest.began.0).unwrap_or(0).saturating_mul(1000);
    let restored = now.by_name();

    let mut manifest = manifest.clone();
    for saved in manifest.queues.iter_mut().filter(|queue| queue.counted_at == NO_TIME) {
        saved.counted_at = began;
        // This was estimated from the whole cluster's delivery rate.
        if saved.consumers == 0 {
            saved.in_flight = saved.unacked;
        }

        let Some(queue) = restored.get(&saved.id) else { continue };
        saved.message_ttl = queue.message_ttl;
        saved.first_expiry =
            (queue.message_ttl.is_some() || queue.route.is_some()).then_some(began);
        saved.route.clone_from(&queue.route);
        if let Some((id, route)) = queue.route.as_ref().and_then(|id| now.routes.get_key_value(id))
        {
            manifest.routes.insert(id.clone(), route.clone());
        }
    }
    manifest
}
