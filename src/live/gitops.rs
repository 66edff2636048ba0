//! The Argo CD or Flux object that syncs a release from Git: the marks that it leaves, and how to
//! suspend it.
//!
//! Sources: Argo CD documentation, Resource Tracking, Skip Application Reconcile and Sync Options;
//! Flux documentation, Kustomization and `HelmRelease`, "Suspend" and "Prune".

use std::fmt;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::kube::api::Checked;
use crate::kube::kubectl;
use crate::kube::objects::{self, Metadata};
use crate::kube::op::Op;
use crate::kube::target::{INSTANCE, Target};
use crate::kube::tools::Tools;
use crate::system::dns_names::is_dns_name;
use crate::text::Command;

const TRACKING_ID: &str = "argocd.argoproj.io/tracking-id";
const ARGO_INSTANCE: &str = "argocd.argoproj.io/instance";
const SKIP_RECONCILE: &str = "argocd.argoproj.io/skip-reconcile";

/// mqctl only resumes objects where this annotation matches its namespace and release.
const SUSPENDED_FOR: &str = "mqctl/suspended-for";

/// The annotations that suspend an Application. An `ApplicationSet` has to be told to keep them.
pub(crate) const SUSPENSION: [&str; 2] = [SKIP_RECONCILE, SUSPENDED_FOR];

/// Keeps both tools from deleting an object. Without their StatefulSet, claims and pods look like
/// an Application's leftovers to Argo CD 2, because they have its label and no owner.
pub(crate) const NEVER_PRUNE: [&str; 3] = [
    "argocd.argoproj.io/sync-options=Prune=false,Delete=false",
    "argocd.argoproj.io/compare-options=IgnoreExtraneous",
    "kustomize.toolkit.fluxcd.io/prune=disabled",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::VariantArray)]
pub enum SyncKind {
    HelmRelease,
    Kustomization,
    Application,
}

impl SyncKind {
    pub fn resource(self) -> &'static str {
        match self {
            Self::Application => "applications.argoproj.io",
            Self::Kustomization => "kustomizations.kustomize.toolkit.fluxcd.io",
            Self::HelmRelease => "helmreleases.helm.toolkit.fluxcd.io",
        }
    }

    pub(crate) fn field_manager(self) -> &'static str {
        match self {
            Self::Application => "argocd-controller",
            Self::Kustomization => "kustomize-controller",
            Self::HelmRelease => "helm-controller",
        }
    }
}

/// An Application, a Kustomization or a `HelmRelease`. It may be in another cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncObject {
    pub kind: SyncKind,
    /// The tool's usual namespace, unless the mark or the object itself gives one.
    pub namespace: String,
    pub name: Option<String>,
}

impl SyncObject {
    /// The object of this kind that has left its mark on `metadata`, if any. Anyone in the
    /// namespace can forge a mark, so it only says where to look.
    pub(crate) fn marked_on(metadata: &Metadata, kind: SyncKind) -> Option<Self> {
        let flux_label = |group, key| metadata.label(&format!("{group}.toolkit.fluxcd.io/{key}"));
        let flux_labels = |group| (flux_label(group, "namespace"), flux_label(group, "name"));
        let is_applied = metadata.managed_fields.has_manager(|manager| match kind {
            // Older versions go by the name of their binary.
            SyncKind::Application => manager.starts_with("argocd"),
            SyncKind::Kustomization | SyncKind::HelmRelease => manager == kind.field_manager(),
        });

        let ((namespace, name), usual_namespace) = match kind {
            SyncKind::HelmRelease => (flux_labels("helm"), "flux-system"),
            SyncKind::Kustomization => (flux_labels("kustomize"), "flux-system"),
            SyncKind::Application => (tracked_application(metadata, is_applied), "argocd"),
        };

        let [valid_namespace, valid_name] =
            [namespace, name].map(|word| word.filter(|word| is_dns_name(word)));
        (is_applied || name.is_some()).then(|| Self {
            kind,
            namespace: valid_namespace.unwrap_or(usual_namespace).to_owned(),
            name: valid_name.map(str::to_owned),
        })
    }

    /// Such as `applications.argoproj.io/shop`.
    pub(crate) fn subject(&self) -> String {
        format!("{}/{}", self.kind.resource(), self.name.as_deref().unwrap_or("NAME"))
    }

    pub fn set_suspended(&self, target: &Target, is_suspended: bool) -> Op {
        let (subject, patch) = (self.subject(), self.patch(is_suspended, Some(target)));

        // A Kustomization that created this object would remove fields owned by `kubectl`.
        let args =
            ["patch", &subject, "--field-manager", "mqctl", "--type", "merge", "--patch", &patch];
        Op::unchecked(kubectl::call(&self.home(target), &args))
    }

    /// Whether the API server lets the user suspend and resume it.
    pub(crate) fn can_suspend(&self, tools: &Tools, target: &Target) -> bool {
        let patch = self.patch(true, Some(target)).parse().unwrap_or_default();
        let checked = tools.api(&self.home(target)).dry_run_patch(&self.subject(), &patch);
        matches!(checked, Checked::Accepted(_))
    }

    fn home(&self, target: &Target) -> Target {
        Target { namespace: self.namespace.clone(), ..target.clone() }
    }

    /// The command that suspends or resumes it by hand. It names no kube context, because it may be
    /// for somebody else to run, or for another cluster. mqctl resumes an object that was suspended
    /// for a `release` once its brokers are running again.
    pub(crate) fn command(&self, is_suspended: bool, release: Option<&Target>) -> Command {
        let patch = self.patch(is_suspended, release);
        Command::new(["kubectl", "--namespace", &self.namespace, "patch", &self.subject()]).args([
            "--field-manager",
            "mqctl",
            "--type",
            "merge",
            "--patch",
            &patch,
        ])
    }

