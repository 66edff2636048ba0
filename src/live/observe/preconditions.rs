//! Rejects a change up front if the user is missing a permission or the namespace is being deleted.

use std::collections::BTreeSet;

use anyhow::Result;

use super::permissions::{
    INSTALL_PERMISSIONS, OPERATOR_PERMISSIONS, RECREATE_PERMISSIONS, RESTART_PERMISSIONS,
};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::{Kind, Permission};
use crate::kube::op::{Needs, Op};
use crate::kube::permissions;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::StoredJournal;
use crate::live::state::ClusterState;
use crate::text::Text;

/// Checks the preconditions for any change that creates objects. The permissions to recreate a
/// StatefulSet are checked later, if the plan needs them.
///
/// # Errors
/// The namespace is being deleted, or permissions are missing.
pub(crate) fn require_can_change(state: &ClusterState, target: &Target) -> Result<()> {
    require_active_namespace(state, target)?;
    refuse_without(&state.denied, target, |permission| {
        !is_one_of(&RECREATE_PERMISSIONS, permission)
    })
}

/// Checks the preconditions for any secret rotation. The permissions to restart brokers are checked
/// later, if the plan needs them.
///
/// # Errors
/// See `require_can_change`.
pub(crate) fn require_can_rotate(state: &ClusterState, target: &Target) -> Result<()> {
    require_active_namespace(state, target)?;
    refuse_without(&state.denied, target, |permission| !is_one_of(&RESTART_PERMISSIONS, permission))
}

/// Refuses to continue without the journal, which may hold the only copy of the StatefulSet.
///
/// # Errors
/// The user isn't allowed to read it.
pub(crate) fn require_readable_journal(live: &Live) -> Result<()> {
    if live.stored_journal != StoredJournal::Unknown {
        return Ok(());
    }
    Err(not_permitted(live.target(), &["get configmaps"]).into())
}

/// # Errors
/// At least one permission is missing. The error lists all of them.
pub(crate) fn require_permissions(state: &ClusterState, target: &Target) -> Result<()> {
    refuse_without(&state.denied, target, |_| true)
}

/// Checks only the permissions in `needed`. For example, strategy-specific permissions don't matter
/// until a recovery strategy is chosen.
///
/// # Errors
/// See `require_permissions`.
pub(crate) fn require_permissions_in(
    needed: &[Permission],
    state: &ClusterState,
    target: &Target,
) -> Result<()> {
    refuse_without(&state.denied, target, |permission| is_one_of(needed, permission))
}

/// Checks only the permissions that a plan's calls need.
///
/// # Errors
/// See `require_permissions`.
pub(crate) fn require_permissions_for(
    ops: impl Iterator<Item = Op>,
    denied: &[String],
    target: &Target,
) -> Result<()> {
    let mut needed = Vec::new();
    for op in ops {
        match op.needs() {
            Needs::Permissions(permissions) => needed.extend(permissions),
            Needs::AllObjectsOfChart => {
                needed.extend(INSTALL_PERMISSIONS.iter().chain(&OPERATOR_PERMISSIONS));
            }
        }
    }

    refuse_without(denied, target, |permission| is_one_of(&needed, permission))
}

/// # Errors
/// One of the `denied` permissions is needed by every Helm deploy, or is among the `additional` ones.
pub(crate) fn require_helm_permissions(
    denied: &[String],
    additional: &[Permission],
    target: &Target,
) -> Result<()> {
    let needed = [&INSTALL_PERMISSIONS[..], &OPERATOR_PERMISSIONS, additional].concat();
    refuse_without(denied, target, |permission| is_one_of(&needed, permission))
}

/// Kubernetes won't create objects in a namespace that is being deleted.
///
/// # Errors
/// The namespace is being deleted. The message says what the deletion is waiting for. The exit code
/// is 75, because a retry can succeed once it's gone.
fn require_active_namespace(state: &ClusterState, target: &Target) -> Result<()> {
    let Some(blockers) = &state.namespace_deletion else { return Ok(()) };

    let mut text = format!("namespace `{}` is being deleted", target.namespace);
    if !blockers.is_empty() {
        text += &format!(" ({blockers})");
    }

    let namespace = Kind::Namespace.named(&target.namespace).to_string();
    let wait = target.kubectl(&["wait", "--for=delete", &namespace, "--timeout=5m"]);
    Err(Failure::before_changes(ErrorKind::TimedOut, text)
        .hint(wait.comment("then try again"))
        .code(ErrorCode::Namespace)
        .into())
}

fn refuse_without(
    denied: &[String],
    target: &Target,
    is_needed: impl Fn(&str) -> bool,
) -> Result<()> {
    let mut seen = BTreeSet::new();
    let mut missing: Vec<&str> = denied.iter().map(String::as_str).collect();
    missing.retain(|denied| is_needed(denied) && seen.insert(*denied));
    if missing.is_empty() {
        return Ok(());
    }
    Err(not_permitted(target, &missing).into())
}

fn not_permitted(target: &Target, missing: &[&str]) -> Failure {
    let text =
        format!("missing permissions in namespace `{}`: {}", target.namespace, missing.join(", "));
    let mut failure = Failure::before_changes(ErrorKind::PermissionDenied, text)
        .hint(target.kubectl(&["auth", "can-i", "--list"]))
        .code(ErrorCode::Rights);

    if missing.iter().all(|permission| permission.contains("networkpolicies")) {
        let setting = Text::setting("values: {networkPolicy: {enabled: false}}");
        failure = failure.hint(setting.comment("in the profile"));
    }
    failure
}

/// `description` looks like `create statefulsets`.
fn is_one_of(list: &[Permission], description: &str) -> bool {
    list.iter().any(|permission| permissions::describe(permission) == description)
}
