//! Rules for the Helm release, and for other processes that change it.

use serde_json::Value;

use crate::chart::profile_hint;
use crate::cluster::ownership;
use crate::doctor::finding::{Finding, Layer, pods_do};
use crate::doctor::snapshot::Snapshot;
use crate::error::code::ErrorCode;
use crate::tools::helm::HelmRelease;
use crate::tools::helm::manifest_diff::object_name;

/// Seconds after which a pending operation of Helm counts as interrupted, if the profile has no longer time limit.
const LONGEST_OPERATION: u64 = 600;

/// Symptom: Helm refuses to work with `another operation (install/upgrade/rollback) is in progress`.
/// Cause: Helm or its computer was interrupted, and the release record stays `pending-…`. If the operation started
/// recently, Helm may still be running.
/// Source: helm issues 4558, 7476, 13570.
pub(super) fn pending(snapshot: &Snapshot) -> Option<Finding> {
    let release = snapshot.cluster.release.as_ref().filter(|release| release.pending())?;
    // A record that Helm cannot read must be repaired first, and has a finding of its own.
    if snapshot.cluster.unusable_record.is_some() {
        return None;
    }
    let name = &snapshot.profile.name;
    let evidence = format!("helm: revision {}, {} since {}", release.revision, release.status, release.updated);
    if let Some(lease) = snapshot.active_lease() {
        let title = format!("mqctl is changing the release: {lease}");
        return Some(Finding::information(ErrorCode::HelmPending, title).evidence(evidence));
    }
    let limit = snapshot.profile.timeouts.install.as_secs().max(LONGEST_OPERATION);
    let deadline = release.started_at().map(|began| began.as_second().saturating_add_unsigned(limit));
    if snapshot.cluster.lease.is_none() && deadline.is_some_and(|deadline| snapshot.now.0 < deadline) {
        return Some(
            Finding::information(ErrorCode::HelmPending, "Helm may still be changing the release")
                .evidence(evidence)
                .fix(format!("wait until Helm has finished, then: mqctl doctor {name}")),
        );
    }
    let title = format!("an interrupted Helm operation left the release {}, which blocks all others", release.status);
    let command = if release.status == "pending-install" { "install" } else { "upgrade" };
    Some(
        Finding::error(ErrorCode::HelmPending, title)
            .evidence(evidence)
            .fix(format!("mqctl {command} {name}"))
            .risk("none; but `helm rollback` may start an older broker on newer data"),
    )
}

/// Symptom: upgrade and uninstall fail with `unable to build kubernetes objects`.
/// Cause: the release record names an API that Kubernetes has removed, or a custom resource whose definition was
/// deleted.
/// Source: Helm documentation, Deprecated Kubernetes APIs; seen with helm 3 and 4.
pub(super) fn record_api(snapshot: &Snapshot) -> Option<Finding> {
    let unusable = snapshot.cluster.unusable_record.as_ref()?;
    let removed = unusable.removed.first()?;
    let title =
        format!("Helm's record contains {} of {}, which this cluster does not serve", removed.object, removed.api);
    // After a failed uninstall or an interrupted Helm operation, every further command fails, although the brokers run.
    let is_stuck = snapshot.cluster.release.as_ref().is_some_and(HelmRelease::pending);
    Some(
        Finding::error(ErrorCode::RecordApi, title)
            .warning_if(!is_stuck)
            .evidence(format!(
                "revision {}: Helm can neither upgrade nor uninstall the release",
                unusable.record.revision()
            ))
            .fix(format!("mqctl upgrade {} --repair-record", snapshot.profile.name))
            .risk("none; but `helm uninstall` fails and leaves the release `uninstalling`"),
    )
}

/// Symptom: every install and upgrade is refused.
/// Cause: another chart installed the release of this name.
/// Source: Helm documentation, `helm upgrade`.
pub(super) fn other_chart(snapshot: &Snapshot) -> Option<Finding> {
    let chart = snapshot.cluster.foreign_chart(&snapshot.profile)?;
    let title =
        format!("chart `{chart}` installed the release, but the profile uses {}", snapshot.profile.chart_title());
    Some(
        Finding::error(ErrorCode::ReleaseTaken, title)
            .evidence("helm: the chart of the last revision")
            .fix(profile_hint(chart))
            .risk("none; do not run `helm uninstall`, which may delete the only copy of the Erlang cookie and the password"),
    )
}

/// Symptom: Helm fails with `invalid ownership metadata`, or fields change back and forth.
/// Cause: the StatefulSet or its Service has the Helm annotations of another release. Or it has none, and the release
/// does not exist.
/// Source: helm, pkg/action/validate.go.
pub(super) fn other_owner(snapshot: &Snapshot) -> Option<Finding> {
    // If Helm's answer could not be read, the release may exist.
    let may_exist = snapshot.cluster.release.is_some() || !snapshot.unread(Layer::Helm).is_empty();
    let is_foreign = |object: &&Value| match ownership::release_of(object) {
        Some(release) => release != snapshot.profile.release.as_str(),
        None => !object.is_null() && !may_exist,
    };
    let objects: Vec<&Value> = [&snapshot.set, &snapshot.headless].into_iter().filter(is_foreign).collect();
    let owner = ownership::release_of(objects.first()?);
    let names: Vec<String> = objects.into_iter().map(object_name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let belong = pods_do(&names, "belongs", "belong");
    Some(match owner {
        Some(other) => Finding::warning(ErrorCode::Ownership, format!("{belong} to Helm release `{other}`"))
            .fix(snapshot.target.helm(&["status", other]))
            .risk(
                "two releases overwrite each other's changes; delete neither before you know which one owns the object",
            ),
        None => Finding::warning(ErrorCode::Ownership, format!("{belong} to no Helm release"))
            .fix(format!("mqctl install {} --adopt-objects", snapshot.profile.name))
            .risk("none: the plan shows all changes first"),
    })
}

/// Symptom: mqctl commands wait.
/// Cause: another mqctl process is changing the release, or was killed while it did.
/// Source: the Lease that allows only one mqctl process at a time to change a release.
pub(super) fn locked(snapshot: &Snapshot) -> Option<Finding> {
    let lease = snapshot.cluster.lease.as_ref()?;
    // Another finding names the process already.
    if snapshot.cluster.recovery().is_some() || snapshot.cluster.release.as_ref().is_some_and(HelmRelease::pending) {
        return None;
    }
    let (holder, name) = (lease.to_string(), &snapshot.profile.name);
    Some(if lease.is_expired {
        Finding::information(
            ErrorCode::Locked,
            format!("an mqctl process was killed while it changed the release: {holder}"),
        )
        .fix(format!("mqctl plan {name}     shows the remaining changes"))
    } else {
        Finding::information(ErrorCode::Locked, format!("another mqctl process is changing the release: {holder}"))
            .fix(format!("mqctl unlock {name}     if that process hangs"))
    })
}
