//! Checks that refuse an installation or an upgrade before anything is changed.

use anyhow::Result;

use super::next_revision::NextRevision;
use super::release_change::ReleaseChange;
use super::request::{ChangeRequest, DeployCommand};
use super::steps::{distribution, recreate_statefulset};
use super::{revisions, rollout, survivors, version_check};
use crate::chart::{EmbeddedChart, profile_hint};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::drift::{self, Difference, Remedy};
use crate::diagnosis::forecast::edited_chart;
use crate::engine::ExpectedHealth;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::live::refusals::{deployed_from_git, refusal, require_started};
use crate::live::state::{BrokerPod, ClusterState, Existence, operator};
use crate::profile::{Profile, Release};
use crate::system::secret::SecretKind;
use crate::text::{Command, Text, mqctl, text};

/// Checks the profile against the cluster state, without previewing the next revision.
///
/// # Errors
/// The first check that fails (exit 78, or 65 for an unusable name or password).
pub(super) fn check_local(request: &ChangeRequest<'_>) -> Result<()> {
    let ChangeRequest { release, state, .. } = *request;
    let profile = &release.profile;

    require_started(profile, state)?;
    refuse(being_deleted(request))?;
    refuse(not_installed(request))?;
    refuse(keyword_as_name(release))?;
    refuse(survivors::refused(request))?;

    refuse(missing_storage_class(request))?;
    refuse(other_volumes(request))?;
    refuse(other_chart(release, state))?;
    refuse(revisions::leftover_volumes(request))?;
    refuse(service_taken(request))?;

    // The broker only creates its default user on a blank volume.
    refuse(needs_profile_change(ErrorCode::Username, drift::username(&request.drift_input())))?;
    refuse(unusable_password(request))?;

    // For an existing release, this has to wait for the brokers' responses.
    if !state.release.is_present() {
        refuse(version_check::refused(request, &NextRevision::default(), None))?;
    }
    refuse(fewer_brokers_without_chart(request))?;
    refuse(fewer_brokers_without_stateful_set(request))
}

/// Runs `check_local`, then the checks that need the preview and the brokers' responses.
///
/// # Errors
/// See `check_local`.
pub(super) fn check_all(change: &ReleaseChange<'_>) -> Result<()> {
    check_local(change)?;
    let answers = change.next.answers.iter();
    kubectl::require_exec(answers.filter_map(|(_, it)| Some(it.as_ref().err()?.as_str())))?;

    refuse(version_check::refused(change, change.next, change.compatibility))?;
    refuse(fatal_forecast(change))?;
    refuse(recreate_statefulset::refused(change))?;
    if change.transition.recreates_set {
        refuse(fewer_brokers_while_recreating(change))?;
    }

    refuse(distribution::refused(change))?;
    refuse(other_strategy_while_paused(change))?;
    refuse(fewer_brokers_while_stopped(change))?;
    if !distribution::tolerates_missing_brokers(change)
        && !change.removes_brokers()
        && !change.repairs_first_install()
        && !repairs_rollout(change)
    {
        refuse(incomplete_cluster(change))?;
    }
    Ok(())
}

fn refuse(refusal: Option<Failure>) -> Result<()> {
    match refusal {
        Some(failure) => Err(failure.into()),
        None => Ok(()),
    }
}

/// Refuses a difference that an upgrade can't fix.
fn needs_profile_change(code: ErrorCode, difference: Option<Difference>) -> Option<Failure> {
    let difference = difference?;
    if !matches!(difference.remedy, Remedy::Profile(_)) {
        return None;
    }
    Some(refusal(code, &difference.message).hint(difference.remedy.text()))
}

/// Refuses to change a RabbitmqCluster that is being deleted, because the change would be deleted
/// with it.
fn being_deleted(request: &ChangeRequest<'_>) -> Option<Failure> {
    request.state.rabbitmq_cluster.as_ref()?.metadata.deletion_timestamp.as_ref()?;

    let name = request.release.name();
    let message =
        format!("RabbitmqCluster `{name}` is waiting for the operator to finish deleting it");
    let failure = Failure::before_changes(ErrorKind::TimedOut, message)
        .hint(operator::show_pods(&request.release.target).comment("then try again"))
        .code(ErrorCode::Operator);
    Some(failure)
}

