//! Reads what it can of a manifest, for reviews and advice that are useful even if incomplete. A
//! guard needs a `Manifest`, which has all objects or none.

use serde_json::Value;

use crate::system::yaml;

/// The documents as they're written, so a List stays one document.
pub(crate) fn readable(manifest: &str) -> Vec<Value> {
    yaml::stream::parse(manifest).unwrap_or_else(|_| {
        manifest.split("\n---").flat_map(yaml::stream::parse).flatten().collect()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn goes_on_after_an_unreadable_document() {
        let documents = readable("---\na: 1\n---\nb: c: d\n---\ne: 2\n");
        assert_eq!(documents, [json!({"a": 1}), json!({"e": 2})]);
    }
}
