//! Errors that explain why a release can't be imported.

use serde_json::Value;

use crate::chart::EmbeddedChart;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::way_to_profile;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::HelmRelease;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, rabbitmq_cluster};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::stored_revision;
use crate::text::{Command, Text, mqctl, text};

/// The error for a missing Helm release, which lists those that do exist.
pub(super) fn not_found(target: &Target, releases: &[HelmRelease]) -> Failure {
    let Target { release, namespace, .. } = target;
    let names: Vec<&str> = releases.iter().map(|release| release.name.as_str()).collect();
    let existing = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let message = format!(
        "no Helm release `{release}` in namespace `{namespace}`; existing releases: {existing}"
    );
    refusal(message).hint(list_releases().comment("then add --namespace NAME"))
}

pub(super) fn list_releases() -> Command {
    Command::new(["helm", "list", "--all-namespaces"])
}

/// Says what works right now, and then how to get a profile. `name` refers to the live brokers.
pub(crate) fn without_profile(message: String, name: &str, steps: &Fix) -> Failure {
    let doctor = mqctl!["doctor", name];
    refusal(message)
        .hint(doctor.comment("works without a profile, as do status, recover and backup"))
        .hint(text!["for a profile: ", steps])
}

/// The same for an obstacle that only the chart or its values reveal.
pub(super) fn unsupported(target: &Target, message: String) -> Failure {
    let name = format!("{}/{}", target.namespace, target.release);
    without_profile(message, &name, &way_to_profile::side_by_side(&name))
}

/// Rejects a release with a pending Helm operation, whether Helm is still running or was killed.
pub(super) fn require_idle(
    tools: &Tools,
    target: &Target,
    release: &HelmRelease,
) -> Result<(), Failure> {
    if !release.pending() {
        return Ok(());
    }

    let name = &target.release;
    let HelmRelease { status, revision, updated, .. } = release;
    let minute = updated.get(..16).unwrap_or(updated);
    let message = format!(
        "`{name}` has been {status} since {minute} (revision {revision}), so Helm may still \
         be running"
    );

    let mut failure = Failure::before_changes(ErrorKind::TimedOut, message)
        .hint("try again once Helm has finished")
        .code(ErrorCode::HelmPending);
    if release.is_interrupted_upgrade()
        && let Ok(pending @ 2..) = revision.parse::<u64>()
    {
        failure =
            failure.hint(rollback_hint(tools, target, pending - 1, "if Helm is no longer running"));
    }
    Err(failure)
}

/// The error for a release that was uninstalled but still has its history.
pub(super) fn uninstalled(target: &Target, release: &HelmRelease) -> Failure {
    let name = &target.release;
    let message = format!("`{name}` is {} and has no deployed revision", release.status);
    refusal(message).hint(target.helm(&["history", name]))
}

/// Returns the StatefulSet whose pods run RabbitMQ. The manifest must contain exactly one.
pub(crate) fn require_one_stateful_set(
    target: &Target,
    chart: &str,
    manifest: &[Value],
) -> Result<StatefulSet, Failure> {
    let release = &target.release;
    let is_own_chart = EmbeddedChart::from_title(chart) == Some(EmbeddedChart::Operator);
    if !is_own_chart
        && manifest.iter().any(|object| objects::kind(object) == rabbitmq_cluster::KIND)
    {
        let message = format!("`{release}` uses chart `{chart}`, which mqctl doesn't know");
        return Err(unsupported(target, message));
    }

    let manifest = rabbitmq_cluster::with_stateful_sets(manifest);
    let sets = manifest.iter().filter(|object| objects::kind(object) == "StatefulSet");
    let mut sets: Vec<StatefulSet> = sets.map(objects::read).collect::<Result<_, _>>()?;
    sets.retain(|set| set.broker_container().is_some());

    let failure = match sets.len() {
        1 => return Ok(sets.remove(0)),
        0 => refusal(format!("`{release}` uses chart `{chart}`, which does not run RabbitMQ"))
            .hint(target.helm(&["list"])),
        _ => {
            let names: Vec<&str> = sets.iter().map(|set| set.metadata.name.as_str()).collect();
            let names = names.join(", ");
            refusal(format!("`{release}` has more than one RabbitMQ StatefulSet: {names}"))
        }
    };
    Err(failure.code(ErrorCode::ReleaseTaken))
}

/// The error for a StatefulSet that was deleted outside Helm.
pub(super) fn missing_stateful_set(
    tools: &Tools,
    target: &Target,
    revision: u64,
    name: &str,
) -> Failure {
    let release = &target.release;
    refusal(format!("StatefulSet `{name}` of release `{release}` no longer exists"))
        .hint(rollback_hint(tools, target, revision, "restores it"))
}

fn rollback_hint(tools: &Tools, target: &Target, revision: u64, comment: &str) -> Text {
    match stored_revision::check_rollback(tools, target, revision) {
        Ok(()) => {
            target.helm(&["rollback", &target.release, &revision.to_string()]).comment(comment)
        }
        Err(warning) => warning.into(),
    }
}

pub(crate) fn refusal(message: String) -> Failure {
    Failure::before_changes(ErrorKind::Mismatch, message)
}