fn not_installed(request: &ChangeRequest<'_>) -> Option<Failure> {
    let ChangeRequest { release, state, .. } = *request;
    if request.operation == DeployCommand::Install || state.release.is_present() {
        return None;
    }

    if let Some(failure) = deployed_from_git(state, &release.profile.name) {
        return Some(failure);
    }

    let namespace = &release.target.namespace;
    let message = format!("release `{}` not found in namespace `{namespace}`", release.name());
    let mut install = mqctl!["install", release.profile.name];
    if state.needs_adoption() {
        install = install.args(["--adopt-objects"]);
    }
    Some(Failure::before_changes(ErrorKind::Mismatch, message).hint(install))
}

/// The built-in chart doesn't quote the release name, and Helm parses YAML 1.1.
pub(crate) fn is_named_like_keyword(release: &Release) -> bool {
    let keywords = ["y", "yes", "on", "true", "n", "no", "off", "false", "null"];
    release.profile.uses_embedded_chart() && keywords.contains(&release.name())
}

fn keyword_as_name(release: &Release) -> Option<Failure> {
    if !is_named_like_keyword(release) {
        return None;
    }

    let name = release.name();
    let message = format!("a release can't be named `{name}`, because that's a YAML keyword");
    let hint = Text::setting(format!("release: mq-{name}")).comment("in the profile");
    Some(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint))
}

fn missing_storage_class(request: &ChangeRequest<'_>) -> Option<Failure> {
    let state = request.state;
    if state.storage_class != Existence::Missing || !state.claims.is_empty() {
        return None;
    }

    let desired = request.release.profile.storage.class.as_deref().unwrap_or_default();
    let message = format!("`storage.class`: the cluster has no StorageClass `{desired}`");
    let hint = match state.storage_classes.as_deref() {
        None => Command::kubectl(["get", "storageclasses"]).comment("mqctl could not list them"),
        Some([]) => "no StorageClasses are available".into(),
        Some(classes) => text!["available: ", classes.join(", ")],
    };
    Some(refusal(ErrorCode::StorageClass, &message).hint(hint))
}

/// Refuses a different size or StorageClass for volumes that were kept after a deletion, or that
/// belong to a RabbitmqCluster being adopted. An install reuses them as they are.
fn other_volumes(request: &ChangeRequest<'_>) -> Option<Failure> {
    let ChangeRequest { release, state, .. } = *request;
    if state.stateful_set.is_some() && !state.needs_adoption() {
        return None;
    }

    let input = request.drift_input();
    let other_class = drift::storage_class(&input, None);
    if let Some(failure) = needs_profile_change(ErrorCode::Volumes, other_class) {
        return Some(failure);
    }
    let other_size = drift::storage(&input, None)?;
    if matches!(other_size.remedy, Remedy::Profile(_)) {
        return needs_profile_change(ErrorCode::Volumes, Some(other_size));
    }

    // The volumes can grow if their StorageClass allows it.
    let claims: Vec<&str> = state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let desired_size = release.profile.storage.size.as_str();
    let resize = kubectl::resize_claims(&release.target, &claims, desired_size);
    let live_size = other_size.actual.unwrap_or_default();
    let failure = refusal(ErrorCode::Volumes, &other_size.message)
        .hint(Text::setting(format!("storage: {{size: {live_size}}}")).comment("in the profile"))
        .hint(Command::new(["kubectl"]).args(&resize.command().args));
    Some(failure)
}

/// Refuses a release that was installed from a different chart.
pub(crate) fn other_chart(release: &Release, state: &ClusterState) -> Option<Failure> {
    let Release { profile, target, .. } = release;
    let chart = state.foreign_chart(profile)?;

    let message = format!("release `{}` already exists with chart `{chart}`", release.name());
    let failure = refusal(ErrorCode::ReleaseTaken, &message);

    if let Some(fix) = edited_chart::restore_and_migrate(release, state) {
        return Some(
            failure.hint(text!["to switch charts, restore the profile and migrate: ", &fix]),
        );
    }

    if !profile.uses_operator() && EmbeddedChart::from_title(chart).is_none() {
        let import = mqctl!["init", "NAME", "--from-release", release.name()].args([
            "--namespace",
            target.namespace.as_str(),
            "--chart",
            "PATH",
        ]);
        let failure = failure.hint("set a different `release` in the profile");
        return Some(failure.hint(text!["or import it: ", import]));
    }

    let failure = failure.hint(profile_hint(chart));
    if profile.chart.external().is_some() {
        return Some(failure);
    }
    let new_chart = if profile.uses_operator() { "operator" } else { "builtin" };
    let migrate = mqctl!["migrate", profile.name, "--chart", new_chart];
    Some(failure.hint(migrate.comment("then run this to switch charts")))
}

