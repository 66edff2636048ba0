//! Validates a fresh install with a server-side dry run.

use anyhow::Result;
use serde_json::{Value, json};

use super::validation::{Setting, Validation, Validator};
use crate::helm::hooks;
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::{self, Kind, stateful_set};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::ownership::with_helm_metadata;
use crate::live::state::Existence;

/// Checks that the API server accepts the objects of a fresh install. Includes a pod from the
/// StatefulSet, because quotas and Pod Security only apply to pods. `is_reinstall` says that the
/// brokers have run with this profile before.
///
/// # Errors
/// The API server rejects one of them.
pub(crate) fn require_accepted(
    tools: &Tools,
    target: &Target,
    namespace: Existence,
    objects: &[Value],
    is_reinstall: bool,
) -> Result<Validation> {
    if objects.is_empty() {
        return Ok(Validation::default());
    }

    let mut checked = objects.to_vec();
    checked.retain(|object| objects::annotation(object, hooks::ANNOTATION).is_none());
    let sets = with_stateful_sets(objects);
    checked.extend(sets.iter().filter(|it| Kind::of(it) == Some(Kind::StatefulSet)).map(first_pod));

    // A dry run needs a namespace that exists. An object that is invalid in one namespace is
    // invalid in all of them.
    let mut target = target.clone();
    let mut setting = Setting::InPlace;
    if namespace == Existence::Missing {
        setting = Setting::Elsewhere;
        "default".clone_into(&mut target.namespace);
        for metadata in checked.iter_mut().filter_map(|object| object["metadata"].as_object_mut()) {
            metadata.remove("namespace");
        }
    }

    let mut checked = with_helm_metadata(&target, checked);
    let validator = Validator { tools, target: &target, setting, deployed: &[], is_upgrade: false };
    let mut validation = validator.validate(&mut checked, |_| false)?;

    // A field that Helm has been dropping all along must not keep the brokers from coming back.
    if is_reinstall && validation.rejection.is_some() && !validator.uses_server_side_apply()? {
        let deployed = &checked.clone();
        validation = Validator { deployed, ..validator }.validate(&mut checked, |_| false)?;
    }
    Ok(validation.require_accepted()?)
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
