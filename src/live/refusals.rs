//! Shared errors for a release that isn't in the state a command needs.

use super::state::{BrokerPod, BrokerSet, ClusterState, PodState};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::state::pod::image_parts;
use crate::profile::{Profile, Release};
use crate::rabbitmq::versions::{self, OLDEST};
use crate::text::mqctl;
use crate::text::printable::one_line;

/// The error for a profile that does not match the cluster.
pub(crate) fn refusal(code: ErrorCode, message: &str) -> Failure {
    Failure::before_changes(ErrorKind::Mismatch, message).code(code)
}

/// Brokers stopped with `mqctl stop` may only be started by `mqctl start`.
///
/// # Errors
/// The release is stopped (exit code 78). The message says by whom and when.
pub(crate) fn require_started(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    let Some(stopped) = &state.journal.stop else {
        return Ok(());
    };
    Err(scaled_to_zero(profile, state, &format!("`{}` was {stopped}", profile.release)))
}

/// Rejects a command that needs a running broker if the StatefulSet is scaled to zero, no matter
/// who scaled it.
///
/// # Errors
/// The release is stopped or scaled to zero (exit code 78). The hint says what to run first.
pub(crate) fn require_brokers(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    require_started(profile, state)?;
    if state.stateful_set.as_ref().is_none_or(|set| set.replicas > 0) {
        return Ok(());
    }

    if let Some(unfinished) = state.unfinished(profile) {
        return Err(unfinished.refusal());
    }
    let message = format!("`{}` is scaled to zero, so no brokers are running", profile.release);
    Err(scaled_to_zero(profile, state, &message))
}

fn scaled_to_zero(profile: &Profile, state: &ClusterState, message: &str) -> Failure {
    refusal(ErrorCode::ScaledToZero, message)
        .hint(state.start_command(profile).comment("then try again"))
}

/// For a command that would otherwise take the remaining brokers for the whole cluster.
///
/// # Errors
/// `kubectl scale` has removed the pods of some members (exit code 78).
pub(crate) fn require_all_members(release: &Release, state: &ClusterState) -> Result<(), Failure> {
    let Some((size, set)) = state.size_before_scaling.zip(state.stateful_set.as_ref()) else {
        return Ok(());
    };

    let message = format!(
        "`{}` was scaled to {} of {size} brokers, but the others are still members, and may have \
         queues and messages",
        release.name(),
        set.replicas
    );
    let start = mqctl!["start", release.profile.name];
    Err(refusal(ErrorCode::FewerNodes, &message).hint(start.comment("brings them back")))
}

/// Returns the release's StatefulSet.
///
/// # Errors
/// The release is stopped or not installed (exit code 78). The hint says what to run first.
pub(crate) fn require_running_set<'a>(
    release: &Release,
    state: &'a ClusterState,
) -> Result<&'a BrokerSet, Failure> {
    require_brokers(&release.profile, state)?;
    require_installed(release, state)
}

/// Returns the StatefulSet, or the error that says why it is missing.
pub(crate) fn require_installed<'a>(
    release: &Release,
    state: &'a ClusterState,
) -> Result<&'a BrokerSet, Failure> {
    let Release { profile, target, .. } = release;
    if let Some(unfinished) = state.unfinished(profile)
        && state.stateful_set.is_none()
    {
        return Err(unfinished.refusal());
    }

    state.stateful_set.as_ref().ok_or_else(|| {
        let message =
            format!("`{}` is not installed in namespace `{}`", target.release, target.namespace);
        refusal(ErrorCode::NotInstalled, &message).hint(mqctl!["install", profile.name])
    })
}

/// Returns the first ready pod.
///
/// # Errors
/// The release is stopped or not installed, or no broker is ready.
pub(crate) fn require_ready_pod<'a>(
    profile: &Profile,
    state: &'a ClusterState,
) -> Result<&'a BrokerPod, Failure> {
    if let Some(pod) = state.pods.iter().find(|pod| pod.state == PodState::Ready) {
        return Ok(pod);
    }

    require_brokers(profile, state)?;
    let Profile { name, release, .. } = profile;
    if state.stateful_set.is_none() && state.release.is_missing() {
        let message = format!("`{release}` is not installed");
        return Err(refusal(ErrorCode::NotInstalled, &message).hint(mqctl!["install", name]));
    }

    let message = format!("no broker in `{release}` is ready");
    Err(Failure::before_changes(ErrorKind::Unreachable, message).hint(mqctl!["doctor", name]))
}

/// Refuses to stop a broker because the queues are unknown.
pub(crate) fn unreadable_queues(profile: &Profile, reason: &str) -> Failure {
    let message = format!("cannot determine which queues depend on which broker: {reason}");
    Failure::before_changes(ErrorKind::Unreachable, message).hint(mqctl!["doctor", profile.name])
}

/// Without this check, such brokers would just look unresponsive.
///
/// # Errors
/// Every broker's image is too old for mqctl (exit code 78).
pub(super) fn require_supported_version(state: &ClusterState) -> Result<(), Failure> {
    let images: Vec<_> =
        state.pods.iter().filter_map(|pod| image_parts(pod.image.as_deref()?)).collect();
    let Some((_, tag)) = images.first() else { return Ok(()) };
    if !images.iter().all(|(repository, tag)| versions::is_too_old(repository, tag)) {
        return Ok(());
    }

    let message =
        format!("the brokers run RabbitMQ {}, but mqctl needs {OLDEST} or later", one_line(tag));
    let hint = "first upgrade the image to 3.8.34 with the tool that deployed it, keeping the \
         chart version, the Erlang cookie and the password";
    Err(refusal(ErrorCode::VersionStep, &message).hint(hint))
}

/// The error for a command that needs a Helm release, if there's none because Argo CD or Flux
/// deploys the objects.
pub(crate) fn deployed_from_git(state: &ClusterState, profile: &str) -> Option<Failure> {
    let sync = state.sync_objects().pop().filter(|_| state.release.is_missing())?;
    let failure =
        refusal(ErrorCode::GitOps, &format!("{sync} manages this release, so change it in Git"))
            .hint(mqctl!["export", profile, "values"].comment("prints the values to commit"))
            .hint(
                mqctl!["install", profile, "--without-chart"]
                    .comment("applies the rest of the profile"),
            );
    Some(failure)
}
