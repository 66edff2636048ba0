//! What `-o json` and `-o yaml` print. Every result is a [`Document`]. The published JSON Schema is
//! generated from the same types, with their doc comments as descriptions.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde_json::{Value, json};

const API_VERSION: &str = "mqctl/v1";

/// A machine-readable result. Add new ones to the list in `app::output_schema`. Its `kind` is the
/// type's name, unless `#[serde(rename)]` overrides it.
pub trait Document: Serialize + JsonSchema {}

impl<D: Serialize + JsonSchema> Document for D {}

/// A document with its `apiVersion` and `kind`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Envelope<D> {
    api_version: &'static str,
    kind: Cow<'static, str>,
    #[serde(flatten)]
    document: D,
}

impl<D: Document> JsonSchema for Envelope<D> {
    fn schema_name() -> Cow<'static, str> {
        D::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = D::json_schema(generator);
        for (key, value) in [("apiVersion", API_VERSION), ("kind", &D::schema_name())] {
            if let Some(properties) = schema.get_mut("properties") {
                properties[key] = json!({"const": value});
            }
            if let Some(Value::Array(required)) = schema.get_mut("required") {
                required.push(key.into());
            }
        }
        schema
    }
}

/// Any document in its envelope, ready to print. Keys are sorted, so that users can diff two runs.
/// `{}` prints it on one line, and `{:#}` pretty-prints it.
#[derive(Clone, PartialEq, Serialize)]
pub struct Json(Value);

impl<D: Document> From<D> for Json {
    fn from(document: D) -> Self {
        Self(json!(Envelope { api_version: API_VERSION, kind: D::schema_name(), document }))
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
