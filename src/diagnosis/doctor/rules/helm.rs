//! Rules for the Helm release, and for other processes that change it.

use serde_json::Value;

use crate::chart::EmbeddedChart;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::diagnosis::forecast::edited_chart;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::helm::manifest_diff::object_name;
use crate::kube::objects;
use crate::live::ownership;
use crate::rabbitmq::log::digest::readable;
use crate::text::mqctl;

/// A pending Helm operation counts as interrupted after this many seconds, unless the profile sets
/// a longer timeout.
const MAX_OPERATION: u64 = 600;

/// Symptom: Helm fails with `another operation (install/upgrade/rollback) is in progress`.
/// Cause: Helm was interrupted or its machine went down, leaving the release record `pending-…`. If
/// the operation started recently, Helm may still be running.
/// Source: helm issues 4558, 7476, 13570.
pub(super) fn pending(snapshot: &Snapshot) -> Option<Finding> {
    let release = snapshot.cluster.release.get()?;
    // A record that Helm can't read has to be repaired first, and gets its own finding.
    if !release.pending() || !snapshot.records.unusable.is_empty() {
        return None;
    }

    let name = &snapshot.profile.name;
    let HelmRelease { revision, status, updated, .. } = release;
    let evidence = format!("helm: revision {revision}, {status} since {updated}");

    if let Some(lease) = snapshot.active_lease() {
        let title = format!("mqctl is changing the release: {lease}");
        return Some(Finding::info(ErrorCode::HelmPending, title).evidence(evidence));
    }

    let limit = snapshot.profile.timeouts.install.as_secs().max(MAX_OPERATION);
    let is_recent = release
        .started_at()
        .is_some_and(|began| snapshot.now.0 < began.as_second().saturating_add_unsigned(limit));
    if is_recent && snapshot.cluster.lease.is_none() && snapshot.cluster.journal.operation.is_none()
    {
        let title = "Helm may still be changing the release";
        let finding = Finding::info(ErrorCode::HelmPending, title)
            .evidence(evidence)
            .fix(Fix::manual("wait for Helm to finish").then(Fix::inspect(mqctl!["doctor", name])));
        return Some(finding);
    }

    let title = format!(
        "an interrupted Helm operation left the release {status}, which blocks further \
             changes"
    );
    let command = if status == "pending-install" { "install" } else { "upgrade" };
    let finding = Finding::error(ErrorCode::HelmPending, title)
        .evidence(evidence)
        .fix(Fix::operation(mqctl![command, name]))
        .caution("but `helm rollback` may start an older broker on newer data");
    Some(finding)
}

/// Symptom: `helm list` shows the release as `failed`.
/// Cause: the API server rejected an object, a hook failed, or `--wait` timed out. Helm doesn't undo
/// what it had already applied.
/// Source: helm, pkg/action/upgrade.go (`failRelease`).
pub(super) fn failed(snapshot: &Snapshot) -> Option<Finding> {
    let release = snapshot.cluster.release.get().filter(|release| release.failed())?;
    let reason = release.reason.as_deref().map_or_else(|| "no reason given".to_owned(), readable);

    let name = &snapshot.profile.name;
    let fix = if snapshot.profile.discovered.is_some() {
        Fix::inspect(snapshot.target.helm(&["history", &snapshot.target.release]))
    } else {
        Fix::operation(mqctl!["upgrade", name]).note("its plan starts from what's really running")
    };

    let title = format!("Helm revision {} failed, and may be partly applied", release.revision);
    let finding = Finding::warning(ErrorCode::HelmFailed, title);
    Some(finding.evidence(format!("helm: {reason}")).fix(fix))
}

/// Symptom: upgrade and uninstall fail with `unable to build kubernetes objects`.
/// Cause: the release record refers to an API that Kubernetes has removed, or to a custom resource
/// whose definition was deleted.
/// Source: Helm documentation, Deprecated Kubernetes APIs; seen with helm 3 and 4.
pub(super) fn record_api(snapshot: &Snapshot) -> Option<Finding> {
    let unusable = snapshot.records.unusable.first()?;
    let removed = unusable.removed.first()?;
    let revision = unusable.revision;
    // After a failed uninstall or an interrupted Helm operation, every later command fails, even
    // though the brokers are running.
    let is_stuck = snapshot.cluster.release.get().is_some_and(HelmRelease::pending);

    let title = format!(
        "Helm's release record contains {} with API version {}, which this cluster does not serve",
        removed.object, removed.api
    );
    let evidence =
        format!("revision {revision}: Helm can neither upgrade nor uninstall the release");
    let finding = Finding::error(ErrorCode::RecordApi, title)
        .warning_if(!is_stuck)
        .evidence(evidence)
        .fix(match unusable.repair(&snapshot.target) {
            Ok((command, remark)) => Fix::in_place(command).note(remark),
            Err(instruction) => Fix::manual(instruction),
        })
        .caution("but `helm uninstall` would fail and leave the release `uninstalling`");
    Some(finding)
}

