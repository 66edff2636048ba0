//! Fetches a release's state with a few parallel, read-only calls.

use anyhow::Result;
use serde::de::DeserializeOwned;

use super::deployed::Deployed;
use super::state::{Existence, VolumeClaim, read_secret, volume_claim};
use super::{Live, data_location, scaled_away};
use crate::helm;
use crate::kube::kubectl;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::{self, SecretObject, rabbitmq_cluster};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::profile::Release;
use crate::system::secret::SecretStore;

pub(crate) use preconditions::{
    require_can_change, require_can_rotate, require_helm_permissions, require_permissions,
    require_permissions_for, require_permissions_in, require_readable_journal,
};
pub(crate) use query::{StateQuery, StateReads};
pub(crate) use volume_nodes::fetch_volume_nodes;

pub(crate) mod events;
mod git_sync;
pub(crate) mod permissions;
mod preconditions;
mod query;
pub(crate) mod readable;
mod volume_nodes;

impl Live {
    /// Reads the full state of a release.
    ///
    /// # Errors
    /// The cluster is unreachable, a read is forbidden, or Helm or kubectl isn't installed.
    pub(crate) fn observe(tools: &Tools, query: &StateQuery<'_>) -> Result<Self> {
        let desired = query.release;
        let mut live = query.fetch(tools, desired)?;

        // Pods and claims are fetched by name, and the profile didn't cover all of them.
        if live.size() > desired.profile.replicas {
            live = query.fetch(tools, live.release())?;
        }
        if query.counts_members
            && let Some(size) = scaled_away::fetch_size(tools, &live, &desired.profile)?
        {
            if size > desired.profile.replicas {
                live = query.fetch(tools, &live.release().with_size(size))?;
            }
            let mut state = live.into_state();
            state.size_before_scaling = Some(size);
            live = Self::new(desired, state);
        }

        if live.storage_class.is_missing() {
            live.storage_class = volumes_of_class(tools, query);
        }
        if live.storage_class.is_missing() {
            live.storage_classes = storage_classes(tools, &desired.target);
        }

        // These only make API calls in the rare states where they matter.
        live.git_syncs = git_sync::fetch(tools, &desired.target, &live);
        live.rollback_may_scale = rollback_may_scale(tools, &live)?;
        match former_claims(tools, &live)? {
            Some(claims) => live.former_claims = claims,
            None => live.are_former_claims_hidden = true,
        }
        live.renamed_from = renamed_from(tools, &live)?;
        data_location::require_deployed_names(desired, &live)?;
        Ok(live)
    }
}

/// Looks for the brokers in the deployed release if there are none under the profile's names. Only
/// an external chart's values can rename them.
fn renamed_from(tools: &Tools, live: &Live) -> Result<Option<String>> {
    let is_found = live.stateful_set.is_some() || !live.pods.is_empty();
    if is_found || !live.release.is_present() || live.release().profile.chart.external().is_none() {
        return Ok(None);
    }

    let deployed = Deployed::fetch(tools, live.target(), live.release.get())?;
    Ok(data_location::renamed_from(live.release(), &deployed.manifest))
}

/// Whether the revision before an interrupted upgrade might have a different broker count.
fn rollback_may_scale(tools: &Tools, live: &Live) -> Result<bool> {
    let Some(pending) = live.release.get().filter(|release| release.is_interrupted_upgrade())
    else {
        return Ok(false);
    };

    let previous = pending.revision.parse::<u64>().unwrap_or_default().saturating_sub(1);
    let reply = tools.run(&helm::manifest_of(live.target(), previous))?;

    let Ok(manifest) = Manifest::parse(&reply.stdout) else { return Ok(true) };

    let before = replicas_in_manifest(&manifest, live.release());
    let now = live.stateful_set.as_ref().map(|set| u64::from(set.replicas));
    let differs = now.zip(before).is_some_and(|(now, before)| now != before);
    Ok(!reply.success() || differs)
}

/// The `replicas` of the object that runs the brokers: a StatefulSet or a RabbitmqCluster.
fn replicas_in_manifest(manifest: &Manifest, release: &Release) -> Option<u64> {
    let workload = manifest.objects().iter().find(|object| match objects::kind(object) {
        "StatefulSet" => objects::name(object) == release.names.stateful_set,
        kind => kind == rabbitmq_cluster::KIND,
    })?;
    workload["spec"]["replicas"].as_u64()
}

/// The volume claims left behind by another chart, if the release once had brokers but none of the
/// profile's claims exist. `None` if the user isn't allowed to list claims.
fn former_claims(tools: &Tools, live: &Live) -> Result<Option<Vec<String>>> {
    let Release { profile, target, names } = live.release();
    let is_deleted = live.release.is_missing() && live.stateful_set.is_none();
    let had_brokers = live.secret_annotations.booted.is_some();
    if !is_deleted || !had_brokers || !live.claims.is_empty() {
        return Ok(Some(Vec::new()));
    }

    let listed = tools.api(target).list::<VolumeClaim>();
    if listed.is_forbidden("persistentvolumeclaims") {
        return Ok(None);
    }
    let claims = listed.require()?;

    let is_own = |claim: &str| match profile.chart.external() {
        // An external chart's values can rename its volume claim template.
        Some(_) => names.is_any_broker_volume(claim),
        None => names.is_broker_volume(claim, names.claim_template()),
    };
    let mut former = volume_claim::of_release(&claims, &target.release);
    former.retain(|claim| !is_own(claim));
    Ok(Some(former))
}

/// Fetches mqctl's own Secret. Returns `None` if it doesn't exist or the user can't read it.
///
/// # Errors
/// The cluster is unreachable, or kubectl isn't installed.
pub(crate) fn secret_in_cluster(
    tools: &Tools,
    target: &Target,
    name: &str,
) -> Result<Option<SecretStore>> {
    Ok(tools.api(target).get::<SecretObject>(name).permitted()?.as_ref().map(read_secret))
}

/// Checks whether there is a statically provisioned volume for every broker. Kubernetes binds those
/// by class name, even without a StorageClass.
fn volumes_of_class(tools: &Tools, query: &StateQuery<'_>) -> Existence {
    let Release { profile, target, .. } = query.release;
    let Ok(volumes) = tools.read(&kubectl::list_all(target, "persistentvolumes")).require() else {
        return Existence::Unknown;
    };

    let classes = volumes.iter().filter_map(objects::available_volume_class);
    let available = classes.filter(|class| Some(*class) == query.storage_class).count();
    if available >= profile.replicas as usize { Existence::Present(()) } else { Existence::Missing }
}

/// Fetches the StorageClass names, with the default first. Returns `None` if they can't be listed.
pub(crate) fn storage_classes(tools: &Tools, target: &Target) -> Option<Vec<String>> {
    let mut classes = tools.read(&kubectl::list_all(target, "storageclasses")).require().ok()?;
    classes.sort_by_key(|class| !objects::is_default_class(class));
    Some(classes.iter().map(|class| objects::name(class).to_owned()).collect())
}

/// Fetches one object by name, such as `secret/q`.
pub(crate) fn fetch_object<T: DeserializeOwned>(
    tools: &Tools,
    target: &Target,
    name: String,
) -> Result<Option<T>> {
    Ok(tools.read(&kubectl::get(target, &[name])).parse()?.pop())
}
