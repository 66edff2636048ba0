//! Rules for missing backups, and for lost data that a backup can restore.

use crate::context::operation::OperationKind;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix, duration};
use crate::diagnosis::health::overdue_backup;
use crate::error::code::ErrorCode;
use crate::live::state::backup::{BackupRecord, DataLoss, LossCause, create_command};
use crate::live::state::lineage::CurrentData;
use crate::text::Subcommand;
use crate::text::plurals::count;

/// Symptom: none, until a backup is needed.
/// Cause: backups fail, or nobody is taking them.
/// Source: the journal.
pub(super) fn missing(snapshot: &Snapshot) -> Option<Finding> {
    let Snapshot { cluster, profile, now, .. } = snapshot;
    let set = cluster.stateful_set.as_ref()?;
    let last = cluster.journal.last_backup.as_ref();
    let age = last.map(|last| now.0 - last.time.0);
    if let Some(overdue) = overdue_backup::find(profile, &snapshot.target, cluster, *now) {
        return Some(overdue);
    }

    if profile.backup.repository.is_none() && last.is_none() {
        return None;
    }
    let is_expected =
        profile.backup.repository.is_some() || cluster.secret_annotations.backup_schedule.is_some();
    let gap = age.or_else(|| snapshot.age(&set.created))?;

    let is_under_way = cluster.journal.operation_kind() == Some(OperationKind::Backup);
    let title = if !is_under_way && cluster.journal.failed_backup > last.map(|last| last.time) {
        "the last backup failed".to_owned()
    } else if is_expected && gap > profile.backup.longest_gap() {
        format!("no backup in {}", duration(gap))
    } else {
        return None;
    };
    let finding = Finding::warning(ErrorCode::Backup, title)
        .evidence(overdue_backup::age_of_last(cluster, *now))
        .fix(Fix::operation(create_command(profile)));
    Some(finding.risk("each broker stops while its volume is copied"))
}

/// Recommends restoring the last backup from before a data loss. This replaces any advice to import
/// definitions, which doesn't bring back messages. A loss that no rule reported gets its own
/// finding.
pub(super) fn offer_restore(snapshot: &Snapshot, findings: &mut Vec<(Layer, Finding)>) {
    let loss = recent_loss(snapshot);

    let mut is_offered = false;
    for (_, finding) in findings.iter_mut().filter(|(_, finding)| advises_import(finding)) {
        let before_loss = loss.as_ref().map(|loss| &loss.backup);
        if let Some(backup) = before_loss.or_else(|| before_damaged_start(snapshot, finding)) {
            *finding = with_restore(finding.clone(), snapshot, backup);
            is_offered = true;
        }
    }

    let is_settled = snapshot.all_brokers_running() && snapshot.cluster.journal.operation.is_none();
    if let Some(loss) = loss
        && is_settled
        && !is_offered
    {
        // After a partial loss, a restore may well cost more than it brings back.
        let title = format!("a backup contains data that was lost when {}", loss.cause);
        let is_total = loss.cause == LossCause::AllVolumes;

        // A reset leaves the files of quorum queues behind. Their own finding would come first, and
        // advise giving up messages that the backup has.
        let leftovers =
            findings.extract_if(.., |(_, it)| is_total && it.code == ErrorCode::QqOrphaned);
        let evidence = leftovers.flat_map(|(_, it)| [it.title].into_iter().chain(it.evidence));
        let finding =
            Finding::info(ErrorCode::DataLost, title).warning_if(is_total).evidence_lines(evidence);
        findings.push((Layer::Broker, with_restore(finding, snapshot, &loss.backup)));
    }
}

fn recent_loss(snapshot: &Snapshot) -> Option<DataLoss> {
    let data_ids = snapshot
        .running()
        .filter_map(|broker| Some((broker.name(), broker.status()?.data_id.as_deref()?)));
    let state = &snapshot.cluster;
    CurrentData { state, data_ids: data_ids.collect(), now: snapshot.now }.recent_loss()
}

fn advises_import(finding: &Finding) -> bool {
    matches!(finding.code, ErrorCode::VolumeReplaced | ErrorCode::DataLost)
        && finding.fix.runs_any(&[Subcommand::Definitions])
}

/// The last backup, if it predates the boot during which RabbitMQ discarded a damaged file.
fn before_damaged_start<'a>(snapshot: &'a Snapshot, finding: &Finding) -> Option<&'a BackupRecord> {
    let last = snapshot.cluster.journal.last_backup.as_ref()?;
    let broker = snapshot.running().find(|broker| finding.is_about(broker.name()))?;

    let is_older = snapshot.now.0 - last.time.0 > broker.running_for(snapshot);
    (finding.code == ErrorCode::DataLost && is_older).then_some(last)
}

fn with_restore(finding: Finding, snapshot: &Snapshot, backup: &BackupRecord) -> Finding {
    let age = duration(snapshot.now.0 - backup.time.0);
    let messages = count(backup.messages, "message");

    finding
        .evidence(format!(
            "the last backup before the loss was taken {age} ago and contains {messages}"
        ))
        .fix(Fix::operation(backup.restore_command(&snapshot.profile.name)))
        .risk("all changes since that backup will be lost")
}
