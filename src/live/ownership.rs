//! Finds objects that the chart would create, but that already exist and don't belong to this Helm
//! release. Helm refuses to adopt them, but only reports them during the install, one at a time.
//!
//! Source: helm, pkg/action/validate.go (`checkOwnership`).

use anyhow::Result;
use serde_json::{Value, json};

use super::preview::{refused, with_helm_metadata};
use crate::helm::manifest_diff::object_name;
use crate::helm::{self, hooks};
use crate::kube::connection::subject_of;
use crate::kube::kubectl;
use crate::kube::objects::{self, annotation};
use crate::kube::owner::MANAGED_BY;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::system::process::StdinPart;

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
    /// Why the API server won't replace the existing objects with the chart's.
    pub(crate) rejection: Option<String>,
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

/// Adds the ownership metadata that Helm adds to every object that it applies.
pub(crate) fn add_helm_metadata(object: &mut Value, target: &Target) {
    object["metadata"]["labels"][MANAGED_BY] = json!("Helm");
    object["metadata"]["annotations"][RELEASE] = json!(target.release);
    object["metadata"]["annotations"][NAMESPACE] = json!(target.namespace);
}

/// Finds existing objects that would conflict with the chart's.
///
/// # Errors
/// Helm or kubectl cannot be started.
pub(crate) fn fetch_conflicts(
    tools: &Tools,
    target: &Target,
    desired: &[Value],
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
        .filter(|object| !belongs_to_release(object, target))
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
    let desired = with_helm_metadata(target, desired.iter().filter(exists).cloned().collect());
    let dry_run = kubectl::dry_run_apply(target, vec![StdinPart::Text(desired.clone())], true);
    let rejection = refused(&tools.run(&dry_run)?);
    Ok(Conflicts { all, desired, rejection })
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
