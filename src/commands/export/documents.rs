//! Builds the YAML for each export format.

use serde_json::Value;

use super::{Export, ExportFormat};
use crate::diagnosis::forecast::drift::exposure::{self, ExposeInput};
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::yaml;

impl Export<'_> {
    pub(super) fn to_yaml(&self) -> String {
        let mut documents = if self.format == ExportFormat::Manifests {
            self.manifests()
        } else {
            vec![to_yaml(&self.values)]
        };
        documents.extend(self.external_service().as_ref().map(to_yaml));

        let Release { profile, target, names, .. } = self.release;
        let (chart, version) = profile.chart_name_and_version();
        format!(
            "# Exported by mqctl from profile {}, for chart {chart} {version}.\n\
             # Deploy it as release {} in namespace {}. The brokers need Secret {}.\n\
             {}",
            profile.name,
            target.release,
            target.namespace,
            names.secret,
            documents.join("---\n")
        )
    }

    /// mqctl's Service for external clients. It isn't part of the chart, so a values file can't
    /// include it.
    pub(super) fn external_service(&self) -> Option<Value> {
        if self.format == ExportFormat::Values {
            return None;
        }

        let no_state = ClusterState::default();
        let state = self.state.as_ref().unwrap_or(&no_state);
        let declared = self.release.profile.expose.as_ref();
        let declared = declared.filter(|_| state.external_owner.is_none())?;
        Some(exposure::manifest(&ExposeInput::new(self.release, state, declared)))
    }

    /// The objects, each with an explicit namespace. Many charts leave that to Helm, and kubectl
    /// would fall back to its default namespace.
    fn manifests(&self) -> Vec<String> {
        let field = format!("namespace: {}", yaml::scalar(&self.release.target.namespace));

        let mut documents = self.rendering.documents.clone();
        for (object, document) in self.rendering.objects.iter().zip(&mut documents) {
            if object["metadata"]["namespace"].is_null()
                && let Some(completed) = add_metadata(document, &field)
            {
                *document = completed;
            }
        }
        documents
    }
}

/// Adds a field to an object's `metadata`, which may be in block or flow style.
fn add_metadata(document: &str, field: &str) -> Option<String> {
    let (before, after) = document.split_once("\nmetadata:")?;
    if let Some(fields) = after.trim_start().strip_prefix('{') {
        return Some(format!("{before}\nmetadata: {{{field}, {fields}"));
    }

    let first = after.lines().find(|line| line.trim_start().starts_with(|c: char| c != '#'))?;
    let indent = first.len() - first.trim_start().len();
    Some(format!("{before}\nmetadata:\n{:indent$}{field}{after}", ""))
}

fn to_yaml(value: &Value) -> String {
    value.as_object().map(|map| yaml::block(map, 0)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn adds_a_field_to_each_form_of_metadata() {
        for metadata in ["\n  name: a", "\n\n# why\n    name: a", " # why\n  name: a", " {name: a}"]
        {
            let text =
                add_metadata(&format!("kind: Pod\nmetadata:{metadata}\n"), "namespace: b").unwrap();
            assert_eq!(
                yaml::parse_lenient(&text).unwrap()["metadata"],
                json!({"name": "a", "namespace": "b"}),
                "{text}"
            );
        }
    }
}
