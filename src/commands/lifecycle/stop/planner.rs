//! Plans `mqctl stop` and `mqctl start`. They stop the brokers of a release for a while, and keep
//! everything else of it.

use std::slice;
use std::time::Duration;

use crate::commands::credentials::credentials_secret::CredentialsSecret;
use crate::commands::deploy::planner::{log_in, ready_line, withdraw_announcement};
use crate::commands::deploy::preconditions::{deletes_volumes, refusal, require_installed};
use crate::commands::deploy::rollout;
use crate::commands::deploy::steps::store_credentials;
use crate::commands::lifecycle::delete;
use crate::engine::{Condition, Plan, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::gitops::SyncState;
use crate::kube::kubectl;
use crate::kube::stop_note::StopNote;
use crate::kube::target::Target;
use crate::profile::{Profile, Release};
use crate::release::lint::{self, LintWarning};
use crate::release::state::{BrokerSet, ClusterState};
use crate::system::secret::SecretKind;
use crate::system::units;
use crate::text::{Text, mqctl, text};

/// The input of both planners. `state` contains all pods of the release, including those beyond the
/// profile's replicas.
pub(crate) struct StopInput<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// The time limit for each wait.
    pub(crate) timeout: Duration,
}

/// Plans a stop. `user` and `now` (RFC 3339) are recorded on the StatefulSet.
///
/// # Errors
/// There is no StatefulSet, or the data would not survive.
pub(crate) fn stop(input: &StopInput<'_>, user: String, now: String) -> Result<Plan, Failure> {
    let StopInput { release, state, timeout } = *input;
    let Release { profile, target, .. } = release;
    let set = require_installed(release, state)?;
    let forecast = lint::of_profile(release, slice::from_ref(&set.manifest));
    let forecast = lint::beside(forecast, state, release);

    let mut steps = Vec::new();
    if set.replicas > 0 {
        require_data_survives(release, set, &forecast)?;
        if set.stopped.is_none() {
            let note = StopNote::new(usual_replicas(input, set), set.generation, now, user);
            steps.push(record_stop(target, &note));
        }
        steps.extend(delete::planner::stop(target, state));
    } else {
        steps.extend(wait_for_pods(state));
    }

    // On Mnesia the broker that stopped last boots alone. Khepri needs a majority, also after an
    // ordered stop.
    let mut warnings: Vec<Text> = Vec::new();
    if !steps.is_empty() {
        let deadlocks = forecast.iter().filter(|warning| warning.code == ErrorCode::KhepriLeader);
        warnings.extend(deadlocks.map(|warning| warning.in_one_line().into()));
    }
    warnings.extend(delete::planner::stop_order_warning(release, state));

    let start = mqctl!["start", profile.name];
    Ok(Plan {
        summary: "stop all brokers; keeps release, volumes, Secrets and Services".to_owned(),
        warnings,
        no_change_message: "nothing to change: no broker runs".into(),
        next_steps: vec![text![&target.release, " is stopped and keeps its data.   ", start]],
        timeout,
        ..Plan::new("stop", release, state, steps)
    })
}

/// Plans a start, with as many replicas as before the stop.
///
/// # Errors
/// There is no StatefulSet, or the operator has stopped the brokers.
pub(crate) fn start(input: &StopInput<'_>) -> Result<Plan, Failure> {
    let StopInput { release, state, timeout } = *input;
    let set = require_installed(release, state)?;
    if state.is_stopped_by_operator() {
        let message = format!("the RabbitmqCluster `{}` has zero replicas", release.name());
        let hint =
            mqctl!["upgrade", release.profile.name].comment("restores the replicas of the profile");
        return Err(refusal(ErrorCode::Operator, &message).hint(hint));
    }

    // The profile may have another number of replicas by now. An upgrade applies that.
    let replicas = usual_replicas(input, set);
    let profile = Profile { replicas, ..release.profile.clone() };
    let release = &Release::new(profile, release.target.clone());
    let Release { target, names, .. } = release;
    let brokers = units::count(replicas, "broker");

    let mut warnings = Vec::new();
    if set.replicas == 0 {
        require_data(release, state, set)?;
        warnings.extend(state.without_volume(names).map(Text::from));
    }

    let mut steps = Vec::new();
    steps.extend(withdraw_announcement(target, state));
    if replicas != set.replicas {
        steps.push(scale_up(target, set, replicas));
    }
    if state.secret.as_ref().is_some_and(|secret| secret.get(SecretKind::NextPassword).is_some()) {
        let secret = CredentialsSecret::new(release, state);
        steps.extend(store_credentials::apply_password(&secret, state));
    }
    let is_suspended =
        state.git_sync.as_ref().is_some_and(|sync| sync.state == SyncState::SuspendedByMqctl);
    if !steps.is_empty() || !set.all_ready() || state.is_operator_paused() || is_suspended {
        let booting = rollout::unready(state, names);
        let (title, detail) = rollout::describe_boot(&booting, names, timeout);
        let boot = Step::reads(title, detail).wait(Condition::AllReady);
        steps.push(boot.done(format!("{brokers} ready")));
        steps.push(log_in(release));
    }

    Ok(Plan {
        summary: match &set.stopped {
            Some(stopped) => format!("start; {stopped}"),
            None => format!("start {brokers}"),
        },
        warnings,
        no_change_message: format!("nothing to change ({brokers} ready)").into(),
        next_steps: vec![ready_line(release)],
        timeout,
        ..Plan::new("start", release, state, steps)
    })
}

