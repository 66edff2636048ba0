//! The JSON Schema has the same keys as the parser, and accepts and refuses the same profiles.

use crate::tools::yaml;
use serde_json::Map;
use serde_json::Value;
use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};

use super::*;
use crate::profile::validate::{custom_chart, raw, users};

/// Mistakes that a schema cannot express: limits of sizes and times, and words that YAML readers interpret differently.
pub(super) const BEYOND: [&str; 6] = [
    "storage: {size: 0Gi}",
    "storage: {size: 8Mi}",
    "timeouts: {boot: 0s}",
    "timeouts: {boot: 25h}",
    "values: {podLabels: {b: on}}",
    "values: {affinity: {a: [012]}}",
];

/// The compiled schema. Compiling it also checks it against the meta-schema.
static SCHEMA: LazyLock<(Schemas, SchemaIndex)> = LazyLock::new(|| {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler.add_resource("profile.json", schema()).unwrap();
    let index = compiler.compile("profile.json", &mut schemas).unwrap();
    (schemas, index)
});

/// Returns the mistake that an editor marks in this profile, if there is one.
pub(super) fn refusal(text: &str) -> Option<String> {
    match yaml::read(text) {
        Ok(document) => SCHEMA.0.validate(&document.value, SCHEMA.1).err().map(|error| error.to_string()),
        Err(mistakes) => Some(mistakes.iter().map(line).collect()),
    }
}

/// Returns the keys at one place of the schema. `place` is a JSON pointer.
fn keys(place: &str) -> Vec<String> {
    let properties = schema().pointer(place).and_then(|at| at["properties"].as_object().cloned());
    properties.unwrap_or_default().keys().cloned().collect()
}

fn sorted<const N: usize>(mut keys: [&str; N]) -> Vec<&str> {
    keys.sort_unstable();
    keys.to_vec()
}

#[test]
fn schema_has_the_keys_of_the_parser() {
    assert_eq!(keys(""), sorted(raw::KEYS));
    assert_eq!(keys("/properties/chart"), sorted(raw::CHART));
    let custom = "/properties/chart/properties/custom";
    assert_eq!(keys(custom), ["keys"]);
    assert_eq!(keys(&format!("{custom}/properties/keys")), sorted(custom_chart::KEYS.map(|(name, _)| name)));
    assert_eq!(keys("/properties/image"), sorted(raw::IMAGE));
    assert_eq!(keys("/properties/resources"), sorted(raw::RESOURCES));
    assert_eq!(keys("/properties/tls"), sorted(raw::TLS));
    assert_eq!(keys("/properties/storage"), sorted(raw::STORAGE));
    assert_eq!(keys("/properties/credentials"), sorted(raw::CREDENTIALS));
    assert_eq!(keys("/properties/users/items"), sorted(users::USER));
    assert_eq!(keys("/properties/users/items/properties/permissions/items"), sorted(users::PERMISSION));
    assert_eq!(keys("/properties/expose"), sorted(raw::EXPOSE));
    assert_eq!(keys("/properties/timeouts"), sorted(raw::TIMEOUTS));
    assert_eq!(keys("/$defs/source"), sorted(raw::SOURCES));
    assert_eq!(keys("/$defs/source/properties/secret"), sorted(raw::SECRET));
}

/// Collects every part of the schema that has a description.
fn described(at: &Value, found: &mut Vec<Value>) {
    if at["description"].is_string() {
        found.push(at.clone());
    }
    for inner in at["properties"].as_object().into_iter().flat_map(Map::values) {
        described(inner, found);
    }
}

#[test]
fn defaults_and_examples_match_the_schema() {
    let mut all = Vec::new();
    described(&schema(), &mut all);
    described(&schema()["$defs"]["source"], &mut all);
    assert!(all.len() > 25, "{} fields: the search is broken", all.len());
    for (number, field) in all.iter_mut().enumerate() {
        field["$defs"] = schema()["$defs"].clone();
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        let name = format!("{number}.json");
        compiler.add_resource(&name, field.clone()).unwrap();
        let index = compiler.compile(&name, &mut schemas).unwrap();
        let examples = field["examples"].as_array().into_iter().flatten();
        for value in examples.chain(field.get("default")) {
            assert!(schemas.validate(value, index).is_ok(), "{value} does not fit {field}");
        }
    }
}

#[test]
fn rejects_missing_required_keys() {
    for text in ["format: 1\n", "namespace: a\n", "format: 2\nnamespace: a\n", "format: '1'\nnamespace: a\n", "a\n"] {
        assert!(refusal(text).is_some() && !mistakes(text).is_empty(), "{text}");
    }
}

#[test]
fn schema_and_parser_agree_on_limits() {
    let long = |count| "a".repeat(count);
    let cases = [
        format!("release: {}", long(40)),
        format!("release: {}", long(41)),
        "release: a-".to_owned(),
        "tls: {generate: true, names: ['*.example.com', 'fd00::1']}".to_owned(),
        "tls: {generate: true, secret: a}".to_owned(),
        "tls: {generate: false}".to_owned(),
        format!("storage: {{class: {}}}", long(253)),
        format!("storage: {{class: {}}}", long(254)),
        "storage: {class: a..b}".to_owned(),
        "image: {repository: 'host:5000/Team/mq'}".to_owned(),
        "image: {repository: 'host/MQ'}".to_owned(),
        "image: {repository: /mq}".to_owned(),
        format!("image: {{tag: {}}}", long(129)),
        "image: {tag: 'a@sha256:00'}".to_owned(),
        "storage: {size: 1.5Ti}".to_owned(),
        "storage: {size: 1000ki}".to_owned(),
        "timeouts: {install: 30m1h}".to_owned(),
        "timeouts: {install: 1h30m}".to_owned(),
        "credentials: {username: guest}".to_owned(),
        format!("credentials: {{username: {}}}", long(65)),
        "values: {image: {pullSecrets: [a]}}".to_owned(),
    ];
    for case in cases {
        let text = format!("{GOOD}{case}\n");
        assert_eq!(refusal(&text).is_none(), mistakes(&text).is_empty(), "{case}: {:?}", refusal(&text));
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the examples are files")]
fn accepts_all_examples() {
    let folders = ["examples", "profiles"].map(|name| format!("{}/{name}", env!("CARGO_MANIFEST_DIR")));
    let paths = folders.iter().flat_map(|folder| fs_err::read_dir(folder).unwrap()).map(|entry| entry.unwrap().path());
    let texts = paths.filter(|path| path.is_file()).map(|path| fs_err::read_to_string(path).unwrap());
    let profiles: Vec<String> = texts.filter(|text| text.contains("\nformat:")).collect();
    assert!(profiles.len() > 1, "no profile among the examples");
    for text in profiles {
        assert_eq!(refusal(&text), None, "{text}");
    }
}
