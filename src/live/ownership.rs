//! Finds objects that the chart would create, but that already exist and don't belong to this Helm
//! release. Helm refuses to adopt them, but only reports them during the install, one at a time.
//!
//! Source: helm, pkg/action/validate.go (`checkOwnership`).

use anyhow::Result;
use serde_json::{Map, Value, json};

use super::preview::validation::{Setting, Validation, Validator};
use crate::helm::manifest_diff::{item_name, object_name};
use crate::helm::{self, hooks};
use crate::kube::api::{Checked, DryRun};
use crate::kube::kubectl;
use crate::kube::objects::{self, annotation, subject_of};
use crate::kube::target::MANAGED_BY;
use crate::kube::target::Target;
use crate::kube::tools::Tools;

/// The annotations that Helm uses to track ownership.
pub(crate) const RELEASE: &str = "meta.helm.sh/release-name";
pub(crate) const NAMESPACE: &str = "meta.helm.sh/release-namespace";

/// The owner of an object that does not belong to this release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// Created manually or by another program.
    Unmanaged,
    /// Left over from the named release, which was deleted but whose chart keeps the object.
    DeletedRelease(String),
    /// Belongs to the named release, which still exists or is in another namespace.
    OtherRelease(String),
}

/// An existing object that Helm would refuse to adopt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConflictingObject {
    /// Such as `Service/prodmq`.
    pub(crate) object: String,
    pub(crate) owner: Owner,
}

/// All objects that Helm would refuse to adopt.
#[derive(Debug, Default)]
pub(crate) struct Conflicts {
    pub(crate) all: Vec<ConflictingObject>,
    /// A JSON List of the same objects as the chart defines them, with Helm's ownership metadata
    /// for this release.
    pub(crate) desired: String,
    /// Manifests for the objects as they are now, if the brokers are among them. They can contain
    /// secrets.
    pub(crate) current: Vec<Value>,
    /// Why the API server won't replace the existing objects with the chart's.
    pub(crate) rejection: Option<String>,
    /// What else it says about them.
    pub(crate) validation: Validation,
}

/// Whether Helm considers this object part of the release.
pub(crate) fn belongs_to_release(object: &Value, target: &Target) -> bool {
    release_of(object) == Some(&target.release)
        && annotation(object, NAMESPACE) == Some(&target.namespace)
        && object["metadata"]["labels"][MANAGED_BY] == "Helm"
}

/// The release name in an object's Helm annotation.
pub(crate) fn release_of(object: &Value) -> Option<&str> {
    annotation(object, RELEASE)
}

/// Adds the ownership metadata that Helm adds to every object that it applies. A part that isn't a
/// mapping stays as it is, for the API server to reject.
pub(crate) fn add_helm_metadata(object: &mut Value, target: &Target) {
    let Some(metadata) = mapping_at(object, "metadata") else { return };
    if let Some(labels) = mapping_at(metadata, "labels") {
        labels[MANAGED_BY] = json!("Helm");
    }
    if let Some(annotations) = mapping_at(metadata, "annotations") {
        annotations[RELEASE] = json!(target.release);
        annotations[NAMESPACE] = json!(target.namespace);
    }
}

/// Adds the mapping if it's missing.
fn mapping_at<'a>(parent: &'a mut Value, key: &str) -> Option<&'a mut Value> {
    let child = parent.as_object_mut()?.entry(key).or_insert(Value::Null);
    if child.is_null() {
        *child = json!({});
    }
    child.is_object().then_some(child)
}

/// Applying the objects without this metadata would strip it from the live ones.
pub(crate) fn with_helm_metadata(target: &Target, mut objects: Vec<Value>) -> Vec<Value> {
    for object in &mut objects {
        add_helm_metadata(object, target);
    }
    objects
}

/// The objects as a JSON List, for kubectl.
pub(crate) fn as_list(objects: &[Value]) -> String {
    json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()
}

/// Finds existing objects that would conflict with the chart's. `has_brokers` says that brokers exist
/// without a Helm release, in which case all existing objects count.
///
/// # Errors
/// Helm or kubectl cannot be started.
pub(crate) fn fetch_conflicts(
    tools: &Tools,
    target: &Target,
    desired: &[Value],
    has_brokers: bool,
) -> Result<Conflicts> {
    let names: Vec<String> =
        desired.iter().filter_map(|object| name_to_check(object, target)).collect();
    if names.is_empty() {
        return Ok(Conflicts::default());
    }

    // Leave it to Helm to report forbidden objects and unknown kinds.
    let live: Vec<Value> = tools
        .read(&kubectl::get(target, &names))
        .permitted()?
        .into_iter()
        .filter(|object| has_brokers || !belongs_to_release(object, target))
        .collect();
    if live.is_empty() {
        return Ok(Conflicts::default());
    }

    let mut all = Vec::new();
    for object in &live {
        all.push(ConflictingObject {
            object: object_name(object),
            owner: owner(tools, target, object)?,
        });
    }

    let exists =
        |object: &&Value| all.iter().any(|conflict| conflict.object == object_name(object));
    let rendered: Vec<Value> = desired.iter().filter(exists).cloned().collect();
    let mut marked = with_helm_metadata(target, rendered.clone());
    if !has_brokers {
        let validator = Validator {
            tools,
            target,
            setting: Setting::InPlace,
            deployed: &[],
            is_upgrade: false,
        };
        let validation = validator.validate(&mut marked, |_| false)?;
        let rejection = validation.rejection.as_ref().map(|it| it.reason.clone());
        let desired = as_list(&marked);
        return Ok(Conflicts { all, desired, rejection, validation, current: Vec::new() });
    }

    // Only the API server's version of each object shows which of the live values are defaults.
    let (mut replaced, mut rejection) = (Vec::new(), None);
    for tried in tools.api(target).dry_run(DryRun::Replace, &with_versions(marked.clone(), &live)) {
        match tried.checked {
            Checked::Accepted(object) => replaced.push(object),
            Checked::Rejected(error) => rejection = rejection.or(Some(error.message().to_owned())),
            Checked::Unchecked(error) => {
                return Err(error.failure("kubectl replace --dry-run").into());
            }
        }
    }

    let current = rendered.into_iter().map(|object| {
        let is_same = |other: &&Value| object_name(other) == object_name(&object);
        let [live, replaced] = [&live, &replaced].map(|all| all.iter().find(is_same));
        as_manifest(live, object, replaced)
    });
    let (desired, current) = (as_list(&marked), current.collect());
    Ok(Conflicts { all, desired, rejection, current, validation: Validation::default() })
}

