//! The rule for backups that are missing.

use crate::commands::backup::offer;
use crate::commands::doctor::finding::{Finding, with_remark};
use crate::commands::doctor::snapshot::{Snapshot, duration};
use crate::error::code::ErrorCode;
use crate::release::state::backup::BackupJob;

/// Seconds by which the clocks of two computers may differ.
const CLOCK_SKEW: i64 = 30;

/// Symptom: none, until a backup is needed.
/// Cause: the job cannot start or reach its repository, or no one makes a backup.
/// Source: Kubernetes documentation, `CronJob`.
pub(super) fn missing(snapshot: &Snapshot) -> Option<Finding> {
    let Snapshot { cluster, profile, now, .. } = snapshot;
    let set = cluster.stateful_set.as_ref()?;
    let last = cluster.journal.last_backup.as_ref();
    let age = last.map(|last| now.0 - last.time.0);
    let evidence = match age {
        Some(age) => format!("the last complete backup began {} ago", duration(age)),
        None => "the release has no complete backup".to_owned(),
    };

    let last_run = cluster.backup_job.as_ref().and_then(BackupJob::last_ended_run);
    if last_run > last.map(|last| last.time.plus(CLOCK_SKEW)) {
        let pods = format!("--selector=mqctl/backup={}", snapshot.target.release);
        let finding = Finding::warning(ErrorCode::Backup, "the last scheduled backup has failed");
        let logs = snapshot.kubectl(&["logs", &pods]);
        return Some(finding.evidence(evidence).fix(with_remark(logs, "shows why")));
    }

    if profile.backup.repository.is_none() && last.is_none() {
        return None;
    }
    let is_expected =
        profile.backup.repository.is_some() || cluster.secret_annotations.backup_schedule.is_some();
    let gap = age.or_else(|| snapshot.age(&set.created))?;

    let title = if cluster.journal.failed_backup > last.map(|last| last.time) {
        "the last backup has failed".to_owned()
    } else if is_expected && gap > profile.backup.longest_gap() {
        format!("no backup for {}", duration(gap))
    } else {
        return None;
    };
    let finding =
        Finding::warning(ErrorCode::Backup, title).evidence(evidence).fix(offer::create(profile));
    Some(finding.risk("each broker stops while its volume is copied"))
}
