//! Replaces the password or the Erlang cookie.

use anyhow::Result;

use super::read_to_rotate;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::container::Probe;
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials, outdated};
use crate::live::observe::permissions::{INSTALL_PERMISSIONS, RESTART_PERMISSIONS};
use crate::live::refusals;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::system::secrets_file;
use crate::text::mqctl;
use planner::{RotationInput, rotate};
use rotation::NewSecretSource;

pub(crate) mod abandon;
mod dependent_steps;
pub(crate) mod dependents;
pub mod planner;
mod probe_login;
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
    if kind == SecretKind::ErlangCookie {
        require_no_pending_password(profile, &state)?;
    } else {
        require_password_from_secret(&release, &state)?;
    }

    let is_uninstalled = state.release.is_missing() && state.stateful_set.is_none();
    let is_offline = is_uninstalled && state.secret.is_some() && kind == SecretKind::Password;
    if is_offline && let Some(cluster) = &mut state.secret {
        rotation::drop_finished_password(&local, cluster);
    }

    // Choose the new secret. A resumed rotation ignores the profile, which may still have the old
    // one.
    let is_resumed = state.secret.as_ref().is_some_and(|secret| secret.get(kind.next()).is_some());
    if !is_resumed {
        outdated::require_current(profile, &local.secrets, &state)?;
    }
    let cluster = state.secret.take().unwrap_or_default();
    let mut source = rotation::prepare(&mut local, cluster, kind, state.ready().next().is_some())?;
    require_accepted_by_chart(profile, &local)?;

    // The brokers of a deleted release get a new password from the next installation.
    if is_offline {
        if source == NewSecretSource::Generated {
            local.secrets.insert(kind.next(), Secret::generate()?);
        }
        source = NewSecretSource::NotYetApplied;
    }
    let waits_for_boot = source == NewSecretSource::NotYetApplied;
    if !waits_for_boot {
        require_running(&release, &state, kind)?;
    }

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
        timeout: context.timeout_or(profile.timeouts.boot),
    };

    let mut plan = rotate(&input)?;
    dependents::add(context, &input, &mut plan, &mut local.secrets)?;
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

/// Refuses a new password if the pods reset it from another source on every start. This happens
/// between taking over a release and its first upgrade.
fn require_password_from_secret(release: &Release, state: &ClusterState) -> Result<(), Failure> {
    let secret = &release.names.secret;
    let Some(pod) = state.pod_spec().filter(|pod| !pod.uses_secret(secret)) else { return Ok(()) };

    let sets_password = pod.all_containers().any(|container| {
        let hook = container.lifecycle.post_start.as_ref().map(Probe::command);
        let commands = container.command() + &hook.unwrap_or_default();
        commands.contains("change_password") || commands.contains("add_user")
    });
    if !sets_password {
        return Ok(());
    }

    let message = format!(
        "the pods of `{}` reset the password on every start without using Secret `{secret}`, \
         so the next start would restore the old one",
        release.name()
    );
    let hint = mqctl!["upgrade", release.profile.name].comment("then run the same command again");
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint))
}

/// Refuses a new Erlang cookie while the Secret holds a password that is pending until the next
/// boot. The rotation would clear the pending marker.
fn require_no_pending_password(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if state.secret.as_ref().is_none_or(|secret| secret.get(SecretKind::NextPassword).is_none()) {
        return Ok(());
    }

    let message = format!("the brokers of `{}` do not have the new password yet", profile.release);
    let install = mqctl!["install", profile.name].comment("then run the same command again");
    Err(refusals::refusal(ErrorCode::Unfinished, &message).hint(install))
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

/// Checks that the brokers can take the new secret. A new password needs a running broker, a new
/// cookie only a StatefulSet.
fn require_running(release: &Release, state: &ClusterState, kind: SecretKind) -> Result<()> {
    let profile = &release.profile;

    // A cookie rotation stops all brokers itself, and may have been interrupted while they were
    // down.
    let is_cookie = kind == SecretKind::ErlangCookie;
    if is_cookie {
        refusals::require_started(profile, state)?;
    } else {
        refusals::require_brokers(profile, state)?;
    }

    let hint = match state.stateful_set {
        None => mqctl!["install", profile.name],
        Some(_) if !is_cookie && state.ready().next().is_none() => mqctl!["doctor", profile.name],
        Some(_) => return Ok(()),
    };
    let message = format!("cannot change the {kind}: `{}` has no ready broker", profile.release);
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into())
}
