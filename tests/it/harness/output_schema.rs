//! The published JSON Schema of mqctl's results.

use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::{Deserializer, Value};

use crate::program::REPOSITORY;

static SCHEMA: LazyLock<(Schemas, SchemaIndex)> = LazyLock::new(|| {
    let text = std::fs::read(format!("{REPOSITORY}/docs/reference/output.schema.json")).unwrap();
    let mut schema: Value = serde_json::from_slice(&text).unwrap();

    // Consumers must tolerate fields added in later versions, but this version must describe all of
    // its own.
    for definition in schema["$defs"].as_object_mut().unwrap().values_mut() {
        definition["unevaluatedProperties"] = false.into();
    }

    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler.add_resource("output.json", schema).unwrap();
    let index = compiler.compile("output.json", &mut schemas).unwrap();
    (schemas, index)
});

/// Ignores output that isn't mqctl's own JSON.
pub fn assert_matches(stdout: &[u8]) {
    let documents = Deserializer::from_slice(stdout).into_iter::<Value>().map_while(Result::ok);
    for document in documents.filter(|document| document["apiVersion"] == "mqctl/v1") {
        if let Err(error) = SCHEMA.0.validate(&document, SCHEMA.1) {
            panic!("docs/reference/output.schema.json does not describe {document}: {error:#}");
        }
    }
}
