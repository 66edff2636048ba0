//! Finds out whether Argo CD or Flux would undo a change of the StatefulSet.

use anyhow::Result;
use serde_json::Value;

use crate::kube::gitops::{GitSync, SyncKind, SyncState};
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Metadata};
use crate::kube::target::{INSTANCE, Origin, Target};
use crate::release::state::ClusterState;
use crate::system::process::CommandRunner;
use crate::system::secret::SecretStore;

/// Makes calls only if the labels or annotations of the release point to one of these tools.
pub(super) fn fetch(
    tools: &CommandRunner,
    target: &Target,
    state: &ClusterState,
) -> Result<Option<GitSync>> {
    let Some(metadata) = applied_object(state) else { return Ok(None) };
    let mut sync = match of_flux(tools, target, &metadata)? {
        Some(sync) => Some(sync),
        None => of_argo(tools, target, &metadata)?,
    };

    if let Some(sync) = &mut sync
        && sync.state == SyncState::Active
        && !tools.run(&sync.try_suspension(target), &SecretStore::default())?.success()
    {
        sync.state = SyncState::OutOfReach;
    }
    Ok(sync)
}

/// The RabbitmqCluster or the StatefulSet, which an operation may have deleted for a moment.
fn applied_object(state: &ClusterState) -> Option<Metadata> {
    if let Some(cluster) = &state.rabbitmq_cluster {
        return Some(cluster.metadata.clone());
    }

    Some(objects::read::<StatefulSet>(&state.manifest()?).ok()?.metadata)
}

fn of_flux(tools: &CommandRunner, target: &Target, applied: &Metadata) -> Result<Option<GitSync>> {
    for (kind, group) in [(SyncKind::HelmRelease, "helm"), (SyncKind::Kustomization, "kustomize")] {
        let label = |key| applied.label(&format!("{group}.toolkit.fluxcd.io/{key}"));
        let (Some(name), Some(namespace)) = (label("name"), label("namespace")) else { continue };

        let in_namespace = Target { namespace: namespace.to_owned(), ..target.clone() };
        let get = kubectl::get(&in_namespace, &[format!("{}/{name}", kind.resource())]);
        return Ok(Some(
            match kubectl::items(&tools.run(&get, &SecretStore::default())?).first() {
                Some(object) => GitSync::read(kind, object, target),
                None => out_of_reach(kind, name),
            },
        ));
    }
    Ok(None)
}

/// Before version 3, Argo CD marked its objects only with the label that most charts set anyway.
fn of_argo(tools: &CommandRunner, target: &Target, applied: &Metadata) -> Result<Option<GitSync>> {
    let kind = SyncKind::Application;
    let tracking_id = applied.annotation("argocd.argoproj.io/tracking-id");
    let certain = tracking_id
        .and_then(|id| id.split(':').next())
        .or(applied.label("argocd.argoproj.io/instance"));
    let possible = applied.label(INSTANCE).filter(|_| target.origin == Origin::Objects);
    let Some(name) = certain.or(possible) else { return Ok(None) };

    // An Application outside the namespace of Argo CD is tracked as `NAMESPACE_NAME`.
    let has_applied_it = |application: &&Value| {
        let mut resources = application["status"]["resources"].as_array().into_iter().flatten();
        name.rsplit('_').next() == Some(objects::name(application))
            && resources.any(|it| it["name"] == applied.name && it["namespace"] == target.namespace)
    };
    let list = kubectl::list_in(target, None, &[kind.resource()]);
    let applications = kubectl::items(&tools.run(&list, &SecretStore::default())?);

    Ok(match applications.iter().find(has_applied_it) {
        Some(application) => Some(GitSync::read(kind, application, target)),
        None => certain.map(|name| out_of_reach(kind, name)),
    })
}

fn out_of_reach(kind: SyncKind, name: &str) -> GitSync {
    GitSync { kind, namespace: String::new(), name: name.to_owned(), state: SyncState::OutOfReach }
}