/// The number of brokers that the release has when it is not stopped.
fn usual_replicas(input: &StopInput<'_>, set: &BrokerSet) -> u32 {
    if let Some(stopped) = &set.stopped {
        return stopped.replicas;
    }

    // If pods have the announcement of a full shutdown, a deletion was interrupted, and the
    // StatefulSet may have fewer replicas than before.
    let is_interrupted = input.state.pods.iter().any(|pod| pod.full_stop_announced);
    if set.replicas == 0 || is_interrupted {
        return set.replicas.max(input.release.profile.replicas);
    }
    set.replicas
}

/// Refuses a stop that would lose data: Kubernetes would delete the volumes, or the data is not on
/// volumes.
fn require_data_survives(
    release: &Release,
    set: &BrokerSet,
    forecast: &[LintWarning],
) -> Result<(), Failure> {
    if let Some(failure) = deletes_volumes(&release.target, set, &["whenScaled"]) {
        return Err(failure);
    }

    lint::require_lasting_data(release, forecast, "a stop")
}

/// Refuses to start brokers that would have lost all their data, or that could not start at all.
fn require_data(release: &Release, state: &ClusterState, set: &BrokerSet) -> Result<(), Failure> {
    let Release { profile, names, .. } = release;
    let needs_volumes = !set.spec.volume_claim_templates.is_empty();
    let needs_secret = set.pod_spec().uses_secret(&names.secret);

    let message = if needs_volumes && state.claims.is_empty() {
        format!("all volumes of `{}` are missing: the brokers would start empty", profile.release)
    } else if needs_secret && !state.secret_annotations.exists {
        format!("Secret `{}` does not exist, and the brokers need it", names.secret)
    } else {
        return Ok(());
    };

    let hint = text![mqctl!["delete", profile.name], " && ", mqctl!["install", profile.name]]
        .comment("keeps existing volumes, and writes the Secret from the secrets file");
    Err(refusal(ErrorCode::Volumes, &message).hint(hint))
}

fn record_stop(target: &Target, note: &StopNote) -> Step {
    Step::changes("record the stop", "user, time and number of brokers, on the StatefulSet")
        .run(kubectl::note_stop(target, Some(note)))
        .done("stop recorded on the StatefulSet")
}

/// Waits for pods that are still stopping after an interrupted stop.
fn wait_for_pods(state: &ClusterState) -> Option<Step> {
    if state.pods.is_empty() {
        return None;
    }

    let pods: Vec<String> = state.pods.iter().map(|pod| pod.name.clone()).collect();
    let step = Step::reads("the last brokers stop", pods.join(", "))
        .wait(Condition::Deleted(pods))
        .done("all brokers stopped");
    Some(step)
}

/// Starts the brokers. If they start in order, ordinal 0 is the first. It has stopped last, so on
/// Mnesia it boots without the others.
fn scale_up(target: &Target, set: &BrokerSet, replicas: u32) -> Step {
    let brokers = units::count(replicas, "broker");
    let order = if set.parallel || replicas == 1 { "all at once" } else { "one after the other" };

    let mut step =
        Step::changes(format!("start {brokers}"), order).run(kubectl::scale(target, replicas));
    if set.stopped.is_some() {
        step = step.run(kubectl::note_stop(target, None));
    }
    step.done(format!("StatefulSet scaled to {brokers}"))
}
