//! Checks that refuse an installation or an upgrade before anything is changed, each with its reason. Pure.

use anyhow::Result;

use super::ExpectedHealth;
use super::drift::{self, Difference, DriftInput, Remedy};
use super::lint::LintWarning;
use super::version_check::version;
use super::{distribution, recreate_statefulset};
use crate::chart::{EmbeddedChart, profile_hint};
use crate::cluster::{ClusterState, Existence, Pod, PodState, StatefulSet, operator};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::{Operation, ReleaseChange};
use crate::profile::{Profile, Release};
use crate::terminal::shell;
use crate::tools::kubectl;
use crate::tools::secret::SecretKind;
use crate::tools::target::Target;

/// Checks the profile against the state of the cluster, without a preview of the next revision.
///
/// # Errors
/// The first check that fails: exit 78, or 65 for an unusable password. Nothing changed.
pub(crate) fn check_local(change: &ReleaseChange<'_>) -> Result<()> {
    let input = compared(change);
    first([
        unfinished_recovery(&change.release.profile, change.state),
        require_started(&change.release.profile, change.state).err(),
        being_deleted(change),
        not_installed(change),
        storage_class(change),
        volumes(change),
        other_chart(change.release, change.state),
        former_volumes(change),
        service_taken(change),
        back_to_ordered(change).filter(|_| change.release.profile.has_pod_management_policy()),
        // The broker creates its first user on blank volumes only.
        needs_profile_change(ErrorCode::Username, drift::username(&input)),
        password(change),
        if change.verb == Operation::Install { version(change) } else { None },
        fewer_brokers_without_chart(change),
        fewer_brokers_than_deleted(change),
    ])
}

/// Refuses to remove brokers if another tool deploys the chart, because that tool would start them again.
fn fewer_brokers_without_chart(change: &ReleaseChange<'_>) -> Option<Failure> {
    let set =
        change.state.stateful_set.as_ref().filter(|_| change.removes_brokers() && change.opt_ins.without_chart)?;
    let failure = refusal(ErrorCode::FewerNodes, &drift::replicas(&compared(change), set)?.message);
    Some(failure.hint(format!("replicas: {}   # in the profile, to keep all brokers", set.replicas)))
}

/// Refuses to start fewer brokers than the last revision had, if all are stopped. Only a running broker can hand over
/// its queues and leave the cluster.
fn fewer_brokers_while_stopped(change: &ReleaseChange<'_>) -> Option<Failure> {
    change.state.stateful_set.as_ref().filter(|set| set.replicas == 0)?;

    let fields = change.preview()?.changes.objects.iter().flat_map(|object| &object.fields);
    let mut replicas = fields.filter(|field| field.path == "spec.replicas");
    fewer_brokers_than(replicas.find_map(|field| field.from.as_ref()?.parse().ok())?, &change.release.profile)
}

/// Refuses to start only some brokers of a deleted release on its volumes. They would wait for the others for ever.
fn fewer_brokers_than_deleted(change: &ReleaseChange<'_>) -> Option<Failure> {
    let state = change.state;
    let has_only_volumes = state.stateful_set.is_none() && !state.claims.is_empty();
    fewer_brokers_than(state.secret_annotations.deleted_brokers.filter(|_| has_only_volumes)?, &change.release.profile)
}

fn fewer_brokers_than(before: u32, profile: &Profile) -> Option<Failure> {
    if before <= profile.replicas {
        return None;
    }
    let text =
        format!("`{}` has {before} stopped brokers, and a broker must run to leave the cluster", profile.release);
    let hint = format!("replicas: {before}   # in the profile, to start them; lower the number afterwards");
    Some(refusal(ErrorCode::FewerNodes, &text).hint(hint))
}

pub(super) fn compared<'a>(change: &ReleaseChange<'a>) -> DriftInput<'a> {
    let ReleaseChange { release, state, .. } = *change;
    DriftInput { release, state, answers: Vec::new(), definitions: None }
}

/// Refuses a difference that no upgrade can remove.
fn needs_profile_change(code: ErrorCode, difference: Option<Difference>) -> Option<Failure> {
    let difference = difference.filter(|one| matches!(one.remedy, Remedy::Profile(_)))?;
    Some(refusal(code, &difference.message).hint(difference.remedy.to_string()))
}

/// Refuses the policy `OrderedReady` for a StatefulSet that a recovery has made `Parallel`. If the chart has no value
/// for the policy, the rendered objects have to be checked first.
fn back_to_ordered(change: &ReleaseChange<'_>) -> Option<Failure> {
    let set = change.state.stateful_set.as_ref()?;
    needs_profile_change(ErrorCode::Immutable, drift::policy(&compared(change), set))
}

