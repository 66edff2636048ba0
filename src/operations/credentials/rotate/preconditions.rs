//! What has to happen before a rotation. The order matters: an upgrade refuses a secret that the
//! brokers don't have, and a probe that logs in fails as soon as its Secret changes. So a refusal
//! lists all the steps, and changing the secret at its source comes last.

use super::obstacle::{Obstacle, change_source, in_order, location};
use super::planner::RotationInput;
use super::rotation::NewSecretSource;
use super::{dependents, probe_login};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::container::Probe;
use crate::live::credentials::outdated::Outdated;
use crate::live::refusals::{self, refusal};
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{Command, Text, mqctl, text};

/// Checks everything that's known without planning the rotation.
pub(super) fn require_all(
    input: &RotationInput<'_>,
    outdated: Option<Outdated>,
    has_pending_password: bool,
    secrets: &SecretStore,
) -> Result<(), Failure> {
    let RotationInput { release, state, kind, source, .. } = *input;
    if source != NewSecretSource::Resumed {
        refusals::require_all_members(release, state)?;
    }

    let is_password = kind == SecretKind::Password;
    let is_live = source != NewSecretSource::NotYetApplied;
    let probes_log_in = is_password && is_live && probe_login::is_possible(state);

    // Probes that read a changed source explain why no pod is ready.
    let fails_probes =
        probes_log_in && source == NewSecretSource::Profile && state.running().next().is_some();
    let mut earlier = Vec::from_iter(outdated.map(retired_secret));
    if is_live && !fails_probes {
        earlier.extend(not_running(input)?);
    }

    let mut updates = Vec::new();
    if is_password {
        updates.extend(password_reset_on_start(input));
    } else {
        updates.extend(has_pending_password.then(|| pending_password(input)));
        updates.extend(dependents::cookie_in_values(input, secrets));
    }

    // An upgrade won't run during an unfinished rotation.
    let can_upgrade = release.profile.replaces_login_probes() && source != NewSecretSource::Resumed;
    if probes_log_in && !can_upgrade {
        let mut steps: Vec<Text> = earlier.into_iter().map(|it| it.step).collect();
        steps.extend(with_downtime(input));
        return Err(probe_login::failure(state).hint(Text::steps(steps)));
    }
    if probes_log_in {
        // One upgrade takes care of both.
        let message = probe_login::failure(state).message;
        updates = vec![Obstacle::until_upgrade(input, &message, "replace the probes")];
    }

    let obstacles: Vec<&Obstacle> = earlier.iter().chain(&updates).collect();
    let Some(first) = obstacles.first() else { return Ok(()) };
    if updates.is_empty() && earlier.len() == 1 && source != NewSecretSource::Unchanged {
        return Err(first.failure.clone());
    }

    let failure = Failure { hints: vec![in_order(input, &obstacles)], ..first.failure.clone() };
    if probes_log_in && earlier.is_empty() {
        let or = if source == NewSecretSource::Unchanged { "or, with downtime: " } else { "" };
        return Err(failure.hint(text![or, Text::steps(with_downtime(input))]));
    }
    Err(failure)
}

/// The refusal if only the new secret is missing.
pub(super) fn unchanged_source(input: &RotationInput<'_>) -> Failure {
    let (kind, source) = (input.kind, location(input));
    let message = format!("the {kind} comes from {source}, which still contains the current one");
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint("change it there, then run the same command again")
}

fn with_downtime(input: &RotationInput<'_>) -> Vec<Text> {
    let name = &input.release.profile.name;
    if input.source != NewSecretSource::Unchanged {
        return vec![probe_login::with_downtime(input.state)];
    }

    let (rotate, install) = (mqctl!["credentials", "rotate", name], mqctl!["install", name]);
    vec![
        text!["stop the brokers, keeping their volumes: ", mqctl!["delete", name]],
        change_source(input),
        text!["start them with it: ", rotate, " && ", install],
    ]
}

/// The rotation could make that secret valid again.
fn retired_secret(Outdated { problem, hint }: Outdated) -> Obstacle {
    let failure = refusal(ErrorCode::CredMismatch, &problem).hint(hint.clone());
    Obstacle { failure, step: hint, needs_old_secret: false }
}

/// A new password needs a running broker, a new cookie only a StatefulSet.
///
/// # Errors
/// Another operation is unfinished.
fn not_running(input: &RotationInput<'_>) -> Result<Option<Obstacle>, Failure> {
    let RotationInput { release, state, kind, .. } = *input;
    let profile = &release.profile;

    // A cookie rotation stops all brokers itself, and may have been interrupted while they were
    // down.
    let is_cookie = kind == SecretKind::ErlangCookie;
    let started = if is_cookie {
        refusals::require_started(profile, state)
    } else {
        refusals::require_brokers(profile, state)
    };

    let message = format!("cannot change the {kind}: `{}` has no ready broker", profile.release);
    let not_ready = |what: &str, command: Command| {
        let failure = Failure::before_changes(ErrorKind::Mismatch, &message).hint(command.clone());
        (failure, text![what, command])
    };
    let (failure, step) = match started {
        Err(stopped) if stopped.code == Some(ErrorCode::ScaledToZero) => {
            (stopped, text!["start the brokers: ", state.start_command(profile)])
        }
        Err(unfinished) => return Err(unfinished),
        Ok(()) if state.stateful_set.is_none() => {
            not_ready("install it: ", mqctl!["install", profile.name])
        }
        Ok(()) if is_cookie || state.ready().next().is_some() => return Ok(None),
        Ok(()) => not_ready("repair the brokers: ", mqctl!["doctor", profile.name]),
    };
    let needs_old_secret = state.stateful_set.is_none() && state.has_existing_data();
    Ok(Some(Obstacle { failure, step, needs_old_secret }))
}

/// Between taking over a release and its first upgrade, the pods may reset the password from another
/// source on every start.
fn password_reset_on_start(input: &RotationInput<'_>) -> Option<Obstacle> {
    let secret = &input.release.names.secret;
    let pod = input.state.pod_spec().filter(|pod| !pod.uses_secret(secret))?;
    let sets_password = pod.all_containers().any(|container| {
        let hook = container.lifecycle.post_start.as_ref().map(Probe::command);
        let commands = container.command() + &hook.unwrap_or_default();
        commands.contains("change_password") || commands.contains("add_user")
    });

    let message = format!(
        "the pods of `{}` reset the password on every start without using Secret `{secret}`, \
         so the next start would restore the old one",
        input.release.name()
    );
    sets_password.then(|| Obstacle::until_upgrade(input, &message, "make them use it"))
}

/// Rotating the cookie would clear the marker on a password that's pending until the next boot.
fn pending_password(input: &RotationInput<'_>) -> Obstacle {
    let profile = &input.release.profile;
    let message = format!("the brokers of `{}` do not have the new password yet", profile.release);
    Obstacle {
        failure: refusal(ErrorCode::Unfinished, &message),
        step: text!["set that password: ", mqctl!["install", profile.name]],
        needs_old_secret: true,
    }
}
