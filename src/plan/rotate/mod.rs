//! Rotates the password while the brokers run, or the Erlang cookie with a full shutdown. Pure.
//!
//! mqctl's Secret has the new secret beside the old one until all brokers use it. If a run finds one there, an earlier
//! rotation was interrupted, and the run continues with the same secret.

use std::path::PathBuf;
use std::time::Duration;

use super::install::log_in;
use super::retire_secrets::retire;
use super::{Action, Condition, Impact, Plan, Step, delete};
use crate::cluster::ClusterState;
use crate::cluster::probe_login::{self, PasswordDelivery, ProbeLogin};
use crate::credentials::rotation::NewSecretSource;
use crate::plan::credentials_secret::CredentialsSecret;
use crate::profile::Release;
use crate::tools::process::CommandSpec;
use crate::tools::secret::{Fingerprint, SecretKind};
use crate::tools::target::Target;
use crate::tools::units::{format_brokers, format_duration};
use crate::tools::{kubectl, rabbitmq, secrets_file};

pub(crate) mod dependents;
mod with_probe_login;

/// The input of the planner.
pub struct RotationInput<'a> {
    pub release: &'a Release,
    pub state: &'a ClusterState,
    /// The secret to rotate.
    pub what: SecretKind,
    /// The secrets that the rotation retires. Empty if an earlier run or step has recorded them.
    pub retires: &'a [(SecretKind, Fingerprint)],
    /// The origin of the new secret.
    pub next: NewSecretSource,
    /// The secrets file, if the secret is stored there.
    pub file: Option<PathBuf>,
    /// The path for a backup of the secrets file, if there is to be one.
    pub backup: Option<PathBuf>,
    /// The time limit for the boot.
    pub timeout: Duration,
}

/// Plans a rotation, or the rest of an interrupted one.
pub fn rotate(input: &RotationInput<'_>) -> Plan {
    let steps = match (input.next, input.what) {
        (NewSecretSource::NotYetApplied, _) => before_boot(input),
        (_, SecretKind::Password) => new_password(input),
        _ => new_cookie(input),
    };
    plan(input, retire(input.release, input.state, input.retires).into_iter().chain(steps).collect())
}

fn before_boot(input: &RotationInput<'_>) -> Vec<Step> {
    let mut write = write_secret(input, "new password; the brokers get it after they have booted", true, None);
    write.actions.insert(0, Action::UseNextIfUnset(input.what));
    vec![write, activate(input)]
}

/// Returns the steps for a new password while the brokers run. The brokers get it first, unless the pods' probes log in
/// with the password and would fail.
pub(super) fn new_password(input: &RotationInput<'_>) -> Vec<Step> {
    if let Some(delivery) = probe_password(input) {
        return with_probe_login::new_password(input, &delivery);
    }
    let (call, step) =
        change_password_call(&input.release.target, input.state, &input.release.profile.credentials.username);
    let steps = [step.run(call), activate(input), finish(input), log_in(input.release)];
    store_next(input).into_iter().chain(steps).collect()
}

/// Returns which password the pods' probes log in with, if they log in.
pub(crate) fn probe_login(release: &Release, state: &ClusterState) -> Option<ProbeLogin> {
    let keys = release.profile.password_keys();
    probe_login::find_probe_login(state.pod_spec()?, &release.names.container, &keys, &release.names.secret)
}

/// Returns how the pods get the password for their probes, if it comes from mqctl's Secret.
fn probe_password(input: &RotationInput<'_>) -> Option<PasswordDelivery> {
    let own = &input.release.names.secret;
    probe_login(input.release, input.state).filter(|found| found.secret == *own).map(|found| found.delivery)
}

/// Returns the steps for a new password if no broker runs. It is stored, and the brokers get it after the next boot.
pub(super) fn store_pending_password(input: &RotationInput<'_>) -> Vec<Step> {
    store_next(input).into_iter().chain([activate(input)]).collect()
}

fn new_cookie(input: &RotationInput<'_>) -> Vec<Step> {
    let mut steps: Vec<Step> = store_next(input).into_iter().collect();
    steps.extend(delete::stop(&input.release.target, input.state));
    steps.extend([activate(input), finish(input), start(input), log_in(input.release)]);
    steps
}

fn plan(input: &RotationInput<'_>, steps: Vec<Step>) -> Plan {
    let (name, what) = (&input.release.profile.name, input.what);
    let how = match probe_password(input).filter(|_| input.next != NewSecretSource::NotYetApplied) {
        _ if what == SecretKind::ErlangCookie => "; requires a full shutdown of all brokers",
        Some(PasswordDelivery::Variable) => "; pods restart one by one, because their probes log in",
        Some(PasswordDelivery::File(_)) => "; pods keep running, and their probes read it from a file",
        None => "",
    };
    let stop_order =
        delete::stop_order_warning(input.release, input.state).filter(|_| what == SecretKind::ErlangCookie);
    Plan {
        summary: format!("a new {what}{how}"),
        next_steps: vec![match input.next {
            NewSecretSource::NotYetApplied => format!("the brokers get it when they start: mqctl install {name}"),
            _ => format!("the {what} is rotated.     mqctl credentials show {name} --reveal"),
        }],
        warnings: stop_order.into_iter().collect(),
        timeout: input.timeout,
        ..Plan::new("credentials rotate", input.release, input.state, steps)
    }
}