/// Runs `check_local`, and then the checks that need the preview of the next revision and the brokers' answers.
///
/// # Errors
/// As `check_local`.
pub(super) fn check_all(change: &ReleaseChange<'_>) -> Result<()> {
    check_local(change)?;
    first([
        version(change),
        forecast(change),
        recreate_statefulset::refused(change),
        back_to_ordered(change).filter(|_| !recreate_statefulset::recreates(change)),
        distribution::refused(change),
        fewer_brokers_while_stopped(change),
        incomplete_cluster(change)
            .filter(|_| !distribution::tolerates_missing_brokers(change) && !change.removes_brokers()),
    ])
}

fn first<const N: usize>(refusals: [Option<Failure>; N]) -> Result<()> {
    refusals.into_iter().flatten().next().map_or(Ok(()), |failure| Err(failure.into()))
}

pub(super) fn refusal(code: ErrorCode, text: &str) -> Failure {
    Failure::before_changes(ExitCode::Mismatch, text).code(code)
}

/// Refuses a change while an interrupted recovery is unfinished. The change would start brokers that are held back, and
/// undo settings that the recovery has to restore step by step.
pub(super) fn unfinished_recovery(profile: &Profile, state: &ClusterState) -> Option<Failure> {
    let word = state.recovery()?;
    let text = format!("a recovery ({word}) of `{}` was interrupted", profile.release);
    let name = &profile.name;
    let finish = format!("mqctl recover {name}   # finishes it");
    let abandon =
        format!("mqctl recover {name} --abandon   # cancels it, if brokers cannot start with the old profile");
    Some(refusal(ErrorCode::Recovery, &text).hint(finish).hint(abandon))
}

/// Refuses a command that keeps the volumes if Kubernetes would delete them: `events` are fields of the StatefulSet's
/// `persistentVolumeClaimRetentionPolicy`, `whenScaled` and `whenDeleted`.
pub(crate) fn deletes_volumes(target: &Target, set: &StatefulSet, events: &[&str]) -> Option<Failure> {
    let event = events.iter().find(|event| set.spec.deletes_claims(event))?;
    let text =
        format!("Kubernetes deletes the volumes of `{}` when its brokers stop (`{event}: Delete`)", target.release);
    let kept: Vec<String> = events.iter().map(|event| format!(r#""{event}":"Retain""#)).collect();
    let patch = format!(r#"{{"spec":{{"persistentVolumeClaimRetentionPolicy":{{{}}}}}}}"#, kept.join(","));
    let patch = ["patch", "statefulset", &target.stateful_set, "--patch", &patch];
    Some(refusal(ErrorCode::Retention, &text).hint(target.kubectl(&patch)))
}

/// Refuses to start brokers that a user has stopped by `mqctl stop`: only `mqctl start` does.
///
/// # Errors
/// The user who stopped them, and when: exit 78, nothing changed.
pub(crate) fn require_started(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    let Some(stopped) = state.stateful_set.as_ref().and_then(|set| set.stopped.as_ref()) else { return Ok(()) };
    let failure = refusal(ErrorCode::ScaledToZero, &format!("`{}` is {stopped}", profile.release));
    Err(failure.hint(start_first(profile, state)))
}

/// Refuses a command that needs a running broker if the StatefulSet has zero replicas, no matter which program scaled
/// it.
///
/// # Errors
/// The user who stopped the brokers, or the command to run first: exit 78, nothing changed.
pub(crate) fn require_brokers(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    require_started(profile, state)?;
    if state.stateful_set.as_ref().is_none_or(|set| set.replicas > 0) {
        return Ok(());
    }
    let text = format!("`{}` has zero replicas, so no broker runs", profile.release);
    let scaled = || refusal(ErrorCode::ScaledToZero, &text).hint(start_first(profile, state));
    Err(unfinished_recovery(profile, state).unwrap_or_else(scaled))
}

/// Returns the StatefulSet of a release that is installed, not stopped, and not in a recovery.
///
/// # Errors
/// The command to run first: exit 78, nothing changed.
pub(crate) fn require_running_set<'a>(release: &Release, state: &'a ClusterState) -> Result<&'a StatefulSet, Failure> {
    require_brokers(&release.profile, state)?;
    require_installed(release, state)
}

/// Returns the StatefulSet, unless a recovery is unfinished.
pub(super) fn require_installed<'a>(release: &Release, state: &'a ClusterState) -> Result<&'a StatefulSet, Failure> {
    let Release { profile, target, .. } = release;
    if let Some(refusal) = unfinished_recovery(profile, state) {
        return Err(refusal);
    }
    state.stateful_set.as_ref().ok_or_else(|| {
        let text = format!("`{}` is not installed in namespace `{}`", target.release, target.namespace);
        refusal(ErrorCode::NotInstalled, &text).hint(format!("mqctl install {}", profile.name))
    })
}

