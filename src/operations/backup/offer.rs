//! Suggests a backup or a restore in other commands' plans.

use crate::live::state::ClusterState;
use crate::live::state::backup::{DataLoss, create_command};
use crate::live::state::lineage::{self, RECOMMENDED_FOR};
use crate::profile::{Profile, Release};
use crate::text::plurals::count;
use crate::text::{Text, text};

/// Returns `None` unless all members are running, which a backup requires.
pub(crate) fn backup_first(release: &Release, state: &ClusterState) -> Option<Text> {
    let set = state.stateful_set.as_ref().filter(|set| set.replicas > 0)?;
    let serving = state.ready().count() + state.journal.given_up.len();
    let survivors_serve = state.awaits_replacements() && serving >= set.replicas as usize;
    if !(set.all_ready() || survivors_serve) {
        return None;
    }

    Some(text![
        "this can't be undone without a backup, so create one first: ",
        create_command(&release.profile)
    ])
}

/// For a plan that loses data, suggests a new backup if possible, or otherwise restoring the last
/// one. After an earlier loss, a new backup would only save what's left, so the backup from before
/// that loss is offered too.
pub(crate) fn before_loss(release: &Release, state: &ClusterState) -> Vec<Text> {
    match backup_first(release, state) {
        Some(backup) => [backup].into_iter().chain(undo_earlier_loss(release, state)).collect(),
        None => restore_instead(release, state),
    }
}

/// Offers the latest backup, and the last one from before any data loss.
pub(crate) fn restore_instead(release: &Release, state: &ClusterState) -> Vec<Text> {
    let Some(last) = &state.journal.last_backup else { return Vec::new() };
    let offer = format!(
        "a restore may lose less. It brings back {} from {}, but discards everything since: ",
        count(last.messages, "message"),
        last.time
    );
    let offer = text![offer, last.restore_command(&release.profile.name)];
    undo_earlier_loss(release, state).into_iter().chain([offer]).collect()
}

/// Returns `None` unless the last backup was made soon after data was lost.
fn undo_earlier_loss(release: &Release, state: &ClusterState) -> Option<Text> {
    let last = state.journal.last_backup.as_ref()?;
    let loss = lineage::best_to_restore(&last.lineage.losses, RECOMMENDED_FOR, last.time)?;
    Some(undo_loss(&release.profile, loss))
}

pub(super) fn undo_loss(profile: &Profile, loss: &DataLoss) -> Text {
    let DataLoss { backup, cause, .. } = loss;
    let offer = format!(
        "{cause}. To restore the last backup before that ({} from {}), run ",
        count(backup.messages, "message"),
        backup.time
    );
    text![offer, backup.restore_command(&profile.name)]
}