/// Returns the step that stores the new secret beside the old one. `None` if an earlier run has done that.
fn store_next(input: &RotationInput<'_>) -> Option<Step> {
    if matches!(input.next, NewSecretSource::Resumed | NewSecretSource::NotYetApplied) {
        return None;
    }
    let detail = format!("{}; stored beside the old one until all brokers use it", new_secret(input));
    Some(generated(input, write_secret(input, &detail, true, None)))
}

fn new_secret(input: &RotationInput<'_>) -> String {
    let origin = match input.next {
        NewSecretSource::Generated => "generated, 32 characters",
        NewSecretSource::Profile => "from the profile",
        NewSecretSource::Resumed | NewSecretSource::NotYetApplied => "from the interrupted rotation",
    };
    format!("new {}: {origin}", input.what)
}

/// Adds the actions that generate the secret, before the action that writes it.
fn generated(input: &RotationInput<'_>, step: Step) -> Step {
    let mut step = step.done(format!("new {} stored in the Secret", input.what));
    if input.next == NewSecretSource::Generated {
        // The chart needs a current secret, even if its value is unknown.
        step.actions.splice(0..0, [Action::Generate(input.what.next()), Action::UseNextIfUnset(input.what)]);
    }
    step
}

/// Returns the step that writes mqctl's Secret. `with_next`: it also contains the new secret. `ahead`: see
/// [`CredentialsSecret::ahead`].
fn write_secret(input: &RotationInput<'_>, detail: &str, with_next: bool, ahead: Option<&[String]>) -> Step {
    let next = with_next.then(|| input.what.next());
    CredentialsSecret { next, ahead, ..CredentialsSecret::new(input.release, input.state) }.write(detail)
}

/// Returns the command that changes the password in the broker, and the step for it. Open connections stay open,
/// because RabbitMQ only checks the password when a connection starts.
pub(super) fn change_password_call(target: &Target, state: &ClusterState, user: &str) -> (CommandSpec, Step) {
    let pod =
        state.ready().chain(state.running()).next().map_or_else(|| format!("{}-0", target.stateful_set), str::to_owned);
    let call = rabbitmq::change_password(user).on(target, &pod);
    let detail = format!("changed through {pod}; open connections stay open");
    let step = Step::changes(format!("password of {user}"), detail);
    (call, step.done(format!("the brokers have the new password of {user}")))
}

/// Lets the broker in this pod take the new password before these steps first wait for a ready pod. If the probes log
/// in with that password, no pod becomes ready without it.
pub(crate) fn set_password_before_ready(steps: &mut [Step], release: &Release, pod: &str) {
    let user = &release.profile.credentials.username;
    let waits = |action: &Action| matches!(action, Action::Wait(Condition::Ready(_) | Condition::AllReady));
    for step in steps {
        let Some(place) = step.actions.iter().position(waits) else { continue };
        let call = rabbitmq::change_password(user).on(&release.target, pod);
        step.actions.insert(place, Action::Wait(Condition::AcceptedByBootingNode(call)));
        step.impact = step.impact.max(Impact::Modifying);
        step.notes.push(format!("first sets the new password of {user}, which the pods have already"));
        return;
    }
}

fn activate(input: &RotationInput<'_>) -> Step {
    let (what, action) = (input.what, Action::ActivateNextSecret { name: input.what, file: input.file.clone() });
    let Some(file) = &input.file else {
        let title = format!("the {what} of the profile");
        return Step::reads(title, "its source already has the new one").action(action);
    };
    let name = secrets_file::title(file, &input.release.profile.path);
    let mut step = Step::changes(&*name, format!("the new {what} replaces the old one"));
    if let Some(copy) = input.backup.clone() {
        step = step.action(Action::BackUpSecretsFile { file: file.clone(), copy });
    }
    step.action(action).done(format!("{name} rewritten"))
}

fn finish(input: &RotationInput<'_>) -> Step {
    write_secret(input, &format!("removes the old {}", input.what), false, None)
}

fn start(input: &RotationInput<'_>) -> Step {
    let count = input.release.profile.replicas;
    let detail = format!("with the new cookie, up to {}", format_duration(input.timeout));
    Step::changes("start all brokers", detail)
        .run(kubectl::scale(&input.release.target, count))
        .wait(Condition::AllReady)
        .done(format!("{} ready", format_brokers(count)))
}
