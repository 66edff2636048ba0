//! Typed Kubernetes objects, with only the fields that mqctl reads.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::{ErrorKind, Failure};
use crate::system::units::parse_thousandths;

pub use config::{ConfigMap, SecretObject};
pub use event::Event;
pub use kind::{Kind, ObjectName, Permission};
pub(crate) use kind::{Resource, subject_of};
pub use managed_fields::ManagedFields;
pub(crate) use manifest::Manifest;
pub use namespace::Namespace;
pub use service::{Service, ServicePort};
pub use volume_claim::VolumeClaim;

mod config;
pub mod container;
pub mod disruption_budget;
pub(crate) mod endpoint_slice;
mod event;
pub(crate) mod ingress;
pub(crate) mod job;
pub(crate) mod kind;
pub(crate) mod limit_range;
mod managed_fields;
pub(crate) mod manifest;
mod namespace;
pub(crate) mod network_policy;
pub mod node;
pub(crate) mod persistent_volume;
pub(crate) mod placement;
pub mod pod;
pub mod rabbitmq_cluster;
pub mod reference;
pub(crate) mod resource_quota;
pub(crate) mod role;
pub mod secret_use;
pub(crate) mod selector;
mod service;
pub mod stateful_set;
pub(crate) mod storage_class;
mod volume_claim;

/// The `metadata` of an object. Times are RFC 3339 in UTC.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub generation: u64,
    pub creation_timestamp: String,
    pub deletion_timestamp: Option<String>,
    pub deletion_grace_period_seconds: Option<i64>,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub finalizers: Vec<String>,
    pub owner_references: Vec<Owner>,
    pub managed_fields: ManagedFields,
}

impl Metadata {
    pub fn is_owned_by(&self, kind: &str) -> bool {
        self.owner_references.iter().any(|owner| owner.kind == kind)
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }

    /// The chart that rendered the object, such as `rabbitmq-16.0.16`.
    pub(crate) fn chart(&self) -> Option<&str> {
        self.label("helm.sh/chart").or(self.label("chart"))
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }
}

/// An entry of `status.conditions`, such as `Ready`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
    pub message: String,
    pub last_transition_time: Option<String>,
}

/// An owner reference. Deleting the owner makes Kubernetes delete the objects that refer to it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Owner {
    pub kind: String,
    pub name: String,
}

pub fn labels_with_value<'a>(labels: &'a BTreeMap<String, String>, value: &str) -> Vec<&'a str> {
    labels.iter().filter(|(_, actual)| *actual == value).map(|(key, _)| key.as_str()).collect()
}

/// Parses all or part of an object. Charts render empty fields as `null`; like the API server, this
/// treats them as absent.
///
/// # Errors
/// A field has the wrong type.
pub fn parse<T: DeserializeOwned>(object: &Value) -> serde_json::Result<T> {
    let mut object = object.clone();
    normalize(&mut object);
    T::deserialize(&object)
}

/// Parses a whole object.
///
/// # Errors
/// A field has the wrong type. The error omits serde's message, which could quote a secret.
pub fn read<T: DeserializeOwned>(object: &Value) -> Result<T, Failure> {
    parse(object).map_err(|_| {
        let text = format!(
            "cannot read `{}/{}`: a field has an unexpected type",
            kind(object),
            name(object)
        );
        Failure::new(ErrorKind::Unreachable, text)
    })
}

/// Parses several objects.
///
/// # Errors
/// Same as `read`.
pub fn read_all<T: DeserializeOwned>(objects: &[Value]) -> Result<Vec<T>, Failure> {
    objects.iter().map(read).collect()
}