/// Refuses a RabbitmqCluster whose Service name is taken. Helm only checks its own objects, not the
/// operator's.
fn service_taken(request: &ChangeRequest<'_>) -> Option<Failure> {
    if !request.release.profile.uses_operator() || request.state.has_rabbitmq_cluster() {
        return None;
    }

    let service = request.state.service_without_operator.as_ref()?;
    let message = format!("`Service/{service}` already exists, and the operator needs that name");
    Some(refusal(ErrorCode::Ownership, &message).hint("set a different `release` in the profile"))
}

/// Refuses a password that the chart would mangle on its way to the broker. This only applies to
/// new installations, so an existing release with such a password stays usable.
fn unusable_password(request: &ChangeRequest<'_>) -> Option<Failure> {
    if request.state.has_existing_data() {
        return None;
    }

    let failure = Failure::before_changes(ErrorKind::InvalidProfile, password_problem(request)?);
    Some(
        failure.hint(
            "remove it from its source and from the secrets file, and mqctl will generate one",
        ),
    )
}

/// For an existing release, an unusable password is only a warning.
pub(super) fn password_warning(change: &ReleaseChange<'_>) -> Option<Text> {
    if !change.state.has_existing_data() {
        return None;
    }
    password_problem(change).map(Text::from)
}

fn password_problem(request: &ChangeRequest<'_>) -> Option<String> {
    let password = request.credentials.secrets.get(SecretKind::Password)?;
    let problem = request.release.profile.password_problem(password)?;
    Some(format!("`credentials.password`: {problem}"))
}

/// Refuses to remove brokers if another tool deploys the chart, because that tool would start them
/// again.
fn fewer_brokers_without_chart(request: &ChangeRequest<'_>) -> Option<Failure> {
    if !request.removes_brokers() || !request.opt_ins.without_chart {
        return None;
    }

    let set = request.state.stateful_set.as_ref()?;
    let difference = drift::replicas(&request.drift_input(), set)?;
    let hint = Text::setting(format!("replicas: {}", set.replicas))
        .comment("in the profile, to keep all brokers");
    Some(refusal(ErrorCode::FewerNodes, &difference.message).hint(hint))
}

/// Refuses to start a stopped cluster with fewer brokers than its last revision had. Only a running
/// broker can hand over its queues and leave the cluster.
fn fewer_brokers_while_stopped(change: &ReleaseChange<'_>) -> Option<Failure> {
    if change.state.stateful_set.as_ref()?.replicas > 0 {
        return None;
    }

    let fields = change.preview()?.changes.objects.iter().flat_map(|object| &object.fields);
    let before = fields
        .filter(|field| field.path == "spec.replicas")
        .find_map(|field| field.from.as_ref()?.parse().ok())?;
    fewer_brokers_than(before, &change.release.profile)
}

/// Refuses to create a StatefulSet for only some of the brokers. On a deleted release's volumes,
/// they would wait forever for the rest. If the pods are still running, Kubernetes would delete the
/// rest without a handover.
fn fewer_brokers_without_stateful_set(request: &ChangeRequest<'_>) -> Option<Failure> {
    let ChangeRequest { release, state, .. } = *request;
    if state.stateful_set.is_some() || state.claims.is_empty() {
        return None;
    }
    if state.pods.is_empty() && state.manifest().is_none() {
        return fewer_brokers_than(state.journal.size_before_shutdown?, &release.profile);
    }

    let before = state.size();
    (before > release.profile.replicas).then(|| {
        let message = format!(
            "`{}` has {before} brokers, and none can be removed while the StatefulSet is missing",
            release.name()
        );
        scale_afterward(&message, before)
    })
}