/// Refuses to stop a broker because the queues are unknown.
pub(super) fn unread_queues(profile: &Profile, reason: &str) -> Failure {
    let text = format!("cannot read which queues need which broker: {reason}");
    Failure::before_changes(ExitCode::Unreachable, text).hint(format!("mqctl doctor {}", profile.name))
}

/// Returns the first pod that serves clients.
///
/// # Errors
/// The release is stopped or not installed, or no broker is ready.
pub(crate) fn require_ready_pod<'a>(profile: &Profile, state: &'a ClusterState) -> Result<&'a Pod, Failure> {
    if let Some(pod) = state.pods.iter().find(|pod| pod.state == PodState::Ready) {
        return Ok(pod);
    }
    require_brokers(profile, state)?;
    let Profile { name, release, .. } = profile;
    if state.stateful_set.is_none() && state.release.is_none() {
        let text = format!("`{release}` is not installed");
        return Err(refusal(ErrorCode::NotInstalled, &text).hint(format!("mqctl install {name}")));
    }
    let text = format!("no broker of `{release}` is ready");
    Err(Failure::before_changes(ExitCode::Unreachable, text).hint(format!("mqctl doctor {name}")))
}

fn start_first(profile: &Profile, state: &ClusterState) -> String {
    format!("{}   # then the same command again", state.start_command(profile))
}

fn storage_class(change: &ReleaseChange<'_>) -> Option<Failure> {
    let state = change.state;
    if state.storage_class != Existence::Missing || !state.claims.is_empty() {
        return None;
    }
    let desired = change.release.profile.storage.class.as_deref().unwrap_or_default();
    let hint = match state.storage_classes.as_deref() {
        None => "kubectl get storageclasses   # mqctl could not list them".to_owned(),
        Some([]) => "available: none".to_owned(),
        Some(classes) => format!("available: {}", classes.join(", ")),
    };
    let text = format!("`storage.class`: the cluster has no StorageClass `{desired}`");
    Some(refusal(ErrorCode::StorageClass, &text).hint(hint))
}

/// Refuses another size or StorageClass for the volumes that a deletion has kept, or those of a RabbitmqCluster that is
/// adopted. An installation uses them again and changes neither.
fn volumes(change: &ReleaseChange<'_>) -> Option<Failure> {
    if change.state.stateful_set.is_some() && !change.state.needs_adoption() {
        return None;
    }
    let input = compared(change);
    if let Some(failure) = needs_profile_change(ErrorCode::Volumes, drift::storage_class(&input, None)) {
        return Some(failure);
    }
    let difference = drift::storage(&input, None)?;
    if matches!(difference.remedy, Remedy::Profile(_)) {
        return needs_profile_change(ErrorCode::Volumes, Some(difference));
    }
    // The volumes can grow if their StorageClass allows it.
    let claims: Vec<&str> = change.state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let resize =
        kubectl::resize_claims(&change.release.target, &claims, change.release.profile.storage.size.as_str(), false);
    let size = difference.found.unwrap_or_default();
    let failure = refusal(ErrorCode::Volumes, &difference.message);
    Some(failure.hint(format!("storage: {{size: {size}}}   # in the profile")).hint(resize.to_string()))
}

/// Refuses a release that another chart has installed.
pub(crate) fn other_chart(release: &Release, state: &ClusterState) -> Option<Failure> {
    let Release { profile, target, .. } = release;
    let chart = &state.release.as_ref().filter(|existing| !profile.uses_chart(&existing.chart))?.chart;
    let text = format!("the release `{}` already exists with chart `{chart}`", release.name());
    let failure = refusal(ErrorCode::ReleaseTaken, &text);
    if profile.uses_operator() || EmbeddedChart::from_title(chart).is_some() {
        let failure = failure.hint(profile_hint(chart));
        if profile.chart.external().is_some() {
            return Some(failure);
        }

        let new_chart = if profile.uses_operator() { "operator" } else { "builtin" };
        let migrate = shell::join(["mqctl", "migrate", &profile.name, "--to-chart", new_chart]);
        return Some(failure.hint(format!("{migrate}   # after that, to change the chart")));
    }
    let import = format!(
        "or import it: mqctl init NAME --from-release {} --namespace {} --chart PATH",
        release.name(),
        target.namespace
    );
    Some(failure.hint("set another `release` in the profile").hint(import))
}

/// Refuses to start empty brokers beside the data that a deletion has kept.
fn former_volumes(change: &ReleaseChange<'_>) -> Option<Failure> {
    let (claim, name) = (change.state.former_claims.first()?, &change.release.profile.name);
    let text = format!("the brokers would start empty: their data is in `{claim}`, and this chart uses other volumes");
    let restore = format!("restore `chart` and `values` in the profile, then: mqctl install {name}");
    let next =
        format!("after that, `mqctl migrate {name}` moves the data, and `mqctl delete {name} --purge` deletes it");
    Some(refusal(ErrorCode::Volumes, &text).hint(restore).hint(next))
}

