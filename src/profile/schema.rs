//! The JSON Schema of a profile, for editors. It accepts the same profiles as `RawProfile::read` and `validate::check`,
//! as far as a schema can express their rules.

use serde_json::Value;

/// Returns the JSON Schema, draft 2020-12. It cannot express the limits of sizes and times, and does not refuse words
/// that YAML readers interpret differently.
pub fn schema() -> Value {
    // A test parses these files.
    let mut schema: Value = serde_json::from_str(include_str!("schema.json")).unwrap_or_default();
    schema["properties"]["users"] = serde_json::from_str(include_str!("users.schema.json")).unwrap_or_default();
    schema
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::chart::{CUSTOM, ChartFamily, ChartRef};
    use crate::profile::exposure::{ExposedPort, ServiceType};
    use crate::profile::{Credentials, FORMAT, Image, Storage, Timeouts};
    use crate::tools::units::format_duration;

    #[test]
    fn contains_the_same_defaults_and_words_as_the_program() {
        let schema = schema();
        let families: Vec<&str> = ChartFamily::ALL.map(ChartFamily::as_str).into_iter().chain([CUSTOM]).collect();
        let timeout = format_duration(Timeouts::DEFAULT);
        for (field, keyword, expected) in [
            ("format", "const", json!(FORMAT)),
            ("chart/properties/dialect", "enum", json!(families)),
            ("image/properties/repository", "default", json!(Image::REPOSITORY)),
            ("image/properties/tag", "default", json!(Image::TAG)),
            ("storage/properties/size", "default", json!(Storage::SIZE)),
            ("credentials/properties/username", "default", json!(Credentials::USERNAME)),
            ("expose/properties/type", "enum", json!(ServiceType::ALL.map(ServiceType::name))),
            ("expose/properties/ports/items", "enum", json!(ExposedPort::ALL.map(ExposedPort::name))),
            ("timeouts/properties/install", "default", json!(timeout)),
            ("timeouts/properties/boot", "default", json!(timeout)),
        ] {
            let found = schema.pointer(&format!("/properties/{field}/{keyword}"));
            assert_eq!(found, Some(&expected), "{field}");
        }
        for (path, _) in ChartRef::Builtin.own_values() {
            let refused = path.iter().fold(&schema["else"]["properties"]["values"], |at, key| &at["properties"][*key]);
            assert_eq!(*refused, false, "{path:?}");
        }
    }
}
