//! The profile's JSON Schema, for editors. It's generated from `RawProfile` and its nested types:
//! doc comments become descriptions, and `schemars` attributes supply limits, defaults and
//! examples. This module adds the cross-field rules.

use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Value, json};

use super::patterns::{LOCAL_CHART, remote_chart};
use super::validate::MAX_REPLICAS;
use super::validate::raw::RawProfile;
use crate::chart::{self, ChartRef};

const EXACT_VERSION: &str =
    r"^v?(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}(-[0-9A-Za-z.-]+)?(\+[0-9A-Za-z.-]+)?$";

/// The JSON Schema, draft 2020-12. It can't express limits on sizes and durations, or reject
/// scalars that YAML parsers disagree on.
pub fn schema() -> Value {
    let settings = SchemaSettings::draft2020_12().with_transform(RecursiveTransform(tidy));
    let mut schema = settings.into_generator().into_root_schema_for::<RawProfile>().to_value();

    add_rules(&mut schema, profile_rules());
    add_rules(&mut schema["properties"]["chart"], chart_rules());
    add_rules(&mut schema["properties"]["tls"], tls_rules());
    add_rules(&mut schema["properties"]["expose"], expose_rules());

    // The required fields may come from the base.
    let required = schema.as_object_mut().and_then(|keywords| keywords.remove("required"));
    schema["anyOf"] = json!([{"required": required}, {"required": ["extends"]}]);
    schema
}

/// Strips Rust-specific artifacts from a subschema.
fn tidy(schema: &mut Schema) {
    // Such as `int64`.
    schema.remove("format");

    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ");
    }

    // An `Option` means the key can be omitted, not that it can be `null`. Mappings and lists of
    // mappings are the exception, because they parse as `null` when all their lines are commented
    // out.
    let has_mappings = schema.pointer("/items/type").is_some_and(|kind| kind == "object");
    if let Some(Value::Array(types)) = schema.get("type").cloned()
        && let [kind, null] = types.as_slice()
        && null == "null"
        && kind != "object"
        && !has_mappings
    {
        schema.insert("type".to_owned(), kind.clone());
    }
}

fn add_rules(schema: &mut Value, rules: Value) {
    if let (Value::Object(schema), Value::Object(rules)) = (schema, rules) {
        schema.extend(rules);
    }
}

/// `version` and `image.tag` are mutually exclusive, an external chart requires an image, and
/// mqctl's own charts reject the values that mqctl sets.
fn profile_rules() -> Value {
    let external_chart = json!({
        "type": "object",
        "required": ["ref"],
        "properties": {"ref": {"not": {"enum": ["builtin", "operator"]}}},
    });
    let with_image = json!({
        "required": ["image"],
        "properties": {"image": {"type": "object", "required": ["repository", "tag"]}},
    });
    let with_dir = json!({
        "$comment": "A directory may contain an exported chart, which doesn't need an image.",
        "properties": {"chart": {"properties": {
            "ref": {"pattern": LOCAL_CHART, "not": {"pattern": "gz$"}},
            "dialect": false,
        }}},
    });

    let mut without_own_values = json!({});
    for (path, _) in ChartRef::Builtin.own_values() {
        let path: Vec<&str> = path.into_iter().flat_map(|key| ["properties", key]).collect();
        chart::set(&mut without_own_values, &path, false.into());
    }

    json!({
        "dependentSchemas": {"version": {"properties": {"image": {"properties": {"tag": false}}}}},
        "if": {"required": ["chart"], "properties": {"chart": external_chart}},
        "then": {"anyOf": [with_image, {"required": ["version"]}, with_dir]},
        "else": {"properties": {
            "chart": {"properties": {"dialect": false}},
            "replicas": {"maximum": MAX_REPLICAS},
            "values": without_own_values,
        }},
    })
}

/// A remote chart needs an exact version.
fn chart_rules() -> Value {
    json!({
        "if": {
            "type": "object",
            "required": ["ref"],
            "properties": {"ref": {"pattern": remote_chart()}},
        },
        "then": {
            "required": ["version"],
            "properties": {"version": {"pattern": EXACT_VERSION}},
        },
    })
}

/// The certificate is either generated or in a Secret.
fn tls_rules() -> Value {
    json!({
        "if": has_value("generate", true),
        "then": {"not": {"required": ["secret"]}},
        "else": {"required": ["secret"]},
    })
}

/// Only a load balancer has its own address and can filter clients.
fn expose_rules() -> Value {
    json!({
        "if": has_value("type", "NodePort"),
        "then": {"properties": {"ip": false, "sourceRanges": false}},
    })
}

/// The condition that a mapping has this key with this value.
fn has_value(key: &str, value: impl Into<Value>) -> Value {
    let value: Value = value.into();
    json!({"type": "object", "required": [key], "properties": {key: {"const": value}}})
}