/// Refuses a RabbitmqCluster whose Service the operator could not create. Helm checks only its own objects.
fn service_taken(change: &ReleaseChange<'_>) -> Option<Failure> {
    let is_new = change.release.profile.uses_operator() && !change.state.has_rabbitmq_cluster();
    let service = change.state.service_without_operator.as_ref().filter(|_| is_new)?;
    let text = format!("`Service/{service}` already exists, and the operator needs that name");
    Some(refusal(ErrorCode::Ownership, &text).hint("set another `release` in the profile"))
}

/// Refuses a password that the chart would change on its way to the broker. This is only for new installations: an
/// existing release with such a password stays usable.
fn password(change: &ReleaseChange<'_>) -> Option<Failure> {
    let flaw = flaw(change).filter(|_| !change.state.has_existing_data())?;
    let failure = Failure::before_changes(ExitCode::InvalidProfile, format!("`credentials.password`: {flaw}"));
    Some(failure.hint("remove it from the source and from the secrets file, and mqctl generates a password"))
}

/// Returns a warning about such a password for an existing release, where it is not refused.
pub(super) fn password_warning(change: &ReleaseChange<'_>) -> Option<String> {
    flaw(change).filter(|_| change.state.has_existing_data()).map(|flaw| format!("`credentials.password`: {flaw}"))
}

fn flaw(change: &ReleaseChange<'_>) -> Option<&'static str> {
    change.release.profile.password_problem(change.credentials.secrets.get(SecretKind::Password)?)
}

/// Refuses a change for which a lint warning predicts wrong credentials, or pods that do not restart although they have
/// to.
fn forecast(change: &ReleaseChange<'_>) -> Option<Failure> {
    let is_fatal = |one: &&LintWarning| match one.code {
        ErrorCode::CredMismatch => true,
        ErrorCode::ConfNotRolled => change.restarts(),
        _ => false,
    };
    let LintWarning { code, subject, message, fix } = change.forecast.iter().find(is_fatal)?;
    Some(refusal(*code, &format!("`{subject}`: {message}")).hint(fix))
}

/// Refuses to change a RabbitmqCluster that is being deleted, because the change would be deleted with it.
fn being_deleted(change: &ReleaseChange<'_>) -> Option<Failure> {
    change.state.rabbitmq_cluster.as_ref()?.metadata.deletion_timestamp.as_ref()?;
    let text = format!("RabbitmqCluster `{}` is being deleted, and waits for the operator", change.release.name());
    let hint = format!("{}   # then the same command again", operator::show_pods(&change.release.target));
    Some(Failure::before_changes(ExitCode::TimedOut, text).hint(hint).code(ErrorCode::Operator))
}

fn not_installed(change: &ReleaseChange<'_>) -> Option<Failure> {
    if change.verb == Operation::Install || change.state.release.is_some() {
        return None;
    }
    let text =
        format!("release `{}` not found in namespace `{}`", change.release.name(), change.release.target.namespace);
    let failure = Failure::before_changes(ExitCode::Mismatch, text);
    let flag = if change.state.needs_adoption() { " --adopt-objects" } else { "" };
    Some(failure.hint(format!("mqctl install {}{flag}", change.release.profile.name)))
}

/// Refuses an upgrade that restarts the brokers if one of them is missing or has an alarm. A rolling restart stops one
/// broker at a time, and a second missing one is too many.
fn incomplete_cluster(change: &ReleaseChange<'_>) -> Option<Failure> {
    let size = change.state.stateful_set.as_ref()?.replicas as usize;
    let mut expected = ExpectedHealth { any_cookie: true, any_password: true, ..ExpectedHealth::of(change.release) };
    expected.pods.truncate(size);
    let problem = change.answers().find_map(|(pod, answer)| match answer {
        Err(reason) => Some(format!("`{pod}` did not answer: {reason}")),
        Ok(answer) => expected.problem(pod, answer, &change.credentials.secrets).map(|failure| failure.message),
    })?;
    // If pods cannot run as they are, the change is what repairs them.
    // A pod that a quota or a policy rejects does not exist. Kubernetes restarts no other pod before it is ready.
    let refused = change.state.pods.len() < size;
    if !change.restarts() || refused || change.state.pods.iter().any(Pod::needs_recreation) {
        return None;
    }
    let text = format!("{problem}; a rolling upgrade needs all other brokers");
    Some(refusal(ErrorCode::NotWhole, &text).hint(format!("mqctl status {}", change.release.profile.name)))
}
