//! Plans `mqctl stop` and `mqctl start`. They stop the brokers of a release for a while, and keep everything else of
//! it. Pure.

use std::slice;
use std::time::Duration;

use super::credentials_secret::CredentialsSecret;
use super::install::{log_in, withdraw_announcement};
use super::lint::{self, LintWarning};
use super::preconditions::{deletes_volumes, refusal, require_installed};
use super::{Condition, Plan, Step, delete, rollout, store_credentials};
use crate::chart::ResourceNames;
use crate::cluster::{ClusterState, StatefulSet};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::{Profile, Release};
use crate::tools::kubectl;
use crate::tools::kubectl::stop_note::StopNote;
use crate::tools::secret::SecretKind;
use crate::tools::target::Target;
use crate::tools::units::format_brokers;

/// The input of both planners. `state` contains all pods of the release, including those beyond the profile's
/// replicas.
pub(crate) struct StopInput<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// The time limit for each wait.
    pub(crate) timeout: Duration,
}

/// Plans a stop. `user` and `now` (RFC 3339) are noted on the StatefulSet.
///
/// # Errors
/// There is no StatefulSet, a recovery is not finished, or the data would not survive.
pub(crate) fn stop(input: &StopInput<'_>, user: String, now: String) -> Result<Plan, Failure> {
    let StopInput { release, state, timeout } = *input;
    let Release { profile, target, .. } = release;
    let set = require_installed(input.release, state)?;
    let forecast = lint::of_profile(release, slice::from_ref(&set.manifest));
    let forecast = lint::beside(forecast, state, release);
    let brokers = delete::stop(target, state);
    if let Some(loss) = loss(input, set, &forecast).filter(|_| !brokers.is_empty()) {
        return Err(loss);
    }
    let mut steps: Vec<Step> = Vec::new();
    if !brokers.is_empty() && set.stopped.is_none() {
        steps.push(note(target, &StopNote::new(replicas(input, set), set.generation, now, user)));
    }
    steps.extend(brokers);
    if steps.is_empty() {
        steps.extend(wait_for_pods(state));
    }
    // On Mnesia the broker that stopped last boots alone. Khepri needs a majority, also after an ordered stop.
    let deadlock = forecast.iter().filter(|one| one.code == ErrorCode::KhepriLeader && !steps.is_empty());
    let warnings = deadlock.map(LintWarning::in_one_line).chain(delete::stop_order_warning(release, state)).collect();
    Ok(Plan {
        summary: "stop all brokers; keeps release, volumes, Secrets and Services".to_owned(),
        warnings,
        no_change_message: "nothing to change: no broker runs".to_owned(),
        next_steps: vec![format!("{} is stopped and keeps its data.   mqctl start {}", target.release, profile.name)],
        timeout,
        ..Plan::new("stop", release, state, steps)
    })
}

/// Plans a start, with as many replicas as before the stop.
///
/// # Errors
/// There is no StatefulSet, a recovery is not finished, or the operator has stopped the brokers.
pub(crate) fn start(input: &StopInput<'_>) -> Result<Plan, Failure> {
    let StopInput { state, timeout, .. } = *input;
    let set = require_installed(input.release, state)?;
    if state.is_stopped_by_operator() {
        let text = format!("the RabbitmqCluster `{}` has zero replicas", input.release.name());
        let hint = format!("mqctl upgrade {}   # restores the replicas of the profile", input.release.profile.name);
        return Err(refusal(ErrorCode::Operator, &text).hint(hint));
    }
    let replicas = replicas(input, set);
    // The profile may have another number of replicas by now. An upgrade applies that.
    let release = &Release::new(Profile { replicas, ..input.release.profile.clone() }, input.release.target.clone());
    let Release { profile, target, names } = release;
    let brokers = format_brokers(replicas);
    if set.replicas == 0 {
        require_data(input, set, names)?;
    }
    let mut steps: Vec<Step> = withdraw_announcement(target, state).into_iter().collect();
    if replicas != set.replicas {
        steps.push(scale(target, set, replicas));
    }
    if state.secret.as_ref().is_some_and(|secret| secret.get(SecretKind::NextPassword).is_some()) {
        steps.extend(store_credentials::apply_password(&CredentialsSecret::new(release, state), state));
    }
    if !steps.is_empty() || !set.all_ready() || state.is_operator_paused() {
        let (title, detail) = rollout::describe_boot(&rollout::unready(state, names), names, timeout);
        steps.push(Step::reads(title, detail).wait(Condition::AllReady).done(format!("{brokers} ready")));
        steps.push(log_in(release));
    }
    let without_data = state.without_volume(names).filter(|_| set.replicas == 0);
    let name = &profile.name;
    Ok(Plan {
        warnings: without_data.into_iter().collect(),
        summary: set.stopped.as_ref().map_or_else(|| format!("start {brokers}"), |stopped| format!("start; {stopped}")),
        no_change_message: format!("nothing to change ({brokers} ready)"),
        next_steps: vec![format!("{} is ready.   mqctl status {name}", target.release)],
        timeout,
        ..Plan::new("start", release, state, steps)
    })
}

