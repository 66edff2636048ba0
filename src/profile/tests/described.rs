//! The JSON Schema accepts and rejects the same profiles as the parser.

use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};

use super::*;
use crate::system::yaml;

/// Errors that a schema can't express: limits on sizes and durations, and scalars that YAML parsers
/// disagree on.
pub(super) const INEXPRESSIBLE: [&str; 6] = [
    "storage: {size: 0Gi}",
    "storage: {size: 8Mi}",
    "timeouts: {boot: 0s}",
    "timeouts: {boot: 25h}",
    "values: {podLabels: {b: on}}",
    "values: {affinity: {a: [012]}}",
];

static SCHEMA: LazyLock<(Schemas, SchemaIndex)> = LazyLock::new(|| compile(schema()));

/// Compiling a schema also checks it against the meta-schema.
fn compile(schema: Value) -> (Schemas, SchemaIndex) {
    let mut compiler = Compiler::new();
    compiler.add_resource("profile.json", schema).unwrap();

    let mut schemas = Schemas::new();
    let index = compiler.compile("profile.json", &mut schemas).unwrap();
    (schemas, index)
}

/// Returns the error that an editor would flag in this profile, if any.
pub(super) fn refusal(text: &str) -> Option<String> {
    match yaml::read(text) {
        Ok(document) => {
            SCHEMA.0.validate(&document.value, SCHEMA.1).err().map(|error| error.to_string())
        }
        Err(errors) => Some(errors.iter().map(line).collect()),
    }
}

/// Collects every part of the schema that has a description.
fn collect_fields(schema: &Value, fields: &mut Vec<Value>) {
    if schema["description"].is_string() {
        fields.push(schema.clone());
    }
    for inner in schema["properties"].as_object().into_iter().flat_map(Map::values) {
        collect_fields(inner, fields);
    }
}

#[test]
fn defaults_and_examples_match_the_schema() {
    let schema = schema();
    let mut fields = Vec::new();
    collect_fields(&schema, &mut fields);
    collect_fields(&schema["$defs"]["source"], &mut fields);
    assert!(fields.len() > 25, "{} fields: the search is broken", fields.len());

    for mut field in fields {
        field["$defs"] = schema["$defs"].clone();
        let (schemas, index) = compile(field.clone());
        let examples = field["examples"].as_array().into_iter().flatten();
        for value in examples.chain(field.get("default")) {
            assert!(schemas.validate(value, index).is_ok(), "{value} does not match {field}");
        }
    }
}

#[test]
fn rejects_missing_required_keys() {
    for text in [
        "format: 1\n",
        "namespace: a\n",
        "format: 2\nnamespace: a\n",
        "format: '1'\nnamespace: a\n",
        "a\n",
    ] {
        assert!(refusal(text).is_some() && !errors(text).is_empty(), "{text}");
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
        format!("credentials: {{username: {}}}", long(65)),
        "values: {image: {pullSecrets: [a]}}".to_owned(),
        "users:".to_owned(),
        "plugins:".to_owned(),
        "tls:".to_owned(),
        "replicas:".to_owned(),
        "defaultQueueType:".to_owned(),
        "credentials: {password: {secret: null}}".to_owned(),
    ];
    for case in cases {
        let text = format!("{GOOD}{case}\n");
        assert_eq!(
            refusal(&text).is_none(),
            errors(&text).is_empty(),
            "{case}: {:?}",
            refusal(&text)
        );
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the examples are files")]
fn accepts_all_examples() {
    let dirs =
        ["examples", "profiles"].map(|name| format!("{}/{name}", env!("CARGO_MANIFEST_DIR")));
    let paths = dirs
        .iter()
        .flat_map(|dir| fs_err::read_dir(dir).unwrap())
        .map(|entry| entry.unwrap().path());
    let texts =
        paths.filter(|path| path.is_file()).map(|path| fs_err::read_to_string(path).unwrap());
    let profiles: Vec<String> = texts.filter(|text| text.contains("\nformat:")).collect();
    assert!(profiles.len() > 1, "no profile among the examples");
    for text in profiles {
        assert_eq!(refusal(&text), None, "{text}");
    }
}
