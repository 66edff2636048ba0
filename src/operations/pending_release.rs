//! Handles a release whose last Helm operation never finished, because Helm was killed or is still
//! running.

use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;

use crate::engine::{Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::{self, HelmRelease};
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::state::ClusterState;
use crate::operations::brokers::removal;
use crate::profile::{Profile, Release};
use crate::text::mqctl;

/// Helm is presumed dead after this long, unless the profile's install timeout is longer.
const MAX_OPERATION: Duration = Duration::from_secs(600);

/// Cleans up after a killed Helm process, which leaves the release in a `pending-…` status that
/// blocks later Helm commands. Set `removes_brokers` if the plan scales the StatefulSet down before
/// this step.
///
/// # Errors
/// Fails if the release has to be uninstalled and Kubernetes would delete its volumes.
pub(crate) fn clear(state: &Live, removes_brokers: bool) -> Result<Option<Step>, Failure> {
    let target = state.target();
    let Some(release) = state.release.get().filter(|release| release.pending()) else {
        return Ok(None);
    };
    let HelmRelease { revision, status, .. } = release;
    let cause = format!("Helm was interrupted at revision {revision} (`{status}`)");

    let step = if release.needs_uninstall() {
        let detail = format!("{cause}; deletes pods and Services but keeps the volumes");
        removal::uninstall(state, Step::changes(Verb::UNINSTALL, "the release", detail))?
    } else if removes_brokers || is_rollback_harmful(state) {
        let detail = format!("{cause}; keeps all other objects");
        Step::changes(Verb::DELETE, "the Helm release record", detail)
            .run(kubectl::delete(target, &[helm::record_name(target, revision)]).or_of_chart())
    } else {
        let detail = format!(
            "{cause}; restarts pods that differ from the previous revision, and keeps the volumes"
        );
        removal::roll_back(state, Step::changes(Verb::ROLL_BACK, "the release", detail))
    };
    Ok(Some(step))
}

/// The newest revision once [`clear`] has run, in a plan that removes no brokers.
pub(crate) fn revision_once_cleared(state: &ClusterState) -> Option<u64> {
    let release = state.release.get()?;
    let revision: u64 = release.revision.parse().ok()?;
    if !release.pending() {
        Some(revision)
    } else if release.needs_uninstall() {
        None
    } else if is_rollback_harmful(state) {
        revision.checked_sub(1)
    } else {
        revision.checked_add(1)
    }
}

/// If the StatefulSet is being recreated, a rollback would hit the same immutable fields. During a
/// version upgrade, it would start the old version on data written by the new one. If the replica
/// count differs, it would cut off members or start brokers that the cluster has forgotten.
fn is_rollback_harmful(state: &ClusterState) -> bool {
    was_recreating(state)
        || state.image_tag().is_some_and(|tag| state.is_other_series(tag))
        || state.rollback_may_scale
}

/// Whether an upgrade was interrupted while recreating the StatefulSet.
pub(crate) fn was_recreating(state: &ClusterState) -> bool {
    state.journal.saved_stateful_set.is_some()
}

/// Refuses to continue if Helm may still be running. That's ruled out if the mqctl process that
/// started it has exited, or if the operation began too long ago.
///
/// # Errors
/// Fails with exit code 75, before changing anything, if another mqctl process holds the Lease or
/// Helm may be running outside mqctl.
pub(crate) fn require_no_running_helm(
    release: &Release,
    state: &ClusterState,
    now: Timestamp,
) -> Result<()> {
    let Some(pending) = state.release.get().filter(|release| release.pending()) else {
        return Ok(());
    };

    match &state.lease {
        Some(lease) if lease.is_expired => Ok(()),
        Some(lease) => Err(lease.held_error(release.name(), &release.profile.name).into()),
        None if state.journal.operation.is_some() => Ok(()),
        None if is_old(pending, &release.profile, now) => Ok(()),
        None => Err(may_still_run(pending, release).into()),
    }
}

/// Whether the operation began too long ago to still be running.
fn is_old(release: &HelmRelease, profile: &Profile, now: Timestamp) -> bool {
    // Treat a missing start time as old, or the release would stay locked forever.
    let Some(begun) = release.started_at() else { return true };

    let longest = MAX_OPERATION.max(profile.timeouts.install);
    now.as_second() - begun.as_second() > i64::try_from(longest.as_secs()).unwrap_or(i64::MAX)
}

fn may_still_run(pending: &HelmRelease, release: &Release) -> Failure {
    let HelmRelease { status, revision, updated, .. } = pending;
    let minute = updated.get(..16).unwrap_or(updated);
    let message = format!(
        "`{}` has been {status} since {minute} (revision {revision}); another Helm process \
         may still be running",
        release.name()
    );

    Failure::before_changes(ErrorKind::TimedOut, message)
        .hint("run the same command again once Helm finishes")
        .hint(mqctl!["abandon", release.profile.name].comment("if Helm is no longer running"))
        .code(ErrorCode::HelmPending)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;

    use super::*;
    use crate::profile;

    #[test]
    fn uses_the_start_time_that_helm_reports() {
        let text = "format: 1\nnamespace: mq\ntimeouts: {install: 20m}\n";
        let profile = profile::read(text, Path::new("profiles/q.yaml")).unwrap();
        let old = |now: &str, updated: &str| {
            let release = json!({
                "revision": "1",
                "status": "pending-install",
                "chart": "c",
                "updated": updated,
            });
            is_old(&serde_json::from_value(release).unwrap(), &profile, now.parse().unwrap())
        };

        let updated = "2026-11-22 12:03:00.157753461 +0100 CET";
        assert!(!old("2026-11-22T11:04:00Z", updated), "a minute");
        assert!(!old("2026-11-22T11:22:59Z", updated), "the profile gives Helm 20 minutes");
        assert!(old("2026-11-22T11:23:01Z", updated));
        assert!(!old("2026-11-22T11:02:00Z", updated), "the clock on Helm's machine is ahead");
        assert!(old("2026-11-22T11:04:00Z", "long ago"));
    }
}
