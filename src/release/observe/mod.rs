//! Fetches the state of a release with a few parallel calls that change nothing.

use anyhow::Result;
use serde::de::DeserializeOwned;

use super::readable::empty_answer;
use super::state::{ClusterState, Existence, VolumeClaim, read_secret, volume_claim};
use crate::error::code::ErrorCode;
use crate::error::error_code_of;
use crate::helm;
use crate::kube::objects::{self, ConfigMap, rabbitmq_cluster};
use crate::kube::target::{Origin, Target};
use crate::kube::{kubectl, operator, permissions};
use crate::profile::Release;
use crate::system::process::{CommandRunner, CommandSpec};
use crate::system::secret::SecretStore;
use crate::system::yaml;

pub(crate) use git_sync::fetch_git_sync;
pub(crate) use preconditions::{
    require_can_change, require_can_rotate, require_permissions, require_permissions_for,
    require_permissions_in,
};
pub(crate) use query::{StateQuery, require_readable};
pub(crate) use volume_nodes::fetch_volume_nodes;

mod git_sync;
mod preconditions;
mod query;
mod volume_nodes;

/// Fetches the state of a release.
///
/// # Errors
/// An unreachable cluster, a missing permission to read, Helm or kubectl not installed.
pub(crate) fn fetch_state(tools: &CommandRunner, query: &StateQuery<'_>) -> Result<ClusterState> {
    let mut state = query.fetch_with(tools, query.usual_query())?;
    if state.storage_class == Existence::Missing {
        state.storage_class = volumes_of_class(tools, query)?;
    }
    if state.storage_class == Existence::Missing {
        state.storage_classes = storage_classes(tools, &query.release.target)?;
    }
    Ok(state)
}

/// Fetches all objects with the release's label, also volumes of brokers beyond the profile's
/// `replicas`.
///
/// # Errors
/// As `fetch_state`.
pub(crate) fn fetch_all_objects(
    tools: &CommandRunner,
    query: &StateQuery<'_>,
) -> Result<ClusterState> {
    let target = &query.release.target;
    // Discovery has counted the brokers, and their objects may have no label in common.
    if target.origin != Origin::Profile {
        return fetch_state(tools, query);
    }

    let mut kinds = "statefulsets,pods,services,persistentvolumeclaims,secrets,leases".to_owned();
    if target.has_operator {
        kinds += &format!(",{}", operator::RESOURCE);
    }
    let state = query.fetch_with(tools, kubectl::list(target, &kinds))?;

    // The list cannot contain the namespace, so its absence proves nothing.
    Ok(ClusterState { namespace: Existence::Unknown, ..state })
}

/// Fetches the objects and the saved evidence of an outage in one call. Helm is not asked, because
/// it does not know which broker stopped last. If the command changes something, another call
/// checks the permissions.
///
/// # Errors
/// As `fetch_state`.
pub(crate) fn fetch_for_recovery(
    tools: &CommandRunner,
    query: &StateQuery<'_>,
) -> Result<ClusterState> {
    let mut calls = vec![query.outage_query()];
    calls.extend(query.permission_check());
    let replies =
        tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
    let [get, review @ ..] = replies.as_slice() else { return Ok(ClusterState::default()) };

    let mut state = query.parse_objects(get)?;
    if query.permissions.is_empty() && kubectl::items(get).is_empty() {
        return Err(empty_answer().into());
    }

    state.denied = review.first().map(permissions::denied).unwrap_or_default();
    state.baseline = query.baseline(&calls[..1], &replies)?;
    Ok(state)
}

/// Fetches mqctl's ConfigMap if the StatefulSet is missing. A recovery or an upgrade may have saved
/// the StatefulSet there and deleted it. A user without the permission to read it sees none.
///
/// # Errors
/// An unreachable cluster, because it may hide an unfinished recovery.
pub(crate) fn fetch_recovery_note(
    tools: &CommandRunner,
    query: &StateQuery<'_>,
    state: &mut ClusterState,
) -> Result<()> {
    let has_remains = !state.claims.is_empty() || !state.pods.is_empty();
    if state.stateful_set.is_none() && has_remains && state.evidence.is_none() {
        state.evidence = if_permitted(evidence(tools, query.release))?;
    }
    Ok(())
}

/// Fetches what decides whether an interrupted upgrade may be rolled back: mqctl's ConfigMap, and
/// the number of brokers in the revision before.
///
/// # Errors
/// As `evidence`.
pub(crate) fn fetch_interrupted_upgrade(
    tools: &CommandRunner,
    release: &Release,
    state: &mut ClusterState,
) -> Result<()> {
    let Some(pending) = state.release.as_ref().filter(|release| release.is_interrupted_upgrade())
    else {
        return Ok(());
    };

    let previous = pending.revision.parse::<u64>().unwrap_or_default().saturating_sub(1);
    let reply =
        tools.run(&helm::manifest_of(&release.target, previous), &SecretStore::default())?;

    let before = replicas_in_manifest(&reply.stdout, release);
    let live = state.stateful_set.as_ref().map(|set| u64::from(set.replicas));
    let differs = live.zip(before).is_some_and(|(live, before)| live != before);

    state.rollback_may_scale = !reply.success() || differs;
    state.evidence = evidence(tools, release)?;
    Ok(())
}

