//! Offers a backup or a restore in the plans of other commands.

use crate::live::state::backup::create_command;
use crate::live::state::lineage::{self, DataLoss, RECOMMENDED_FOR};
use crate::live::state::{BrokerSet, ClusterState};
use crate::profile::{Profile, Release};
use crate::system::units::count;
use crate::text::{Text, text};

/// `None` unless all brokers run, which a backup needs.
pub(crate) fn backup_first(release: &Release, state: &ClusterState) -> Option<Text> {
    state.stateful_set.as_ref().filter(|set| set.replicas > 0 && BrokerSet::all_ready(set))?;

    Some(text!["only a backup can undo this; make one first: ", create_command(&release.profile)])
}

/// For a plan that loses data: a backup if one is possible, and else the last one. After an earlier
/// loss, a new backup would only save what is left, so the one from before that loss is offered too.
pub(crate) fn before_loss(release: &Release, state: &ClusterState) -> Vec<Text> {
    match backup_first(release, state) {
        Some(backup) => [backup].into_iter().chain(undo_earlier_loss(release, state)).collect(),
        None => restore_instead(release, state),
    }
}

/// Offers the last backup from before a loss of data, and the last one of all.
pub(crate) fn restore_instead(release: &Release, state: &ClusterState) -> Vec<Text> {
    let Some(last) = &state.journal.last_backup else { return Vec::new() };
    let offer = format!(
        "a restore may lose less: it brings back {} from {}, and loses all that came later: ",
        count(last.messages, "message"),
        last.time
    );
    let offer = text![offer, last.restore_command(&release.profile.name)];
    undo_earlier_loss(release, state).into_iter().chain([offer]).collect()
}

/// `None` unless the last backup was made soon after a loss of data.
fn undo_earlier_loss(release: &Release, state: &ClusterState) -> Option<Text> {
    let last = state.journal.last_backup.as_ref()?;
    let loss = lineage::best_to_restore(&last.lineage.losses, RECOMMENDED_FOR, last.time)?;
    Some(undo_loss(&release.profile, loss))
}

pub(super) fn undo_loss(profile: &Profile, loss: &DataLoss) -> Text {
    let DataLoss { backup, cause, .. } = loss;
    let offer = format!(
        "{cause}; to go back to the last backup before that, with {} from {}: ",
        count(backup.messages, "message"),
        backup.time
    );
    text![offer, backup.restore_command(&profile.name)]
}
