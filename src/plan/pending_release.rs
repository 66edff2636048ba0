//! A release whose last Helm operation never ended: Helm was killed, or still runs. Pure.

use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;

use super::Step;
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::{Profile, Release};
use crate::recovery::in_progress;
use crate::tools::helm::{self, HelmRelease};
use crate::tools::kubectl;
use crate::tools::target::Target;

/// After this time Helm is considered dead, unless the profile gives an installation more time.
const LONGEST: Duration = Duration::from_secs(600);

/// Returns the step that cleans up after a killed Helm. It leaves the status `pending-…`, and every later Helm command
/// refuses to change such a release. `removes_brokers` says that the plan scales the StatefulSet down before this step.
pub(super) fn clear(target: &Target, state: &ClusterState, removes_brokers: bool) -> Option<Step> {
    let release = state.release.as_ref().filter(|r| r.pending())?;
    let revision = &release.revision;
    let (call, title, detail, done) = match release.status.as_str() {
        "pending-install" | "uninstalling" => (
            helm::uninstall(target),
            "uninstall the release",
            "deletes pods and Services, keeps volumes",
            "release uninstalled",
        ),
        // A rollback to the old StatefulSet would change the same immutable fields for which it is being recreated.
        // During a version step, it would start the old version on volumes that the new one has written.
        // With another number of brokers, it would cut off members, or start brokers that the cluster has forgotten.
        _ if removes_brokers
            || state.rollback_may_scale
            || was_recreating(state)
            || state.image_tag().is_some_and(|tag| state.is_other_series(tag)) =>
        {
            (
                kubectl::delete(target, &[helm::record_name(target, revision)]),
                "delete the Helm release record",
                "keeps all other objects",
                "Helm release record deleted",
            )
        }
        _ => (
            helm::rollback(target),
            "roll back the release",
            "to the previous revision; restarts pods that differ from it, keeps volumes",
            "release rolled back",
        ),
    };
    let detail = format!("Helm was interrupted at revision {revision} (`{}`); {detail}", release.status);
    Some(Step::changes(title, detail).run(call).done(done))
}

/// Returns whether an upgrade was interrupted while it recreated the StatefulSet.
pub(super) fn was_recreating(state: &ClusterState) -> bool {
    state.evidence.as_ref().is_some_and(|object| in_progress::saved_statefulset(object).is_some())
}

/// Refuses to continue if a Helm process may still run. It cannot if the mqctl process that held the Lease is dead, or
/// if the operation began too long ago.
///
/// # Errors
/// Another mqctl process holds the Lease, or Helm may run on its own: exit 75, nothing changed.
pub(crate) fn require_no_running_helm(release: &Release, state: &ClusterState, now: Timestamp) -> Result<()> {
    let Some(pending) = state.release.as_ref().filter(|r| r.pending()) else { return Ok(()) };
    match &state.lease {
        Some(lease) if lease.is_expired => Ok(()),
        Some(lease) => Err(lease.held_error(release.name(), &release.profile.name).into()),
        None if is_old(pending, &release.profile, now) => Ok(()),
        None => Err(may_run(pending, release).into()),
    }
}

/// Returns whether the operation began too long ago to still run. If the start time is unknown it counts as old,
/// because the release would otherwise stay locked forever.
fn is_old(release: &HelmRelease, profile: &Profile, now: Timestamp) -> bool {
    let longest = LONGEST.max(profile.timeouts.install);
    release
        .started_at()
        .is_none_or(|begun| now.as_second() - begun.as_second() > i64::try_from(longest.as_secs()).unwrap_or(i64::MAX))
}

fn may_run(pending: &HelmRelease, release: &Release) -> Failure {
    let begun = pending.updated.get(..16).unwrap_or(&pending.updated);
    let text = format!(
        "`{}` is {} since {begun} (revision {}): another Helm process may still be running",
        release.name(),
        pending.status,
        pending.revision
    );
    Failure::before_changes(ExitCode::TimedOut, text)
        .hint("run the same command again when Helm has finished")
        .hint(format!("mqctl unlock {}   # if Helm is no longer running", release.profile.name))
        .code(ErrorCode::HelmPending)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_the_start_time_that_helm_reports() {
        let text = "format: 1\nnamespace: mq\ntimeouts: {install: 20m}\n";
        let profile = crate::profile::read(text, std::path::Path::new("profiles/q.yaml")).unwrap();
        let old = |now: &str, updated: &str| {
            let release =
                serde_json::json!({"revision": "1", "status": "pending-install", "chart": "c", "updated": updated});
            is_old(&serde_json::from_value(release).unwrap(), &profile, now.parse().unwrap())
        };
        let updated = "2026-11-22 12:03:00.157753461 +0100 CET";
        assert!(!old("2026-11-22T11:04:00Z", updated), "a minute");
        assert!(!old("2026-11-22T11:22:59Z", updated), "the profile lets helm work for 20 minutes");
        assert!(old("2026-11-22T11:23:01Z", updated));
        assert!(!old("2026-11-22T11:02:00Z", updated), "the clock of helm's machine is ahead");
        assert!(old("2026-11-22T11:04:00Z", "long ago"));
    }
}
