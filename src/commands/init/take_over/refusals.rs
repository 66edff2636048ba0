//! Errors that explain why a release can't be imported.

use serde_json::Value;

use crate::chart::EmbeddedChart;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::HelmRelease;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, rabbitmq_cluster};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::ownership;
use crate::live::stored_revision;
use crate::text::{Command, Text, mqctl, printable};

/// The error for a missing Helm release. If the brokers exist but were deployed some other way, it
/// says so. Otherwise it lists the releases that do exist.
pub(super) fn not_found(target: &Target, releases: &[HelmRelease], sets: &[Value]) -> Failure {
    let Target { release, namespace, .. } = target;
    if sets.iter().any(|set| is_owned_by_operator(set, release)) {
        return foreign_rabbitmq_cluster(target);
    }

    if sets.iter().any(|set| runs_brokers_of(set, release)) {
        return unmanageable(target, "is a StatefulSet without a Helm release");
    }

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

/// The user may have given the name of the RabbitmqCluster or of its StatefulSet, `NAME-server`.
fn is_owned_by_operator(set: &Value, release: &str) -> bool {
    let names = [release, release.strip_suffix("-server").unwrap_or(release)];

    let Ok(set) = objects::read::<StatefulSet>(set) else { return false };
    let mut owners = set.metadata.owner_references.iter();
    owners.any(|owner| owner.kind == rabbitmq_cluster::KIND && names.contains(&owner.name.as_str()))
}

fn runs_brokers_of(object: &Value, release: &str) -> bool {
    let Ok(set): Result<StatefulSet, _> = objects::read(object) else { return false };
    let has_name = set.metadata.name == release || set.metadata.label("release") == Some(release);
    has_name && set.broker_container().is_some() && ownership::release_of(object).is_none()
}

fn foreign_rabbitmq_cluster(target: &Target) -> Failure {
    unmanageable(target, "is a RabbitmqCluster that mqctl did not create")
}

pub(super) fn wrapper_chart(target: &Target, chart: &str, dependency: &str) -> Failure {
    let cause = format!("uses chart `{chart}`, which includes RabbitMQ as subchart `{dependency}`");
    unmanageable(target, &printable::one_line(&cause))
}

/// The error for brokers that mqctl can diagnose and migrate, but not take over.
pub(crate) fn unmanageable(target: &Target, cause: &str) -> Failure {
    let Target { release, namespace, .. } = target;
    let doctor = mqctl!["doctor", release, "-n", namespace];
    let migrate = mqctl!["migrate", release, "-n", namespace, "--chart", "builtin"]
        .args(["--as", &format!("{release}-new")]);

    refusal(format!("`{release}` {cause}, so its settings cannot be imported"))
        .hint(doctor.comment("works without a profile, as do status and recover"))
        .hint(migrate.comment("moves it to a release with a profile"))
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
    if !is_own_chart && manifest.iter().any(|object| object["kind"] == rabbitmq_cluster::KIND) {
        return Err(foreign_rabbitmq_cluster(target));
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
