//! Offers a backup or a restore in the plans of other commands.

use crate::profile::{Profile, Release};
use crate::release::state::{BrokerSet, ClusterState};
use crate::system::units::count;
use crate::text::{Command, Text, mqctl, text};

/// `None` unless all brokers run, which a backup needs.
pub(crate) fn backup_first(release: &Release, state: &ClusterState) -> Option<Text> {
    state.stateful_set.as_ref().filter(|set| set.replicas > 0 && BrokerSet::all_ready(set))?;

    Some(text!["only a backup can undo this; make one first: ", create(&release.profile)])
}

/// The command for a new backup. It never names the repository of the last one: anyone in the
/// namespace can change that note, and would then get the backup.
pub(crate) fn create(profile: &Profile) -> Command {
    let create = mqctl!["backup", "create", profile.name];
    match profile.backup.repository {
        Some(_) => create,
        None => create.args(["--repository", "backups"]),
    }
}

/// For a plan that loses data: a backup if one is possible, and else the last one.
pub(crate) fn before_loss(release: &Release, state: &ClusterState) -> Option<Text> {
    backup_first(release, state).or_else(|| restore_instead(release, state))
}

/// `None` if the release has no backup.
pub(crate) fn restore_instead(release: &Release, state: &ClusterState) -> Option<Text> {
    let last = state.journal.last_backup.as_ref()?;
    let offer = format!(
        "a restore may lose less: it brings back {} from {}, and loses all that came later: ",
        count(last.messages, "message"),
        last.time
    );
    Some(text![offer, last.restore_command(&release.profile.name)])
}