/// Some kinds can only be replaced by an object that says which version it replaces.
fn with_versions(mut objects: Vec<Value>, live: &[Value]) -> Vec<Value> {
    for object in &mut objects {
        let current = live.iter().find(|it| object_name(it) == object_name(object));
        if let Some(version) = current.and_then(|it| it.pointer("/metadata/resourceVersion")) {
            object["metadata"]["resourceVersion"] = version.clone();
        }
    }
    objects
}

/// Describes a live object as a chart would, without the defaults that the API server fills in.
/// `replaced` is what the API server would make of the `rendered` object, so it shows which those are.
fn as_manifest(live: Option<&Value>, mut rendered: Value, replaced: Option<&Value>) -> Value {
    // This may contain placeholders, which a rollback must never apply.
    if let Some(fields) = rendered.as_object_mut() {
        fields.remove("stringData");
    }

    let mut manifest = restate(live, Some(&rendered), replaced).unwrap_or_default();
    if let Some(fields) = manifest.as_object_mut() {
        // Helm would remove other programs' finalizers and annotations if they were part of it.
        fields.insert("metadata".to_owned(), rendered["metadata"].clone());
        fields.remove("status");
    }
    manifest
}

/// Uses the chart's wording for whatever wouldn't change, and the live value for the rest.
fn restate(
    live: Option<&Value>,
    rendered: Option<&Value>,
    replaced: Option<&Value>,
) -> Option<Value> {
    if live == replaced {
        return rendered.cloned();
    }
    let [rendered, replaced] = [rendered, replaced].map(|it| it.unwrap_or(&Value::Null));

    Some(match live? {
        Value::Object(fields) => {
            let keys = fields.keys().chain(rendered.as_object().into_iter().flat_map(Map::keys));
            let field = |key: &String| {
                Some((key.clone(), restate(fields.get(key), rendered.get(key), replaced.get(key))?))
            };
            keys.filter_map(field).collect()
        }
        Value::Array(items) => {
            let item = |(index, item): (usize, &Value)| {
                let [rendered, replaced] = [rendered, replaced].map(|list| match item_name(item) {
                    Some(name) => list.as_array()?.iter().find(|it| item_name(it) == Some(name)),
                    None => list.get(index),
                });
                restate(Some(item), rendered, replaced)
            };
            items.iter().enumerate().filter_map(item).collect()
        }
        other => other.clone(),
    })
}

/// The name for `kubectl get`, or `None` if the object can't conflict. Helm recreates hook objects
/// every time, whoever owns them.
fn name_to_check(object: &Value, target: &Target) -> Option<String> {
    let namespace = object["metadata"]["namespace"].as_str();
    let is_elsewhere = namespace.is_some_and(|namespace| namespace != target.namespace);
    let is_hook = annotation(object, hooks::ANNOTATION).is_some();

    let kind = objects::kind(object);
    let name = objects::name(object);
    if is_elsewhere || is_hook || kind.is_empty() || name.is_empty() {
        return None;
    }
    Some(subject_of(object))
}

/// An object that outlives its release keeps the annotation, so ask Helm whether that release still
/// exists.
fn owner(tools: &Tools, target: &Target, object: &Value) -> Result<Owner> {
    let Some(release) = release_of(object).filter(|name| *name != target.release) else {
        return Ok(Owner::Unmanaged);
    };
    if annotation(object, NAMESPACE).is_some_and(|namespace| namespace != target.namespace) {
        return Ok(Owner::OtherRelease(release.to_owned()));
    }

    let other = Target { release: release.to_owned(), ..target.clone() };
    let listed = tools.run(&helm::list(&other))?;
    let is_deleted = listed.success() && helm::read_list(&listed)?.is_none();
    Ok(if is_deleted {
        Owner::DeletedRelease(release.to_owned())
    } else {
        Owner::OtherRelease(release.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_a_list_of_labels_for_the_api_server_to_reject() {
        let mut object = json!({"metadata": {"labels": ["a"]}});
        add_helm_metadata(&mut object, &Target { release: "q".to_owned(), ..Target::default() });
        assert_eq!(object["metadata"]["labels"], json!(["a"]));
        assert_eq!(release_of(&object), Some("q"));
    }
}
