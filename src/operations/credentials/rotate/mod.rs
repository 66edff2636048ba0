//! Replaces the password or the Erlang cookie.

use anyhow::Result;

use super::{read_to_rotate, store};
use crate::context::Context;
use crate::engine::Plan;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::outdated::Outdated;
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::live::observe::permissions::{INSTALL_PERMISSIONS, RESTART_PERMISSIONS};
use crate::profile::{Profile, Release};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::system::secrets_file;
use crate::text::mqctl;
use planner::{RotationInput, rotate};
use rotation::NewSecretSource;

pub(crate) mod abandon;
mod dependent_steps;
pub(crate) mod dependents;
mod obstacle;
pub mod planner;
mod preconditions;
pub(super) mod probe_login;
pub(crate) mod rotation;

/// Plans a rotation, or the rest of an interrupted one, and returns the secrets that it needs.
pub(crate) fn prepare(
    context: &Context,
    release: &Release,
    kind: SecretKind,
) -> Result<(Plan, SecretStore)> {
    let profile = &release.profile;

    // Read the secrets and the release, and check that the chart passes a new secret on.
    if kind == SecretKind::ErlangCookie {
        require_cookie_from_secret(profile)?;
    }
    context.require_tools()?;
    let mut local = credentials::without_fallback(context, profile)?;
    let permissions = [&INSTALL_PERMISSIONS[..], &RESTART_PERMISSIONS].concat();
    let mut state = read_to_rotate(context, release, &permissions)?;
    let release = state.release().clone();

    let is_uninstalled = state.release.is_missing() && state.stateful_set.is_none();
    let is_offline = is_uninstalled && state.secret.is_some() && kind == SecretKind::Password;
    if is_offline && let Some(cluster) = &mut state.secret {
        rotation::drop_finished_password(&local, cluster);
    }

    // Choose the new secret. A resumed rotation ignores the profile, which may still have the old
    // one.
    let is_pending = |next| state.secret.as_ref().is_some_and(|secret| secret.get(next).is_some());
    let (is_resumed, has_pending_password) =
        (is_pending(kind.next()), is_pending(SecretKind::NextPassword));
    let outdated = Outdated::find(profile, &local.secrets, &state).filter(|_| !is_resumed);
    let cluster = state.secret.take().unwrap_or_default();
    if outdated.is_some() && local.secrets.get(kind).is_some_and(|it| state.retired.contains(it)) {
        // It differs from the cluster's, but that doesn't make it the new secret.
        drop(local.secrets.remove(kind));
    }
    let mut source = rotation::prepare(&mut local, cluster, kind, state.ready().next().is_some());
    let is_unchanged = source == NewSecretSource::Unchanged;
    local.secrets.values.add_missing(&state.secret_values);
    require_accepted_by_chart(profile, &local)?;

    // The brokers of a deleted release get a new password from the next installation.
    if is_offline {
        if source == NewSecretSource::Generated {
            local.secrets.insert(kind.next(), Secret::generate()?);
        }
        source = NewSecretSource::NotYetApplied;
    }
    let waits_for_boot = source == NewSecretSource::NotYetApplied;

    let file = match local.origin(kind) {
        CredentialOrigin::Profile(_) => None,
        _ => Some(local.file.clone()),
    };
    let backup = match &file {
        Some(file) if waits_for_boot => secrets_file::backup_path(file),
        _ => None,
    };
    let retires = match local.secrets.get(kind) {
        Some(old) if !is_resumed => vec![(kind, old.fingerprint())],
        _ => Vec::new(),
    };
    let input = RotationInput {
        release: &release,
        state: &state,
        kind,
        retires: &retires,
        source,
        file,
        backup,
    };

    // Nobody should change the source for a rotation that would then be refused.
    preconditions::require_all(&input, outdated, has_pending_password, &local.secrets)?;
    let mut plan = rotate(&input)?;
    plan.begin_with(store::keep_inherited(&local, &[kind], true));
    dependents::add(context, &input, &mut plan, &mut local.secrets)?;
    if is_unchanged {
        plan.require_permissions()?;
        return Err(preconditions::unchanged_source(&input).into());
    }
    if is_offline {
        // Pods must start with the new password, and nothing will log in with the old one.
        drop(local.secrets.remove(kind));
    }
    Ok((plan, local.secrets))
}

/// Refuses a new Erlang cookie if the chart never passes it to the brokers.
fn require_cookie_from_secret(profile: &Profile) -> Result<()> {
    let Some(family) = profile.family_that_keeps_first_cookie() else { return Ok(()) };
    let message = format!(
        "`{family}` charts only write the Erlang cookie to a volume once, so the brokers \
         would never get a new one"
    );
    let hint =
        mqctl!["credentials", "rotate", profile.name].comment("changes the password instead");
    Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into())
}

/// Refuses a new password that the chart would mangle the next time a pod starts.
fn require_accepted_by_chart(profile: &Profile, local: &ResolvedCredentials) -> Result<()> {
    if let Some(password) = local.secrets.get(SecretKind::NextPassword)
        && let Some(problem) = profile.password_problem(password)
    {
        let message = format!("`credentials.password`: {problem}");
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).into());
    }
    Ok(())
}