/// The saved copy of the StatefulSet would still include the removed brokers.
fn fewer_brokers_while_recreating(change: &ReleaseChange<'_>) -> Option<Failure> {
    let before = change.state.stateful_set.as_ref()?.replicas;
    let message = "this change recreates the StatefulSet, so it cannot also remove brokers";
    change.removes_brokers().then(|| scale_afterward(message, before))
}

fn scale_afterward(message: &str, brokers: u32) -> Failure {
    let hint = Text::setting(format!("replicas: {brokers}"))
        .comment("in the profile; scale down afterward");
    refusal(ErrorCode::FewerNodes, message).hint(hint)
}

fn fewer_brokers_than(before: u32, profile: &Profile) -> Option<Failure> {
    if before <= profile.replicas {
        return None;
    }

    let message = format!(
        "`{}` has {before} stopped brokers, and a broker must be running to leave the cluster",
        profile.release
    );
    let hint = Text::setting(format!("replicas: {before}"))
        .comment("in the profile, to start them; scale down afterward");
    Some(refusal(ErrorCode::FewerNodes, &message).hint(hint))
}

/// Refuses a change if a lint warning predicts wrong credentials, or pods that need to restart but
/// won't.
fn fatal_forecast(change: &ReleaseChange<'_>) -> Option<Failure> {
    let fatal = change.forecast.iter().find(|warning| match warning.code {
        ErrorCode::CredMismatch => true,
        ErrorCode::ConfNotRolled => change.restarts(),
        _ => false,
    });

    let Finding { code, subjects, title, fix, .. } = fatal?;
    Some(refusal(*code, &format!("`{}`: {title}", subjects.join(", "))).hint(fix))
}

/// Refuses a change to the field that holds the pause.
fn other_strategy_while_paused(change: &ReleaseChange<'_>) -> Option<Failure> {
    let ends_pause = change.transition.is_full_stop || change.transition.recreates_set;
    if !change.state.is_rollout_paused() || ends_pause || rollout::is_paced(change) {
        return None;
    }

    let message = "cannot change the StatefulSet's `updateStrategy` while a rollout is paused";
    let hint = "restore it in the profile, and change it in a separate upgrade";
    Some(refusal(ErrorCode::Unfinished, message).hint(hint))
}

/// Whether the change may be the fix for the one that was paused. A new version step never is.
fn repairs_rollout(change: &ReleaseChange<'_>) -> bool {
    change.state.is_rollout_paused()
        && (!change.changes_series() || change.continues_version_step())
}

/// Refuses a rolling restart while a broker is down, because that would take two out at the same
/// time. An alarm only blocks a version upgrade, since any other change may be the fix for it.
fn incomplete_cluster(change: &ReleaseChange<'_>) -> Option<Failure> {
    let ChangeRequest { release, state, .. } = *change.request;
    let pods = (0..state.stateful_set.as_ref()?.replicas)
        .map(|ordinal| format!("{}-{ordinal}", release.names.stateful_set));
    let size = pods.filter(|pod| !release.target.given_up.contains(pod)).count();

    // A pod that a quota or policy rejected doesn't exist, and Kubernetes won't restart any other
    // pod until it's ready.
    let lacks_pods = state.pods.len() < size;
    // If pods cannot run as they are, the change is what repairs them.
    let has_stuck_pods = state.pods.iter().any(BrokerPod::fails_to_start);
    if !change.restarts() || lacks_pods || has_stuck_pods {
        return None;
    }

    let mut expected =
        ExpectedHealth { any_cookie: true, any_password: true, ..ExpectedHealth::of(release) };
    expected.pods.truncate(size);
    let is_version_step = state.is_other_series(&release.profile.image.tag);
    let problem = change.next.answers.iter().find_map(|(pod, answer)| match answer {
        Ok(status) => {
            let mut status = status.clone();
            if !is_version_step {
                status.alarms = None;
            }
            Some(expected.problem(pod, &status, &change.credentials.secrets)?.message)
        }
        Err(reason) => Some(format!("could not query `{pod}`: {reason}")),
    })?;

    let message = format!("{problem}; a rolling upgrade needs all brokers to be healthy");
    Some(refusal(ErrorCode::NotWhole, &message).hint(mqctl!["status", release.profile.name]))
}
