//! Rotates the password on running brokers, or the Erlang cookie with a full shutdown.
//!
//! mqctl's Secret holds both the old and the new secret until all brokers use the new one. If a run
//! finds both, an earlier rotation was interrupted, and it resumes with the same new secret.

use std::path::PathBuf;

use super::probe_login;
use super::rotation::NewSecretSource;
use crate::engine::{Action, Condition, Impact, LocalChange, Plan, Step, StepId, Verb};
use crate::error::Failure;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::state::ClusterState;
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::shutdown::{Shutdown, shut_down};
use crate::operations::brokers::start;
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::credentials::retire_secrets::retire;
use crate::profile::Release;
use crate::rabbitmq;
use crate::system::secret::{Fingerprint, SecretKind};
use crate::system::secrets_file;
use crate::system::units::format_duration;
use crate::text::{mqctl, text};

pub(crate) const ACTIVATE_STEP: StepId = StepId("activate the new secret");

pub struct RotationInput<'a> {
    /// The release that `state` describes.
    pub release: &'a Release,
    pub state: &'a Live,
    /// The secret to rotate.
    pub kind: SecretKind,
    /// The secrets that the rotation retires. Empty if an earlier run or step has recorded them.
    pub retires: &'a [(SecretKind, Fingerprint)],
    pub source: NewSecretSource,
    /// The secrets file, if the secret is stored there.
    pub file: Option<PathBuf>,
    /// Where to back up the secrets file, if it needs a backup.
    pub backup: Option<PathBuf>,
}

/// Plans a rotation, or the rest of an interrupted one.
///
/// # Errors
/// Brokers would have to stop and would lose their data, or their probes log in.
pub fn rotate(input: &RotationInput<'_>) -> Result<Plan, Failure> {
    let RotationInput { release, state, kind, source, .. } = *input;
    let name = &release.profile.name;

    let mut steps = Vec::from_iter(retire(release, state, input.retires));
    steps.extend(match (source, kind) {
        (NewSecretSource::NotYetApplied, _) => before_boot(input),
        (_, SecretKind::Password) => new_password(input)?,
        _ => new_cookie(input)?,
    });

    let (result, next) = if source == NewSecretSource::NotYetApplied {
        (format!("The brokers will get the new {kind} when they start."), mqctl!["install", name])
    } else {
        (format!("Rotated the {kind}."), mqctl!["credentials", "show", name, "--reveal"])
    };

    let mut summary = format!("Rotate the {kind}");
    if kind == SecretKind::ErlangCookie {
        summary.push_str(" (requires a full shutdown)");
    }
    Ok(Plan {
        summary,
        next_steps: vec![result.into(), text!["Next: ", next]],
        ..Plan::new("credentials rotate", release, state, steps)
    })
}

/// The steps that rotate the password while no broker is running.
pub(super) fn before_boot(input: &RotationInput<'_>) -> Vec<Step> {
    let mut write =
        secret_with_both(input).write("new password, applied once the brokers have booted");
    write.actions.insert(0, LocalChange::UseNextIfUnset(input.kind).into());
    vec![write, activate(input)]
}

/// The steps that set a new password on running brokers.
pub(crate) fn new_password(input: &RotationInput<'_>) -> Result<Vec<Step>, Failure> {
    probe_login::require_none(input.state)?;

    let Release { profile, target, .. } = input.release;
    let (change, step) = change_password(target, input.state, &profile.credentials.username);

    let mut steps = Vec::from_iter(store_next(input));
    steps.extend([step.run(change), activate(input), finish(input), log_in(input.release)]);
    Ok(steps)
}

/// The steps that store a new password while no broker is running. It's applied after the next
/// boot.
pub(crate) fn store_pending_password(input: &RotationInput<'_>) -> Vec<Step> {
    store_next(input).into_iter().chain([activate(input)]).collect()
}

fn new_cookie(input: &RotationInput<'_>) -> Result<Vec<Step>, Failure> {
    let mut steps: Vec<Step> = store_next(input).into_iter().collect();
    steps.extend(shut_down(input.state, &Shutdown::NewCookie)?);
    steps.extend([activate(input), finish(input), start(input)?, log_in(input.release)]);
    Ok(steps)
}

