//! Finds out whether Argo CD or Flux manages a release, and whether it's paused.
//!
//! The release's objects answer the first question, because the controller may run in another
//! cluster. Only the controller's own object answers the second, and only if it confirms that it
//! manages the release. Otherwise a forged label could make mqctl suspend somebody else's.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use strum::VariantArray as _;

use crate::kube::kubectl;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Metadata, rabbitmq_cluster};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::gitops::{GitSync, SyncKind, SyncObject, SyncState};
use crate::live::ownership;
use crate::live::state::ClusterState;

/// The fields of an Argo CD or Flux object that say what it manages.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Manager {
    metadata: Metadata,
    spec: FluxSpec,
    status: ManagerStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct FluxSpec {
    /// Set if it deploys to another cluster.
    kube_config: Option<IgnoredAny>,
    target_namespace: Option<String>,
    release_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ManagerStatus {
    resources: Vec<ArgoResource>,
    inventory: FluxInventory,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ArgoResource {
    kind: Option<String>,
    namespace: String,
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct FluxInventory {
    entries: Option<Vec<FluxEntry>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct FluxEntry {
    id: String,
}

impl ClusterState {
    /// The Argo CD and Flux objects that have left their mark on the release. There's only more
    /// than one while a team moves from one tool to the other.
    pub(crate) fn sync_objects(&self) -> Vec<SyncObject> {
        // A mark only suggests the namespace, so what was looked up comes first.
        if !self.git_syncs.is_empty() {
            return self.git_syncs.iter().map(|sync| sync.object.clone()).collect();
        }

        let Some((_, applied)) = self.applied_object() else { return Vec::new() };

        // A StatefulSet loses its field managers when it's deleted, but the Service still has them.
        let is_from_helm = applied.annotation(ownership::RELEASE).is_some();
        let service = self.client_service.as_ref().filter(|_| !is_from_helm);

        let mark = |kind: &SyncKind| {
            SyncObject::marked_on(&applied, *kind)
                .or_else(|| SyncObject::marked_on(&service?.metadata, *kind))
        };
        SyncKind::VARIANTS.iter().filter_map(mark).collect()
    }

    /// Whether Argo CD or Flux is waiting for mqctl to resume it.
    pub(crate) fn is_sync_suspended(&self) -> bool {
        self.git_syncs.iter().any(|sync| sync.state == SyncState::SuspendedByMqctl)
    }

    /// The kind and metadata of the RabbitmqCluster or the workload, which an operation may have
    /// temporarily deleted.
    fn applied_object(&self) -> Option<(String, Metadata)> {
        if let Some(cluster) = &self.rabbitmq_cluster {
            return Some((rabbitmq_cluster::KIND.to_owned(), cluster.metadata.clone()));
        }

        let manifest = self.manifest()?;
        let mut metadata = objects::read::<StatefulSet>(&manifest).ok()?.metadata;
        if let Some(set) = &self.stateful_set {
            metadata.managed_fields = set.managed_fields.clone();
        }
        Some((objects::kind(&manifest).to_owned(), metadata))
    }
}

/// Makes no API calls unless one of the tools has left its mark.
pub(super) fn fetch(tools: &Tools, target: &Target, state: &ClusterState) -> Vec<GitSync> {
    let Some((kind, Metadata { name, .. })) = state.applied_object() else { return Vec::new() };
    let manages_release = |sync_kind, object: &Value| {
        objects::parse(object).is_ok_and(|manager| match sync_kind {
            SyncKind::Application => has_applied(&manager, target, &kind, &name),
            _ => flux_manages(sync_kind, &manager, target, &kind, &name),
        })
    };

    let mut syncs = Vec::new();
    for mut object in state.sync_objects() {
        // mqctl must be able to resume whatever it suspended for this release.
        let mut found = candidates(tools, target, &object);
        found.retain(|it| {
            manages_release(object.kind, it)
                || object.state(it, target) == SyncState::SuspendedByMqctl
        });

        let mut state = SyncState::Unknown;
        if let [only] = &found[..] {
            state = object.state(only, target);
            only["metadata"]["namespace"].as_str().unwrap_or("").clone_into(&mut object.namespace);
        }

        let is_within_reach = matches!(state, SyncState::Active | SyncState::SuspendedByMqctl)
            && object.can_suspend(tools, target);
        syncs.push(GitSync { object, state, is_within_reach });
    }
    syncs
}

/// The objects that the user can see, and that the mark may refer to.
fn candidates(tools: &Tools, target: &Target, mark: &SyncObject) -> Vec<Value> {
    let Some(name) = &mark.name else { return Vec::new() };

    // Argo CD's marks don't say which namespace it's installed in.
    if mark.kind == SyncKind::Application {
        let list = kubectl::list_all(target, mark.kind.resource()).in_namespace(None);
        let listed = tools.read(&list.with_fields(&format!("metadata.name={name}")));
        if let Ok(applications) = listed.require() {
            return applications;
        }
    }

    let get = kubectl::get(target, &[mark.subject()]).in_namespace(Some(&mark.namespace));
    tools.read(&get).visible()
}

fn has_applied(application: &Manager, target: &Target, kind: &str, name: &str) -> bool {
    application.status.resources.iter().any(|resource| {
        resource.name == name
            && resource.namespace == target.namespace
            && resource.kind.as_ref().is_none_or(|listed| listed == kind)
    })
}

/// Source: Flux documentation, Kustomization, "Inventory".
fn flux_manages(sync: SyncKind, object: &Manager, target: &Target, kind: &str, name: &str) -> bool {
    if object.spec.kube_config.is_some() {
        return false;
    }

    // Only recent versions of Flux keep an inventory for a HelmRelease.
    let Some(entries) = &object.status.inventory.entries else {
        return sync == SyncKind::HelmRelease && installs_release(object, target);
    };

    let group = if kind == rabbitmq_cluster::KIND { "rabbitmq.com" } else { "apps" };
    let id = format!("{}_{name}_{group}_{kind}", target.namespace);
    entries.iter().any(|entry| entry.id == id)
}

/// Whether a `HelmRelease` installs the target release. Source: Flux documentation, `HelmRelease`,
/// "Release name" and "Target namespace".
fn installs_release(object: &Manager, target: &Target) -> bool {
    let Manager { metadata, spec, .. } = object;
    let namespace = spec.target_namespace.as_ref().unwrap_or(&metadata.namespace);

    let name = match (&spec.release_name, &spec.target_namespace) {
        (Some(name), _) => name.clone(),
        (None, Some(namespace)) => format!("{namespace}-{}", metadata.name),
        (None, None) => metadata.name.clone(),
    };
    *namespace == target.namespace && name == target.release
}
