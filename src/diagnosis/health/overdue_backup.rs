//! A schedule that has stopped producing backups.
//!
//! `status` and `doctor` fail on it. It's not one of `Health::problems`, because those hold up
//! changes, including the backup that would cure it.

use crate::context::operation::OperationKind;
use crate::diagnosis::finding::{Finding, Fix, duration};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::live::state::backup::create_command;
use crate::profile::Profile;
use crate::system::timestamp::Timestamp;

/// How many seconds two machines' clocks may differ by.
const CLOCK_SKEW: i64 = 30;

/// Symptom: none, until a backup is needed.
/// Cause: the job can't start, can't reach its repository, or refuses to lose a backlog.
/// Source: Kubernetes documentation, `CronJob`.
pub(crate) fn find(
    profile: &Profile,
    target: &Target,
    state: &ClusterState,
    now: Timestamp,
) -> Option<Finding> {
    let journal = &state.journal;
    let is_scheduled = profile.backup.schedule.is_some()
        && (state.backup_job.is_some() || state.secret_annotations.backup_schedule.is_some());
    if !is_scheduled || journal.operation_kind() == Some(OperationKind::Backup) {
        return None;
    }

    let last = journal.last_backup.as_ref().map(|last| last.time);
    let job = state.backup_job.as_ref();
    let created =
        job.map_or(&state.stateful_set.as_ref()?.created, |it| &it.metadata.creation_timestamp);
    let waiting_since = last.max(Timestamp::read(created));

    // A restore replaces the record of the last backup with an older one.
    let is_missed = |due: Timestamp| !journal.was_restored_since(due);
    let last_run = job.and_then(|job| job.last_due_run(now)).filter(|time| is_missed(*time));
    let oldest_allowed = now.plus(-profile.backup.longest_gap());

    let title = if last_run > last.map(|time| time.plus(CLOCK_SKEW)) {
        "the last scheduled backup failed"
    } else if waiting_since? < oldest_allowed && is_missed(oldest_allowed) {
        "a scheduled backup is overdue"
    } else {
        return None;
    };

    let pods = format!("--selector=mqctl/backup={}", target.release);
    let logs = target.kubectl(&["logs", &pods, "--container", "backup"]);
    let fix = match last_run {
        Some(_) => Fix::inspect(logs).note("shows why"),
        None => Fix::operation(create_command(profile)),
    };
    Some(Finding::error(ErrorCode::Backup, title).evidence(age_of_last(state, now)).fix(fix))
}

pub(crate) fn age_of_last(state: &ClusterState, now: Timestamp) -> String {
    match &state.journal.last_backup {
        Some(last) => {
            format!("the last complete backup started {} ago", duration(now.0 - last.time.0))
        }
        None => "the release has no complete backup".to_owned(),
    }
}