/// The step that stores the new secret alongside the old one, unless an earlier run already did.
fn store_next(input: &RotationInput<'_>) -> Option<Step> {
    if matches!(input.source, NewSecretSource::Resumed | NewSecretSource::NotYetApplied) {
        return None;
    }

    let kind = input.kind;
    let is_generated = input.source == NewSecretSource::Generated;
    let origin = if is_generated { "generated, 32 characters" } else { "from the profile" };
    let mut step = secret_with_both(input)
        .write(format!("adds the new {kind} ({origin})"))
        .done(format!("Stored the new {kind} in the Secret"));

    if is_generated {
        // The chart needs a current secret, even if its value is unknown.
        let generate = [LocalChange::Generate(kind.next()), LocalChange::UseNextIfUnset(kind)];
        step.actions.splice(0..0, generate.map(Action::Local));
    }
    Some(step)
}

/// mqctl's Secret with both the old and the new secret.
fn secret_with_both<'a>(input: &RotationInput<'a>) -> CredentialsSecret<'a> {
    CredentialsSecret {
        next: Some(input.kind.next()),
        ..CredentialsSecret::new(input.release, input.state)
    }
}

/// Returns the command that changes the password in the broker, and the step for it. Open
/// connections stay open, because RabbitMQ only checks the password when a connection starts.
pub(crate) fn change_password(target: &Target, state: &ClusterState, user: &str) -> (Op, Step) {
    let pod = state
        .ready()
        .chain(state.running())
        .next()
        .map_or_else(|| format!("{}-0", target.stateful_set), str::to_owned);

    let detail = format!("via {pod}; existing connections stay open");
    let step = Step::changes(Verb::CHANGE, format!("the password for `{user}`"), detail);
    (rabbitmq::login::change_password(user, SecretKind::NextPassword).op(target, &pod), step)
}

/// Sets the new password on this pod's broker before any of these steps waits for a ready pod. If
/// the probes log in with that password, no pod can become ready until it's set.
pub(crate) fn set_password_before_ready(steps: &mut [Step], release: &Release, pod: &str) {
    let user = &release.profile.credentials.username;

    for step in steps {
        let first_wait = step.actions.iter().position(|action| {
            matches!(action, Action::Wait(Condition::Ready(_) | Condition::AllReady))
        });
        let Some(position) = first_wait else { continue };

        let change = rabbitmq::login::change_password(user, SecretKind::NextPassword)
            .op(&release.target, pod);
        step.actions.insert(position, Action::RepeatWhileBooting(change));
        step.impact = step.impact.max(Impact::Modifying);
        let note = format!(
            "The new password for {user} will be set first, because the pods already use it"
        );
        step.notes.push(note.into());
        return;
    }
}

/// Returns the step after which mqctl uses the new secret.
pub(super) fn activate(input: &RotationInput<'_>) -> Step {
    let kind = input.kind;
    let activate = LocalChange::ActivateNextSecret { name: kind, file: input.file.clone() };

    let Some(file) = &input.file else {
        return Step::reads(Verb::SWITCH, format!("to the new {kind}"), "its source is up to date")
            .id(ACTIVATE_STEP)
            .action(activate);
    };

    let object = secrets_file::title(file, &input.release.profile.path);
    let mut step = Step::changes(Verb::UPDATE, object, format!("replaces the old {kind}"));
    if let Some(copy) = input.backup.clone() {
        step = step.action(LocalChange::BackUpSecretsFile { file: file.clone(), copy });
    }
    step.id(ACTIVATE_STEP).action(activate)
}

fn finish(input: &RotationInput<'_>) -> Step {
    CredentialsSecret::new(input.release, input.state)
        .write(format!("removes the old {}", input.kind))
}

pub(super) fn start(input: &RotationInput<'_>) -> Result<Step, Failure> {
    let limit = format_duration(input.release.profile.timeouts.boot);
    let step = Step {
        detail: format!("with the new cookie, up to {limit}"),
        ..start::start(input.state)?
    };
    Ok(step.wait(Condition::AllReady).done(start::brokers_ready(input.state.size())))
}
