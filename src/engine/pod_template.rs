//! The brokers' pod template, as a source for mqctl's own pods.
//!
//! Those copy whole sections, including fields that mqctl doesn't know, so each section stays
//! exactly as it is. A part with the wrong shape reads as empty; guards use `PodSpec` instead.

use std::ops::Deref;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodTemplate {
    #[serde(deserialize_with = "or_empty")]
    pub(crate) metadata: Marks,
    pub(crate) spec: Whole<Spec>,
}

impl PodTemplate {
    /// For a pod, or a template on its own.
    pub(crate) fn of(pod: &Value) -> Self {
        view(pod)
    }

    pub(crate) fn of_set(set: &Value) -> Self {
        Selecting::of(set).template
    }
}

/// The spec of a Service, a disruption budget or a StatefulSet.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Selecting {
    pub(super) selector: Whole<Selector>,
    #[serde(deserialize_with = "or_empty")]
    pub(super) template: PodTemplate,
}

impl Selecting {
    pub(super) fn of(object: &Value) -> Self {
        view(&object["spec"])
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Selector {
    pub(super) match_labels: Map<String, Value>,
}

/// The part of the metadata that a template has.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Marks {
    #[serde(deserialize_with = "or_empty")]
    pub(crate) labels: Map<String, Value>,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) annotations: Map<String, Value>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    #[serde(deserialize_with = "or_empty")]
    pub(crate) init_containers: Vec<Whole<Container>>,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) containers: Vec<Whole<Container>>,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) volumes: Vec<Whole<Volume>>,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) affinity: Affinity,
    pub(crate) security_context: Whole<SecurityContext>,
    pub(crate) host_users: Value,
    pub(crate) image_pull_secrets: Value,
    pub(crate) priority_class_name: Value,
    pub(crate) service_account_name: Value,
    pub(crate) tolerations: Value,
}

impl Spec {
    /// Empty if there is no such container.
    pub(crate) fn container(&self, name: &str) -> Whole<Container> {
        self.containers.iter().find(|it| it.name == name).cloned().unwrap_or_default()
    }
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Affinity {
    pub(super) node_affinity: Value,
    #[serde(deserialize_with = "or_empty")]
    pub(super) pod_anti_affinity: AntiAffinity,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct AntiAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    pub(super) required: Vec<Whole<AffinityTerm>>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct AffinityTerm {
    pub(super) label_selector: Value,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SecurityContext {
    run_as_user: Value,
    run_as_non_root: Value,
}

impl SecurityContext {
    /// Whether it determines the user, either by ID or by requiring a non-root image.
    pub(super) fn sets_user(&self) -> bool {
        self.run_as_user.is_u64() || self.run_as_non_root == true
    }
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Container {
    #[serde(deserialize_with = "or_empty")]
    pub(crate) name: String,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) image: Option<String>,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) env: Vec<Whole<Variable>>,
    pub(crate) env_from: Value,
    pub(crate) image_pull_policy: Value,
    pub(crate) ports: Value,
    pub(crate) resources: Whole<Resources>,
    pub(crate) security_context: Whole<SecurityContext>,
    pub(super) startup_probe: Value,
    restart_policy: Value,
}

impl Container {
    /// For an init container.
    pub(crate) fn is_native_sidecar(&self) -> bool {
        self.restart_policy == "Always"
    }
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Variable {
    pub(crate) name: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Resources {
    #[serde(deserialize_with = "or_empty")]
    pub(super) limits: Amounts,
    #[serde(deserialize_with = "or_empty")]
    pub(super) requests: Amounts,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct Amounts {
    pub(super) cpu: Value,
    pub(super) ephemeral_storage: Value,
}

/// A volume, or one source of a projected volume.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Volume {
    #[serde(deserialize_with = "or_empty")]
    pub(crate) name: String,
    #[serde(deserialize_with = "or_empty")]
    config_map: Option<ConfigMapSource>,
    #[serde(deserialize_with = "or_empty")]
    projected: Projected,
}

impl Volume {
    /// The ConfigMaps behind a plain or projected volume.
    pub(crate) fn config_maps(&self) -> impl Iterator<Item = &ConfigMapSource> {
        let sources = std::iter::once(self).chain(&self.projected.sources);
        sources.filter_map(|source| source.config_map.as_ref())
    }
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Projected {
    sources: Vec<Volume>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigMapSource {
    pub(crate) name: String,
    #[serde(deserialize_with = "or_empty")]
    pub(crate) items: Vec<Value>,
}

/// A section to copy, which dereferences to the fields that mqctl reads from it.
#[derive(Clone, Default, Deserialize)]
#[serde(from = "Value", bound = "T: DeserializeOwned + Default")]
pub(crate) struct Whole<T> {
    /// Null if the section is missing.
    pub(crate) json: Value,
    fields: T,
}

impl<T: DeserializeOwned + Default> From<Value> for Whole<T> {
    fn from(json: Value) -> Self {
        Self { fields: view(&json), json }
    }
}

impl<T> Deref for Whole<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.fields
    }
}

pub(super) fn view<T: DeserializeOwned + Default>(section: &Value) -> T {
    T::deserialize(section).unwrap_or_default()
}

fn or_empty<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Value::deserialize(deserializer).map(|section| view(&section))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_empty_section_hides_no_other_and_unknown_fields_are_kept() {
        let broker = json!({"name": "q", "image": "q:1", "env": null, "resources": {"new": null}});
        let spec = json!({"containers": [broker], "initContainers": null, "affinity": []});
        let template = PodTemplate::of(&json!({"metadata": null, "spec": spec}));

        let container = template.spec.container("q");
        assert_eq!(container.image.as_deref(), Some("q:1"));
        assert_eq!(container.json, broker);
        assert!(template.spec.container("other").json.is_null());
    }
}
