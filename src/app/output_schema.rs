//! The JSON Schema of everything that `-o json` prints, generated from the types.

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform as _};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use super::man;
use crate::commands::{
    backup, clients, connect, credentials, definitions, doctor, explain, export, inspect, list,
    logs, plan, queues, recover, status, version,
};
use crate::diagnosis::health::unknown::Unreadable;
use crate::engine::report::ReportSection;
use crate::ui::document::{Document, Envelope};
use crate::{engine, operations, ui};

const DOCUMENTS: &[fn(&mut SchemaGenerator) -> Schema] = &[
    document::<backup::list::BackupList>,
    document::<logs::lines::PhaseChange<'_>>,
    document::<doctor::bundle::BundleDocument<'_>>,
    document::<export::chart::ChartExport<'_>>,
    document::<inspect::ChartValues>,
    document::<clients::list::ClientList<'_>>,
    document::<explain::Codes<'_>>,
    document::<connect::ConnectionDocument<'_>>,
    document::<credentials::show::CredentialsDocument<'_>>,
    document::<credentials::show::ClientCredential<'_>>,
    document::<definitions::diff::DiffDocument>,
    document::<definitions::DefinitionsExport<'_>>,
    document::<explain::pasted::Explanation>,
    document::<ui::output::ErrorDocument>,
    document::<recover::json::EvidenceDocument<'_>>,
    document::<explain::CodePage>,
    document::<export::ExportDocument<'_>>,
    document::<doctor::page::Findings<'_>>,
    document::<doctor::all_releases::FindingsList<'_>>,
    document::<logs::lines::LogLine<'_>>,
    document::<man::Manual<'_>>,
    document::<queues::peek::page::MessagesDocument<'_>>,
    document::<engine::page::PlanDocument<'_>>,
    document::<plan::offline::ProfileCheckDocument<'_>>,
    document::<queues::show::QueueDocument<'_>>,
    document::<queues::list::QueueList<'_>>,
    document::<list::ReleaseList<'_>>,
    document::<engine::report::ReportDocument<'_>>,
    document::<status::json::StatusDocument<'_>>,
    document::<plan::without_profile::UpgradeCheck<'_>>,
    document::<version::VersionDocument>,
    document::<Unreadable<'_>>,
];

const REPORT_SECTIONS: &[fn(&mut SchemaGenerator) -> Field] = &[
    section::<operations::backup::create::tasks::CreatedBackup>,
    section::<operations::recovery::queues::check::Recovered<'_>>,
    section::<operations::expose::external_address::TestedService>,
    section::<queues::move_messages::task::MoveCount>,
    section::<queues::purge::PurgeCount>,
    section::<operations::migration::transfer::Migrated<'_>>,
    section::<operations::backup::counts::CountComparison>,
];

/// A key, and the schema of its value.
type Field = (&'static str, Schema);

/// Returns the content of `docs/reference/output.schema.json`.
pub fn output_schema() -> Value {
    let mut generator = SchemaSettings::draft2020_12().for_serialize().into_generator();
    let documents: Vec<Schema> = DOCUMENTS.iter().map(|add| add(&mut generator)).collect();
    let sections: Vec<Field> = REPORT_SECTIONS.iter().map(|add| add(&mut generator)).collect();

    // Several commands may use the same key for their sections.
    let mut definitions = Value::from(generator.take_definitions(false));
    for (key, _) in &sections {
        let forms = sections.iter().filter(|(other, _)| other == key).map(|(_, schema)| schema);
        definitions["Report"]["properties"][key] = json!({"anyOf": forms.collect::<Vec<_>>()});
    }

    let mut schema = json_schema!({
        "$schema": generator.settings().meta_schema,
        "title": "mqctl output",
        "description": "What mqctl prints with -o json. Unknown values are null. Later versions may add fields.",
        "anyOf": documents,
        "$defs": definitions,
    });
    RecursiveTransform(remove_rust_details).transform(&mut schema);
    schema.to_value()
}

fn document<D: Document>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<Envelope<D>>()
}

fn section<S: ReportSection>(generator: &mut SchemaGenerator) -> Field {
    (S::KEY, generator.subschema_for::<S>())
}

fn remove_rust_details(schema: &mut Schema) {
    // Formats such as `uint64` aren't standard, and defaults only apply when mqctl reads a type.
    schema.remove("format");
    schema.remove("default");
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ").replace("`None`", "`null`");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It's easy to forget `rename_all` when a type gets its first multi-word field.
    #[test]
    fn every_key_is_in_camel_case() {
        let mut schema = Schema::try_from(output_schema()).unwrap();
        let mut check = RecursiveTransform(|schema: &mut Schema| {
            let properties = schema.get("properties").and_then(Value::as_object);
            for key in properties.into_iter().flat_map(|properties| properties.keys()) {
                assert!(!key.contains('_'), "{key}");
            }
        });
        check.transform(&mut schema);
    }
}
