//! Detects whether Argo CD or Flux would revert a change to the StatefulSet.
//!
//! Anyone in the namespace can set the labels that point to these tools, so they only say where to
//! look. mqctl suspends an object only if that object confirms that it manages the release.

use anyhow::Result;
use serde_json::Value;

use crate::kube::gitops::{GitSync, SyncKind, SyncState};
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Metadata, rabbitmq_cluster};
use crate::kube::target::{INSTANCE, Origin, Target};
use crate::kube::tools::Tools;
use crate::live::state::ClusterState;
use crate::system::dns_names::is_dns_name;

/// The object that Argo CD or Flux would apply.
struct Applied {
    kind: String,
    metadata: Metadata,
}

/// Makes no API calls unless the release's labels or annotations point to one of these tools.
pub(super) fn fetch(
    tools: &Tools,
    target: &Target,
    state: &ClusterState,
) -> Result<Option<GitSync>> {
    let Some(applied) = applied_object(state) else { return Ok(None) };
    let mut sync = match find_flux(tools, target, &applied)? {
        Some(sync) => Some(sync),
        None => find_argo(tools, target, &applied)?,
    };

    if let Some(sync) = &mut sync
        && sync.state == SyncState::Active
        && !tools.run(&sync.try_suspension(target))?.success()
    {
        sync.state = SyncState::OutOfReach;
    }
    Ok(sync)
}

/// The Argo CD or Flux object that the release's labels point to, such as ``Flux HelmRelease `mq`
/// ``. It's unverified, so use it only for advice.
pub(crate) fn named_by_labels(state: &ClusterState) -> Option<String> {
    let metadata = &applied_object(state)?.metadata;
    let candidates = [
        (SyncKind::HelmRelease, metadata.label("helm.toolkit.fluxcd.io/name")),
        (SyncKind::Kustomization, metadata.label("kustomize.toolkit.fluxcd.io/name")),
        (SyncKind::Application, tracked_application(metadata)),
    ];
    candidates.into_iter().find_map(|(kind, name)| Some(out_of_reach(kind, name?).to_string()))
}

fn tracked_application(metadata: &Metadata) -> Option<&str> {
    let tracking_id = metadata.annotation("argocd.argoproj.io/tracking-id");
    tracking_id
        .and_then(|id| id.split(':').next())
        .or(metadata.label("argocd.argoproj.io/instance"))
}

/// The RabbitmqCluster or the StatefulSet, which an operation may have temporarily deleted.
fn applied_object(state: &ClusterState) -> Option<Applied> {
    if let Some(cluster) = &state.rabbitmq_cluster {
        let kind = rabbitmq_cluster::KIND.to_owned();
        return Some(Applied { kind, metadata: cluster.metadata.clone() });
    }

    let manifest = state.manifest()?;
    let metadata = objects::read::<StatefulSet>(&manifest).ok()?.metadata;
    Some(Applied { kind: objects::kind(&manifest).to_owned(), metadata })
}

fn find_flux(tools: &Tools, target: &Target, applied: &Applied) -> Result<Option<GitSync>> {
    for (kind, group) in [(SyncKind::HelmRelease, "helm"), (SyncKind::Kustomization, "kustomize")] {
        let label = |key| {
            let value = applied.metadata.label(&format!("{group}.toolkit.fluxcd.io/{key}"));
            value.filter(|value| is_dns_name(value))
        };
        let (Some(name), Some(namespace)) = (label("name"), label("namespace")) else { continue };

        let in_namespace = Target { namespace: namespace.to_owned(), ..target.clone() };
        let get = kubectl::get(&in_namespace, &[format!("{}/{name}", kind.resource())]);
        let Some(object) = tools.read(&get).permitted()?.pop() else {
            return Ok(Some(out_of_reach(kind, name)));
        };

        // mqctl must be able to resume whatever it suspended for this release.
        let sync = GitSync::read(kind, &object, target);
        let is_proven = sync.state == SyncState::SuspendedByMqctl
            || flux_manages(kind, &object, target, applied);
        return Ok(Some(if is_proven { sync } else { out_of_reach(kind, name) }));
    }
    Ok(None)
}

/// Source: Flux documentation, Kustomization, "Inventory".
fn flux_manages(kind: SyncKind, object: &Value, target: &Target, applied: &Applied) -> bool {
    let is_for_another_cluster = object["spec"]["kubeConfig"].is_object();
    if is_for_another_cluster {
        return false;
    }

    // Only recent versions of Flux keep an inventory for a HelmRelease.
    let Some(entries) = object["status"]["inventory"]["entries"].as_array() else {
        return kind == SyncKind::HelmRelease && installs_release(object, target);
    };

    let group = if applied.kind == rabbitmq_cluster::KIND { "rabbitmq.com" } else { "apps" };
    let id = format!("{}_{}_{group}_{}", target.namespace, applied.metadata.name, applied.kind);
    entries.iter().any(|entry| entry["id"] == id)
}

/// Whether a `HelmRelease` installs the target release. Source: Flux documentation, `HelmRelease`,
/// "Release name" and "Target namespace".
fn installs_release(object: &Value, target: &Target) -> bool {
    let spec = &object["spec"];
    let target_namespace = spec["targetNamespace"].as_str();
    let namespace = target_namespace.or(object["metadata"]["namespace"].as_str());

    let name = match (spec["releaseName"].as_str(), target_namespace) {
        (Some(name), _) => name.to_owned(),
        (None, Some(namespace)) => format!("{namespace}-{}", objects::name(object)),
        (None, None) => objects::name(object).to_owned(),
    };
    namespace == Some(&target.namespace) && name == target.release
}

/// Before version 3, Argo CD marked its objects only with the label that most charts set anyway.
fn find_argo(tools: &Tools, target: &Target, applied: &Applied) -> Result<Option<GitSync>> {
    let kind = SyncKind::Application;
    let metadata = &applied.metadata;
    let certain = tracked_application(metadata);
    let possible = if target.origin == Origin::Objects { metadata.label(INSTANCE) } else { None };
    let Some(name) = certain.or(possible) else { return Ok(None) };

    let is_applied_object = |resource: &Value| {
        resource["name"] == metadata.name
            && resource["namespace"] == target.namespace
            && resource["kind"].as_str().is_none_or(|kind| kind == applied.kind)
    };

    // An Application outside Argo CD's namespace is tracked as `NAMESPACE_NAME`.
    let has_applied_it = |application: &&Value| {
        let mut resources = application["status"]["resources"].as_array().into_iter().flatten();
        name.rsplit('_').next() == Some(objects::name(application))
            && resources.any(is_applied_object)
    };
    let list = kubectl::list_all(target, kind.resource()).in_namespace(None);
    let applications = tools.read(&list).permitted()?;

    Ok(match applications.iter().find(has_applied_it) {
        Some(application) => Some(GitSync::read(kind, application, target)),
        None => certain.map(|name| out_of_reach(kind, name)),
    })
}

fn out_of_reach(kind: SyncKind, name: &str) -> GitSync {
    GitSync { kind, namespace: String::new(), name: name.to_owned(), state: SyncState::OutOfReach }
}
