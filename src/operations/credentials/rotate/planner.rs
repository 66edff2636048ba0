//! Rotates the password while the brokers run, or the Erlang cookie with a full shutdown.
//!
//! mqctl's Secret has the new secret beside the old one until all brokers use it. If a run finds
//! one there, an earlier rotation was interrupted, and the run continues with the same secret.

use std::path::PathBuf;
use std::time::Duration;

use super::probe_login;
use super::rotation::NewSecretSource;
use crate::engine::{Action, Condition, Impact, LocalChange, Plan, Step, StepId};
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
use crate::system::units::{count, format_duration};
use crate::text::{mqctl, text};

pub(crate) const ACTIVATE_STEP: StepId = StepId("activate the new secret");

/// The input of the planner.
pub struct RotationInput<'a> {
    /// The release of `state`.
    pub release: &'a Release,
    pub state: &'a Live,
    /// The secret to rotate.
    pub kind: SecretKind,
    /// The secrets that the rotation retires. Empty if an earlier run or step has recorded them.
    pub retires: &'a [(SecretKind, Fingerprint)],
    pub source: NewSecretSource,
    /// The secrets file, if the secret is stored there.
    pub file: Option<PathBuf>,
    /// The path for a backup of the secrets file, if there is to be one.
    pub backup: Option<PathBuf>,
    /// The time limit for the boot.
    pub timeout: Duration,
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

    let next_step = if source == NewSecretSource::NotYetApplied {
        text!["the brokers get it when they start: ", mqctl!["install", name]]
    } else {
        let show = mqctl!["credentials", "show", name, "--reveal"];
        text![format!("the {kind} is rotated.     "), show]
    };

    let mut summary = format!("a new {kind}");
    if kind == SecretKind::ErlangCookie {
        summary.push_str("; requires a full shutdown of all brokers");
    }
    Ok(Plan {
        summary,
        next_steps: vec![next_step],
        timeout: input.timeout,
        ..Plan::new("credentials rotate", release, state, steps)
    })
}

/// Returns the steps that rotate the password while no broker runs.
pub(super) fn before_boot(input: &RotationInput<'_>) -> Vec<Step> {
    let mut write =
        secret_with_both(input).write("new password; the brokers get it after they have booted");
    write.actions.insert(0, LocalChange::UseNextIfUnset(input.kind).into());
    vec![write, activate(input)]
}

/// Returns the steps for a new password while the brokers run.
pub(crate) fn new_password(input: &RotationInput<'_>) -> Result<Vec<Step>, Failure> {
    probe_login::require_none(input.state, input.source)?;

    let Release { profile, target, .. } = input.release;
    let (change, step) = change_password(target, input.state, &profile.credentials.username);

    let mut steps = Vec::from_iter(store_next(input));
    steps.extend([step.run(change), activate(input), finish(input), log_in(input.release)]);
    Ok(steps)
}

/// Returns the steps for a new password if no broker runs. It is stored, and the brokers get it
/// after the next boot.
pub(crate) fn store_pending_password(input: &RotationInput<'_>) -> Vec<Step> {
    store_next(input).into_iter().chain([activate(input)]).collect()
}

fn new_cookie(input: &RotationInput<'_>) -> Result<Vec<Step>, Failure> {
    let mut steps: Vec<Step> = store_next(input).into_iter().collect();
    steps.extend(shut_down(input.state, &Shutdown::NewCookie)?);
    steps.extend([activate(input), finish(input), start(input)?, log_in(input.release)]);
    Ok(steps)
}

/// Returns the step that stores the new secret beside the old one. `None` if an earlier run has
/// done that.
fn store_next(input: &RotationInput<'_>) -> Option<Step> {
    if matches!(input.source, NewSecretSource::Resumed | NewSecretSource::NotYetApplied) {
        return None;
    }

    let kind = input.kind;
    let is_generated = input.source == NewSecretSource::Generated;
    let origin = if is_generated { "generated, 32 characters" } else { "from the profile" };
    let mut step = secret_with_both(input)
        .write(format!("new {kind}: {origin}; stored beside the old one until all brokers use it"))
        .done(format!("new {kind} stored in the Secret"));

    if is_generated {
        // The chart needs a current secret, even if its value is unknown.
        let generate = [LocalChange::Generate(kind.next()), LocalChange::UseNextIfUnset(kind)];
        step.actions.splice(0..0, generate.map(Action::Local));
    }
    Some(step)
}

/// mqctl's Secret with the new secret beside the old one.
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

    let detail = format!("changed through {pod}; open connections stay open");
    let step = Step::changes(format!("password of {user}"), detail)
        .done(format!("the brokers have the new password of {user}"));
    (rabbitmq::login::change_password(user, SecretKind::NextPassword).op(target, &pod), step)
}

/// Lets the broker in this pod take the new password before these steps first wait for a ready pod.
/// If the probes log in with that password, no pod becomes ready without it.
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
        let note = format!("first sets the new password of {user}, which the pods have already");
        step.notes.push(note.into());
        return;
    }
}

/// Returns the step after which mqctl uses the new secret.
pub(super) fn activate(input: &RotationInput<'_>) -> Step {
    let kind = input.kind;
    let activate = LocalChange::ActivateNextSecret { name: kind, file: input.file.clone() };

    let Some(file) = &input.file else {
        let title = format!("the {kind} of the profile");
        return Step::reads(title, "its source already has the new one")
            .id(ACTIVATE_STEP)
            .action(activate);
    };

    let title = secrets_file::title(file, &input.release.profile.path);
    let mut step = Step::changes(&*title, format!("the new {kind} replaces the old one"));
    if let Some(copy) = input.backup.clone() {
        step = step.action(LocalChange::BackUpSecretsFile { file: file.clone(), copy });
    }
    step.id(ACTIVATE_STEP).action(activate).done(format!("{title} rewritten"))
}

fn finish(input: &RotationInput<'_>) -> Step {
    CredentialsSecret::new(input.release, input.state)
        .write(format!("removes the old {}", input.kind))
}

pub(super) fn start(input: &RotationInput<'_>) -> Result<Step, Failure> {
    let step = Step {
        title: "start all brokers".to_owned(),
        detail: format!("with the new cookie, up to {}", format_duration(input.timeout)),
        ..start::start(input.state)?
    };
    Ok(step
        .wait(Condition::AllReady)
        .done(format!("{} ready", count(input.state.size(), "broker"))))
}