/// Replaces each list with its items, as Helm and kubectl do before they apply anything. A list is
/// anything with `items`, whatever its kind.
pub(crate) fn flatten(documents: &[Value]) -> Vec<Value> {
    let mut objects = Vec::new();
    for document in documents {
        if !document["items"].is_array() {
            objects.push(document.clone());
        }

        // Older clients ignore the case of this key.
        let fields = document.as_object().into_iter().flatten();
        for (_, list) in fields.filter(|(key, _)| key.to_uppercase() == "ITEMS") {
            let mut items = list.as_array().cloned().unwrap_or_default();

            // The items of a typed list, such as a `RoleBindingList`, don't have to state a kind.
            let implied = kind(document).strip_suffix("List").unwrap_or(kind(document));
            for item in items.iter_mut().filter(|it| it.is_object() && kind(it).is_empty()) {
                item["kind"] = implied.into();
                item["apiVersion"] = document["apiVersion"].clone();
            }
            objects.extend(flatten(&items));
        }
    }
    objects
}

/// Returns the kind of an unparsed object.
pub fn kind(object: &Value) -> &str {
    object["kind"].as_str().unwrap_or_default()
}

/// Returns the name of an unparsed object.
pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Returns an annotation of an unparsed object.
pub fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][key].as_str()
}

/// A resource quantity in thousandths. A chart may render it as a number.
pub(crate) fn quantity(value: &Value) -> Option<u128> {
    parse_thousandths(&value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// An owner reference. An object that doesn't exist yet gets a made-up UID, which only works in a
/// dry run.
pub(crate) fn reference_to(api_version: &str, kind: &str, owner: &Value) -> Value {
    let uid = owner["metadata"]["uid"].as_str().unwrap_or("dry-run");
    json!({"apiVersion": api_version, "kind": kind, "name": name(owner), "uid": uid})
}

/// Removes nulls and rewrites values that can't be deserialized or safely printed as is.
fn normalize(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            for (key, field) in fields {
                keep_on_one_line(key, field);
                normalize(field);
            }
        }
        Value::Array(items) => {
            items.retain(|item| !item.is_null());
            items.iter_mut().for_each(normalize);
        }
        // Helm renders a large number, such as an OpenShift user ID, as `1.00068e+09`, but sends it
        // as an integer.
        Value::Number(number) => {
            if let Some(digits) = number.to_string().strip_suffix(".0")
                && let Ok(integer) = digits.parse::<i64>()
            {
                *number = integer.into();
            }
        }
        _ => {}
    }
}

/// Strips line breaks from fields that mqctl prints and Kubernetes doesn't validate. Otherwise
/// anyone who can create an event or set an annotation could inject lines into mqctl's output.
fn keep_on_one_line(key: &str, field: &mut Value) {
    match (key, field) {
        ("message" | "reason" | "holderIdentity" | "image", Value::String(text))
            if text.contains('\n') =>
        {
            *text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        }
        ("annotations", Value::Object(annotations)) => {
            for (name, value) in annotations {
                if name.starts_with("mqctl/") {
                    keep_on_one_line("message", value);
                }
            }
        }
        _ => {}
    }
}

/// Returns a `PersistentVolume`'s storage class if the volume is available to a new claim.
pub(crate) fn available_volume_class(object: &Value) -> Option<&str> {
    if kind(object) != "PersistentVolume" || object["status"]["phase"] != "Available" {
        return None;
    }
    object["spec"]["storageClassName"].as_str()
}

pub(crate) fn is_default_class(storage_class: &Value) -> bool {
    annotation(storage_class, "storageclass.kubernetes.io/is-default-class") == Some("true")
}

/// Whether Helm puts this rendered object in the release's namespace, which is the default.
pub(crate) fn is_in_namespace(object: &Value, namespace: &str) -> bool {
    object["metadata"]["namespace"].as_str().is_none_or(|own| own.is_empty() || own == namespace)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::yaml;

    #[test]
    fn reads_an_integer_that_helm_renders_with_an_exponent() {
        let rendered =
            yaml::stream::parse("kind: Pod\nspec: {securityContext: {runAsUser: 1.00068e+09}}")
                .unwrap();
        let pod: pod::Pod = parse(&rendered[0]).unwrap();
        assert_eq!(pod.spec.security_context.run_as_user, Some(1_000_680_000));
    }
}