/// The `replicas` of the object that runs the brokers: a StatefulSet or a RabbitmqCluster.
fn replicas_in_manifest(manifest: &str, release: &Release) -> Option<u64> {
    let documents = yaml::parse_documents(manifest);
    let workload = documents.iter().find(|object| match objects::kind(object) {
        "StatefulSet" => objects::name(object) == release.names.stateful_set,
        kind => kind == rabbitmq_cluster::KIND,
    })?;
    workload["spec"]["replicas"].as_u64()
}

/// Fetches the volume claims that another chart has left, if the release had brokers and the
/// profile names none of its volumes. A user without the permission to list claims sees none.
///
/// # Errors
/// An unreachable cluster.
pub(crate) fn fetch_former_claims(
    tools: &CommandRunner,
    release: &Release,
    state: &mut ClusterState,
) -> Result<()> {
    let Release { profile, target, names } = release;
    let is_deleted = state.release.is_none() && state.stateful_set.is_none();
    let had_brokers = state.secret_annotations.booted.is_some();
    if !is_deleted || !had_brokers || !state.claims.is_empty() {
        return Ok(());
    }

    let list = kubectl::list_all(target, "persistentvolumeclaims");
    let claims: Vec<VolumeClaim> = if_permitted(fetch(tools, &list))?;

    let is_own = |claim: &str| match profile.chart.external() {
        // The values of an external chart may rename its volume claim template.
        Some(_) => claim.match_indices('-').any(|(at, _)| names.is_broker_pod(&claim[at + 1..])),
        None => names.is_broker_volume(claim, names.claim_template()),
    };
    state.former_claims = volume_claim::of_release(&claims, &target.release);
    state.former_claims.retain(|claim| !is_own(claim));
    Ok(())
}

/// Fetches mqctl's own ConfigMap, which contains the saved evidence of an outage or a saved
/// StatefulSet.
///
/// # Errors
/// An unreachable cluster, kubectl not installed, a missing permission to read the ConfigMap.
pub(crate) fn evidence(tools: &CommandRunner, release: &Release) -> Result<Option<ConfigMap>> {
    fetch_object(tools, &release.target, format!("configmap/{}", release.names.evidence))
}

/// Fetches the secrets in mqctl's own Secret. Returns nothing if it does not exist or the user may
/// not read it.
///
/// # Errors
/// An unreachable cluster, kubectl not installed.
pub(crate) fn secret_in_cluster(
    tools: &CommandRunner,
    target: &Target,
    name: &str,
) -> Result<Option<SecretStore>> {
    let secret = if_permitted(fetch_object(tools, target, format!("secret/{name}")))?;
    Ok(secret.as_ref().map(read_secret))
}

/// Finds out whether each broker can get a volume that was created by hand. Kubernetes binds such a
/// volume by the name of its class, and needs no StorageClass for that.
fn volumes_of_class(tools: &CommandRunner, query: &StateQuery<'_>) -> Result<Existence> {
    let Release { profile, target, .. } = query.release;
    let reply =
        tools.run(&kubectl::list_all(target, "persistentvolumes"), &SecretStore::default())?;
    if !reply.success() {
        return Ok(Existence::Unknown);
    }

    let volumes = kubectl::items(&reply);
    let classes = volumes.iter().filter_map(objects::class_of_available_volume);
    let available = classes.filter(|class| Some(*class) == query.storage_class).count();
    Ok(if available >= profile.replicas as usize { Existence::Present } else { Existence::Missing })
}

/// Fetches the names of all StorageClasses for an error message. Returns nothing if they cannot be
/// listed.
fn storage_classes(tools: &CommandRunner, target: &Target) -> Result<Option<Vec<String>>> {
    let reply = tools.run(&kubectl::list_all(target, "storageclasses"), &SecretStore::default())?;
    if !reply.success() {
        return Ok(None);
    }

    let classes = kubectl::items(&reply);
    Ok(Some(classes.iter().map(|class| objects::name(class).to_owned()).collect()))
}

/// Fetches one object by its name, such as `secret/q`.
pub(crate) fn fetch_object<T: DeserializeOwned>(
    tools: &CommandRunner,
    target: &Target,
    name: String,
) -> Result<Option<T>> {
    Ok(fetch(tools, &kubectl::get(target, &[name]))?.pop())
}

fn fetch<T: DeserializeOwned>(tools: &CommandRunner, get: &CommandSpec) -> Result<Vec<T>> {
    let reply = tools.run(get, &SecretStore::default())?;
    if !reply.success() {
        return Err(kubectl::from_output("kubectl get", &reply).into());
    }
    Ok(objects::read_all(&reply)?)
}

/// Takes a read for which the user lacks the permission as one that found nothing.
fn if_permitted<T: Default>(read: Result<T>) -> Result<T> {
    match read {
        Err(error) if error_code_of(&error) == Some(ErrorCode::Rights) => Ok(T::default()),
        other => other,
    }
}
