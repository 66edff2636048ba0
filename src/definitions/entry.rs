//! Read-only views of the entries in a definitions file.
//!
//! A file can contain any JSON, so a field with the wrong type never keeps the others from being
//! read. The checks that report such a field look at the entry itself.

use serde_json::Value;

use super::document::text_field;

/// A queue, or an exchange, which has most of the same fields.
pub(super) struct Queue<'a> {
    pub(super) name: &'a str,
    pub(super) arguments: &'a Value,
    /// The `x-queue-type` argument, which is what an import goes by.
    pub(super) declared_type: Option<&'a str>,
    /// The `type` field, which exports include.
    exported_type: Option<&'a str>,
    pub(super) is_durable: bool,
    pub(super) is_auto_delete: bool,
    pub(super) is_exclusive: bool,
}

impl<'a> Queue<'a> {
    pub(super) fn of(entry: &'a Value) -> Self {
        let arguments = &entry["arguments"];
        Self {
            name: text_field(entry, "name"),
            arguments,
            declared_type: arguments["x-queue-type"].as_str(),
            exported_type: entry["type"].as_str(),
            is_durable: entry["durable"] != false,
            is_auto_delete: entry["auto_delete"] == true,
            is_exclusive: entry["exclusive"] == true,
        }
    }

    /// `None` if the entry doesn't say.
    pub(super) fn kind(&self) -> Option<&'a str> {
        self.declared_type.or(self.exported_type)
    }

    pub(super) fn has_argument(&self, key: &str) -> bool {
        !self.arguments[key].is_null()
    }
}

/// The default queue type that a virtual host sets.
pub(super) fn default_queue_type(vhost: &Value) -> Option<&str> {
    vhost["metadata"]["default_queue_type"].as_str()
}
