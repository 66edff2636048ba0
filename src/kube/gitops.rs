//! Suspends and resumes the Argo CD or Flux object that syncs a release from Git.
//!
//! Sources: Argo CD documentation, Resource Tracking and Skip Application Reconcile; Flux
//! documentation, Kustomization and `HelmRelease`, "Suspend".

use std::fmt;

use serde_json::{Value, json};

use super::kubectl;
use super::objects::{self, annotation};
use super::op::Op;
use super::target::Target;
use crate::system::process::CommandSpec;
use crate::text::Command;

const SKIP_RECONCILE: &str = "argocd.argoproj.io/skip-reconcile";

/// mqctl only resumes objects where this annotation matches its namespace and release.
const SUSPENDED_FOR: &str = "mqctl/suspended-for";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncKind {
    Application,
    Kustomization,
    HelmRelease,
}

impl SyncKind {
    pub fn resource(self) -> &'static str {
        match self {
            Self::Application => "applications.argoproj.io",
            Self::Kustomization => "kustomizations.kustomize.toolkit.fluxcd.io",
            Self::HelmRelease => "helmreleases.helm.toolkit.fluxcd.io",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncState {
    /// It will revert changes or apply the next commit.
    Active,
    SuspendedByMqctl,
    /// Someone else suspended it, or it's only synced manually.
    Inactive,
    /// It's in another cluster, the user isn't allowed to read or change it, or it doesn't list the
    /// release.
    OutOfReach,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitSync {
    pub kind: SyncKind,
    pub namespace: String,
    pub name: String,
    pub state: SyncState,
}

impl GitSync {
    pub fn read(kind: SyncKind, object: &Value, target: &Target) -> Self {
        let (is_automatic, is_suspended) = if kind == SyncKind::Application {
            let automated = &object["spec"]["syncPolicy"]["automated"];
            let is_automatic = automated.is_object() && automated["enabled"] != false;
            (is_automatic, annotation(object, SKIP_RECONCILE) == Some("true"))
        } else {
            (true, object["spec"]["suspend"] == true)
        };

        let state = match (is_automatic, is_suspended) {
            (_, true) if annotation(object, SUSPENDED_FOR) == Some(&owner(target)) => {
                SyncState::SuspendedByMqctl
            }
            (true, false) => SyncState::Active,
            _ => SyncState::Inactive,
        };
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default().to_owned();
        Self { kind, namespace, name: objects::name(object).to_owned(), state }
    }

    /// Whether a plan that stops all brokers leaves it suspended.
    pub(crate) fn stays_suspended(&self) -> bool {
        matches!(self.state, SyncState::Active | SyncState::SuspendedByMqctl)
    }

    pub fn set_suspended(&self, target: &Target, is_suspended: bool) -> Op {
        Op::unchecked(self.patch(target, is_suspended, &[], kubectl::call))
    }

    /// Succeeds if the user is allowed to suspend it.
    pub fn try_suspension(&self, target: &Target) -> CommandSpec {
        self.patch(target, true, &["--dry-run=server"], kubectl::call)
    }

    pub(crate) fn resume_command(&self, target: &Target) -> Command {
        self.patch(target, false, &[], Target::kubectl)
    }

    /// `kubectl` turns the arguments into a call, or into a command to paste.
    fn patch<T>(
        &self,
        target: &Target,
        is_suspended: bool,
        flags: &[&str],
        kubectl: fn(&Target, &[&str]) -> T,
    ) -> T {
        let owner = is_suspended.then(|| owner(target));
        let mut patch = json!({"metadata": {"annotations": {SUSPENDED_FOR: owner}}});
        if self.kind == SyncKind::Application {
            patch["metadata"]["annotations"][SKIP_RECONCILE] =
                json!(is_suspended.then_some("true"));
        } else {
            patch["spec"] = json!({"suspend": is_suspended.then_some(true)});
        }

        // Use our own field manager, because a Kustomization that created this object would remove
        // fields owned by `kubectl`.
        let object = format!("{}/{}", self.kind.resource(), self.name);
        let patch = patch.to_string();
        let args =
            ["patch", &object, "--field-manager", "mqctl", "--type", "merge", "--patch", &patch];
        let target = Target { namespace: self.namespace.clone(), ..target.clone() };
        kubectl(&target, &[&args, flags].concat())
    }
}

fn owner(target: &Target) -> String {
    format!("{}/{}", target.namespace, target.release)
}

impl fmt::Display for GitSync {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tool = if self.kind == SyncKind::Application { "Argo CD" } else { "Flux" };
        write!(formatter, "{tool} {:?} `{}`", self.kind, self.name.escape_debug())
    }
}
