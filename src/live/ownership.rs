//! Finds objects that the chart would create, but that already exist and do not belong to this Helm
//! release. Helm refuses to adopt them, names only one at a time, and does so only during the
//! installation.
//!
//! Source: helm, pkg/action/validate.go (`checkOwnership`).

use anyhow::Result;
use serde_json::{Value, json};

use super::preview::{refused, with_helm_metadata};
use crate::helm::manifest_diff::object_name;
use crate::helm::{self, hooks};
use crate::kube::kubectl;
use crate::kube::objects::{self, annotation};
use crate::kube::owner::MANAGED_BY;
use crate::kube::target::Target;
use crate::system::process::{CommandRunner, StdinPart};

/// The annotations by which Helm recognizes the objects of a release.
const RELEASE: &str = "meta.helm.sh/release-name";
const NAMESPACE: &str = "meta.helm.sh/release-namespace";

/// The owner of an object that does not belong to this release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// Created manually or by another program.
    Unmanaged,
    /// Left over from a deleted release, whose chart keeps the object. Contains the name of that
    /// release.
    DeletedRelease(String),
    /// Belongs to another release that exists, or to a release in another namespace. Contains its
    /// name.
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
    /// The same objects as the chart defines them, with Helm's ownership metadata for this release;
    /// a JSON List.
    pub(crate) desired: String,
    /// Why the API server refuses to replace the existing objects with those of the chart.
    pub(crate) rejection: Option<String>,
}

/// Whether Helm accepts this object as one of the release.
pub(crate) fn belongs_to_release(object: &Value, target: &Target) -> bool {
    release_of(object) == Some(&target.release)
        && annotation(object, NAMESPACE) == Some(&target.namespace)
        && object["metadata"]["labels"][MANAGED_BY] == "Helm"
}

/// The release that Helm's annotation on an object names.
pub(crate) fn release_of(object: &Value) -> Option<&str> {
    annotation(object, RELEASE)
}

/// Adds the ownership metadata that Helm adds to every object that it applies.
pub(crate) fn add_helm_metadata(object: &mut Value, target: &Target) {
    object["metadata"]["labels"][MANAGED_BY] = json!("Helm");
    object["metadata"]["annotations"][RELEASE] = json!(target.release);
    object["metadata"]["annotations"][NAMESPACE] = json!(target.namespace);
}

/// Looks for existing objects that would conflict with those of the chart.
///
/// # Errors
/// Helm or kubectl cannot be started.
pub(crate) fn fetch_conflicts(
    tools: &CommandRunner,
    target: &Target,
    desired: &[Value],
) -> Result<Conflicts> {
    let names: Vec<String> =
        desired.iter().filter_map(|object| name_to_check(object, target)).collect();
    if names.is_empty() {
        return Ok(Conflicts::default());
    }

    // Helm itself reports objects that the user may not read or whose kind does not exist.
    let reply = tools.run(&kubectl::get(target, &names))?;
    let live: Vec<Value> = kubectl::items(&reply)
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

/// The name for `kubectl get`, or `None` if the object cannot conflict. Helm recreates the objects
/// of hooks each time, regardless of their owner.
fn name_to_check(object: &Value, target: &Target) -> Option<String> {
    let namespace = object["metadata"]["namespace"].as_str();
    let is_elsewhere = namespace.is_some_and(|namespace| namespace != target.namespace);
    let is_hook = annotation(object, hooks::ANNOTATION).is_some();

    let kind = objects::kind(object);
    let name = objects::name(object);
    if is_elsewhere || is_hook || kind.is_empty() || name.is_empty() {
        return None;
    }
    Some(format!("{}/{name}", kind.to_lowercase()))
}

/// An object that remains after its release was deleted still has
/// the release's name, so mqctl asks Helm whether that release exists.
fn owner(tools: &CommandRunner, target: &Target, object: &Value) -> Result<Owner> {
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
