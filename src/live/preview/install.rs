//! Validates a fresh install with a server-side dry run.

use anyhow::Result;
use serde_json::{Value, json};

use super::refusal::{forbidden, refused, rejected};
use super::{dry_run, is_stateful_set, with_helm_metadata};
use crate::error::Failure;
use crate::helm::hooks;
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::{self, stateful_set};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::state::Existence;
use crate::system::process::{CommandOutput, CommandSpec};

/// Checks that the API server accepts the objects of a fresh install. Includes a pod from the
/// StatefulSet, because quotas and Pod Security only apply to pods.
///
/// # Errors
/// The API server rejects one of them.
pub(crate) fn require_accepted(
    tools: &Tools,
    target: &Target,
    namespace: Existence,
    objects: &[Value],
) -> Result<()> {
    if objects.is_empty() {
        return Ok(());
    }

    let reply = tools.run(&dry_run_install(target, namespace, objects))?;
    match install_rejection(&reply, namespace) {
        Some(failure) => Err(failure.into()),
        None => Ok(()),
    }
}

/// The dry run for a fresh install's objects and first pod.
fn dry_run_install(target: &Target, namespace: Existence, objects: &[Value]) -> CommandSpec {
    let is_hook = |object: &Value| !object["metadata"]["annotations"][hooks::ANNOTATION].is_null();
    let mut checked: Vec<Value> =
        objects.iter().filter(|object| !is_hook(object)).cloned().collect();
    for set in with_stateful_sets(objects).iter().filter(|object| is_stateful_set(object)) {
        checked.push(first_pod(set));
    }

    // A dry run needs a namespace that exists. An object that is invalid in one namespace is
    // invalid in all of them.
    let mut target = target.clone();
    if namespace == Existence::Missing {
        "default".clone_into(&mut target.namespace);
        for metadata in checked.iter_mut().filter_map(|object| object["metadata"].as_object_mut()) {
            metadata.remove("namespace");
        }
    }
    dry_run(&target, &with_helm_metadata(&target, checked), true)
}

/// Returns an error if the reply to `dry_run_install` shows that the install would fail.
fn install_rejection(reply: &CommandOutput, namespace: Existence) -> Option<Failure> {
    let reason = if namespace == Existence::Missing {
        refused(reply).filter(|reason| is_about_the_object(reason))
    } else {
        refused(reply).or_else(|| forbidden(reply))
    };
    Some(rejected(&reason?))
}

/// Whether the rejection is about the object itself, rather than a policy or a name clash in the
/// stand-in namespace.
fn is_about_the_object(reason: &str) -> bool {
    !["denied", "Forbidden", "immutable"].iter().any(|word| reason.contains(word))
}

/// The service account is omitted because it may not exist yet.
fn first_pod(set: &Value) -> Value {
    let mut pod = stateful_set::pod_of(set, 0);

    // An earlier installation's pod may still be terminating, which would make this an update.
    pod["metadata"]["name"] = json!(format!("{}-dry-run", objects::name(&pod)));
    if let Some(spec) = pod["spec"].as_object_mut() {
        spec.remove("serviceAccountName");
        spec.remove("serviceAccount");
    }
    pod
}