    /// The command that deletes it, but not the objects that it deployed. Argo CD only deletes
    /// those through a finalizer, and Flux doesn't while it's suspended.
    pub(crate) fn orphan(&self) -> Command {
        let kubectl = Command::new(["kubectl", "--namespace", &self.namespace]);
        let patch = match self.kind {
            SyncKind::Application => json!({"metadata": {"finalizers": null}}),
            SyncKind::Kustomization | SyncKind::HelmRelease => json!({"spec": {"suspend": true}}),
        };

        let disarm = ["patch", &self.subject(), "--type", "merge", "--patch", &patch.to_string()];
        kubectl.clone().args(disarm).and(&kubectl.args(["delete", &self.subject()]))
    }

    /// The equivalent of [`Self::orphan`] for an object that another one would bring back.
    pub(crate) fn how_to_remove_from_git(&self) -> &'static str {
        match self.kind {
            SyncKind::Application => "remove its finalizers there and sync before you remove it",
            SyncKind::Kustomization | SyncKind::HelmRelease => {
                "suspend it there and sync before you remove it"
            }
        }
    }

    fn patch(&self, is_suspended: bool, release: Option<&Target>) -> String {
        let owner = release.filter(|_| is_suspended).map(owner);
        let patch = if self.kind == SyncKind::Application {
            let skip = is_suspended.then_some("true");
            json!({"metadata": {"annotations": {SKIP_RECONCILE: skip, SUSPENDED_FOR: owner}}})
        } else {
            json!({
                "metadata": {"annotations": {SUSPENDED_FOR: owner}},
                "spec": {"suspend": is_suspended.then_some(true)},
            })
        };
        patch.to_string()
    }

    /// Interprets the object as the API server returns it.
    pub(crate) fn state(&self, object: &Value, target: &Target) -> SyncState {
        let Ok(Controls { metadata, spec, operation }) = objects::parse(object) else {
            return SyncState::Unknown;
        };

        let (is_automatic, is_suspended) = if self.kind == SyncKind::Application {
            let is_automatic =
                spec.sync_policy.automated.is_some_and(|it| it.enabled != Some(false));
            (
                is_automatic || operation.is_some(),
                metadata.annotation(SKIP_RECONCILE) == Some("true"),
            )
        } else {
            (true, spec.suspend)
        };

        if is_suspended && metadata.annotation(SUSPENDED_FOR) == Some(&owner(target)) {
            SyncState::SuspendedByMqctl
        } else if is_automatic && !is_suspended {
            SyncState::Active
        } else {
            SyncState::Paused
        }
    }
}

/// The fields of an Argo CD or Flux object that say whether it syncs.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Controls {
    metadata: Metadata,
    spec: ControlsSpec,
    /// Set while Argo CD is syncing.
    operation: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ControlsSpec {
    suspend: bool,
    sync_policy: SyncPolicy,
}

#[derive(Default, Deserialize)]
struct SyncPolicy {
    automated: Option<Automation>,
}

#[derive(Deserialize)]
struct Automation {
    enabled: Option<bool>,
}

/// The Application's namespace and name. Before version 3, Argo CD only set the label that most
/// charts set anyway, so that one counts only if Argo CD `is_applier`.
fn tracked_application(metadata: &Metadata, is_applier: bool) -> (Option<&str>, Option<&str>) {
    let tracking_id = metadata.annotation(TRACKING_ID);
    let name = tracking_id
        .and_then(|id| id.split(':').next())
        .or(metadata.label(ARGO_INSTANCE))
        .or(metadata.label(INSTANCE).filter(|_| is_applier));

    // An Application outside Argo CD's own namespace is tracked as `NAMESPACE_NAME`.
    match name.and_then(|name| name.split_once('_')) {
        Some((namespace, name)) => (Some(namespace), Some(name)),
        None => (None, name),
    }
}

/// Whether Argo CD or Flux recognizes its objects by this label or annotation.
pub(crate) fn is_tracking_key(key: &str) -> bool {
    [INSTANCE, ARGO_INSTANCE, TRACKING_ID].contains(&key) || key.contains(".toolkit.fluxcd.io/")
}

/// The merge patch for an object's metadata that removes both tools' own labels and annotations.
pub(crate) fn without_marks() -> Value {
    let mut metadata = json!({"annotations": {TRACKING_ID: null}, "labels": {ARGO_INSTANCE: null}});
    for group in ["helm", "kustomize"] {
        for key in ["name", "namespace"] {
            metadata["labels"][format!("{group}.toolkit.fluxcd.io/{key}")] = Value::Null;
        }
    }
    metadata
}

fn owner(target: &Target) -> String {
    format!("{}/{}", target.namespace, target.release)
}

impl fmt::Display for SyncObject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tool = if self.kind == SyncKind::Application { "Argo CD" } else { "Flux" };
        match &self.name {
            Some(name) => write!(formatter, "{tool} {:?} `{name}`", self.kind),
            None => write!(formatter, "the release's {tool} {:?}", self.kind),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncState {
    /// It will revert changes or apply the next commit.
    Active,
    /// Someone else suspended it, or it's only synced manually.
    Paused,
    SuspendedByMqctl,
    /// It's in another cluster, the user isn't allowed to read it, or it doesn't list the release.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitSync {
    pub object: SyncObject,
    pub state: SyncState,
    /// Whether mqctl can suspend it if it's active, or resume it if mqctl suspended it.
    pub is_within_reach: bool,
}