/// Symptom: every install and upgrade is refused.
/// Cause: a release with this name was installed from a different chart.
/// Source: Helm documentation, `helm upgrade`.
pub(super) fn other_chart(snapshot: &Snapshot) -> Option<Finding> {
    let chart = snapshot.cluster.foreign_chart(&snapshot.profile)?;
    if snapshot.cluster.journal.chart_switch().is_some() {
        return None;
    }

    let title = format!(
        "the release was installed from chart `{chart}`, but the profile uses {}",
        snapshot.profile.chart_title()
    );
    let caution = "do not run `helm uninstall`, which may delete the only copy of the Erlang \
                cookie and the password";
    let finding = Finding::error(ErrorCode::ReleaseTaken, title)
        .evidence("helm: the latest revision uses that chart")
        .fix(match EmbeddedChart::from_title(chart) {
            Some(chart) => Fix::edit_profile(format!("chart: {}", chart.reference())),
            None => edited_chart::restore_and_migrate(&snapshot.release(), &snapshot.cluster)
                .unwrap_or_else(|| Fix::manual("set `chart.ref` in the profile to that chart")),
        })
        .caution(caution);
    Some(finding)
}

/// Symptom: Helm fails with `invalid ownership metadata`, or fields change back and forth.
/// Cause: the StatefulSet or its Service carries another release's Helm annotations, or it has none
/// and the release doesn't exist.
/// Source: helm, pkg/action/validate.go.
pub(super) fn other_owner(snapshot: &Snapshot) -> Option<Finding> {
    if snapshot.profile.discovered.is_some() {
        return None;
    }

    // If Helm couldn't be queried, the release may exist. Argo CD never creates one.
    let lacks_release = !snapshot.cluster.release.is_present()
        && snapshot.unread(Layer::Helm).is_empty()
        && snapshot.cluster.sync_objects().is_empty();
    let is_headless =
        |service: &&Value| objects::name(service) == snapshot.names.headless_service();
    let mut foreign = vec![&snapshot.raw_set];
    foreign.extend(snapshot.services.iter().find(is_headless));
    foreign.retain(|object| match ownership::release_of(object) {
        Some(release) => release != snapshot.profile.release.as_str(),
        None => !object.is_null() && lacks_release,
    });
    let owner = ownership::release_of(foreign.first()?);

    let names: Vec<String> = foreign.into_iter().map(object_name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let belong = pods_do(&names, "belongs", "belong");

    Some(if let Some(other) = owner {
        let risk = "the two releases overwrite each other's changes; don't delete either until you \
             know which one owns the object";
        Finding::warning(ErrorCode::Ownership, format!("{belong} to Helm release `{other}`"))
            .fix(Fix::inspect(snapshot.target.helm(&["status", other])))
            .risk(risk)
    } else {
        Finding::warning(ErrorCode::Ownership, format!("{belong} to no Helm release"))
            .fix(Fix::operation(mqctl!["install", snapshot.profile.name, "--adopt-objects"]))
            .caution("the plan shows all changes first")
    })
}

/// Symptom: mqctl commands block.
/// Cause: another mqctl process is changing the release, or was killed while doing so.
/// Source: the Lease that allows only one mqctl process at a time to change a release.
pub(super) fn locked(snapshot: &Snapshot) -> Option<Finding> {
    let lease = snapshot.cluster.lease.as_ref()?;
    // Another finding already mentions the process.
    if snapshot.cluster.recovery().is_some()
        || snapshot.cluster.unfinished(&snapshot.profile).is_some()
        || snapshot.cluster.release.get().is_some_and(HelmRelease::pending)
    {
        return None;
    }

    let name = &snapshot.profile.name;
    Some(if lease.is_expired {
        let title = format!("an mqctl process was killed while changing the release: {lease}");
        Finding::info(ErrorCode::Locked, title)
            .fix(Fix::inspect(mqctl!["plan", name]).note("shows the remaining changes"))
    } else {
        let title = format!("another mqctl process is changing the release: {lease}");
        Finding::info(ErrorCode::Locked, title)
            .fix(Fix::operation(mqctl!["abandon", name]).note("if that process is stuck"))
    })
}