/// Refuses to start brokers that would have lost all their data, or that could not start at all.
fn require_data(input: &StopInput<'_>, set: &StatefulSet, names: &ResourceNames) -> Result<(), Failure> {
    let (profile, state) = (&input.release.profile, input.state);
    let has_volumes = !set.spec.volume_claim_templates.is_empty();
    let needs_secret = set.pod_spec().uses_secret(&names.secret);
    let text = if has_volumes && state.claims.is_empty() {
        format!("all volumes of `{}` are missing: the brokers would start empty", profile.release)
    } else if needs_secret && !state.secret_annotations.exists {
        format!("Secret `{}` does not exist, and the brokers need it", names.secret)
    } else {
        return Ok(());
    };
    let (delete, install) = (format!("mqctl delete {}", profile.name), format!("mqctl install {}", profile.name));
    Err(refusal(ErrorCode::Volumes, &text)
        .hint(format!("{delete} && {install}   # keeps existing volumes, and writes the Secret from the secrets file")))
}

/// Returns the number of brokers that the release has when it is not stopped. If pods have the announcement of a full
/// shutdown, a deletion was interrupted, and the StatefulSet may have fewer replicas than before.
fn replicas(input: &StopInput<'_>, set: &StatefulSet) -> u32 {
    let is_interrupted = input.state.pods.iter().any(|pod| pod.full_stop_announced);
    match &set.stopped {
        Some(stopped) => stopped.replicas,
        None if set.replicas == 0 || is_interrupted => set.replicas.max(input.release.profile.replicas),
        None => set.replicas,
    }
}

/// Refuses a stop that would lose data: Kubernetes would delete the volumes, or the data is not on volumes.
fn loss(input: &StopInput<'_>, set: &StatefulSet, forecast: &[LintWarning]) -> Option<Failure> {
    let release = input.release.name();
    if let Some(deleted) = deletes_volumes(&input.release.target, set, &["whenScaled"]) {
        return Some(deleted);
    }
    let ephemeral = forecast.iter().find(|one| one.code == ErrorCode::Ephemeral)?;
    let text = format!("`{release}` keeps its data in its pods, and a stop deletes them");
    Some(refusal(ErrorCode::Ephemeral, &text).hint(&ephemeral.fix))
}

fn note(target: &Target, note: &StopNote) -> Step {
    Step::changes("record the stop", "user, time and number of brokers, on the StatefulSet")
        .run(kubectl::note_stop(target, Some(note)))
        .done("stop recorded on the StatefulSet")
}

/// Returns the step that waits for pods that are still stopping after an interrupted stop.
fn wait_for_pods(state: &ClusterState) -> Option<Step> {
    let pods: Vec<String> = state.pods.iter().map(|pod| pod.name.clone()).collect();
    if pods.is_empty() {
        return None;
    }
    let step = Step::reads("the last brokers stop", pods.join(", ")).done("all brokers stopped");
    Some(step.wait(Condition::Deleted(pods)))
}

/// Returns the step that starts the brokers. If they start in order, ordinal 0 is the first. It has stopped last, so on
/// Mnesia it boots without the others.
fn scale(target: &Target, set: &StatefulSet, replicas: u32) -> Step {
    let brokers = format_brokers(replicas);
    let order = if set.parallel || replicas == 1 { "all at once" } else { "one after the other" };
    let mut step = Step::changes(format!("start {brokers}"), order)
        .run(kubectl::scale(target, replicas))
        .done(format!("StatefulSet scaled to {brokers}"));
    if set.stopped.is_some() {
        step = step.run(kubectl::note_stop(target, None));
    }
    step
}
