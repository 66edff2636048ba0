//! Fixes that apply a stored Helm revision. Anyone who can edit Secrets in the namespace can forge
//! that record, and Helm applies it with the permissions of whoever pastes the command. So rules
//! only propose a rollback: `collect` reviews it, and it's withheld unless the review passed.

use super::action::{Alternative, Impact};
use super::{Fix, Owner, git, helm, is_scaled_up, replace_pods};
use crate::diagnosis::snapshot::Snapshot;
use crate::helm::HelmRelease;
use crate::helm::review::{UNREVIEWED, warn_against_rollback};
use crate::text::mqctl;

/// For this many seconds after an upgrade, it's the likely cause of any failure.
const RECENT: i64 = 86_400;

/// Returns the fix that goes back to a revision, or why there is none. The record is reviewed
/// later, but the caller must know that the revision's RabbitMQ version and storage fit the data.
pub(crate) fn to_revision(snapshot: &Snapshot, revision: u32) -> Result<Fix, String> {
    match Owner::of(snapshot) {
        Owner::Profile => {
            let restore =
                Fix::manual(format!("revert the profile to how it was in revision {revision}"));
            return Ok(restore.then(Fix::rollout(mqctl!["upgrade", snapshot.profile.name])));
        }
        Owner::MissingProfile => return Err("a rollback requires the profile".to_owned()),
        Owner::Helm(..) | Owner::Objects => {}
    }

    if let Some(git) = git(snapshot) {
        return Err(format!("{git} would undo a rollback"));
    }
    if is_scaled_up(snapshot) {
        return Err("a rollback would remove the brokers that were added by hand".to_owned());
    }
    if snapshot.cluster.chart_source.as_ref().is_some_and(|source| !source.prefix.is_empty()) {
        return Err("a rollback would also revert the parent chart's applications".to_owned());
    }
    Ok(with_helm(snapshot, revision, true).then(replace_pods(snapshot, true)))
}

/// Undoes a recent Helm upgrade that kept the image and the storage.
pub(crate) fn undo_upgrade(snapshot: &Snapshot) -> Option<Fix> {
    let upgraded = snapshot.cluster.release.get().and_then(HelmRelease::started_at)?;
    if snapshot.now.0 - upgraded.as_second() >= RECENT {
        return None;
    }

    let revision = snapshot.cluster.chart_source.as_ref()?.undo?;
    Some(to_revision(snapshot, revision).ok()?.note("undoes the last upgrade, the likely cause"))
}

pub(super) fn with_helm(snapshot: &Snapshot, revision: u32, replaces_pods: bool) -> Fix {
    let words = ["rollback", &snapshot.target.release, &revision.to_string()];
    Fix::run(helm::call(snapshot, &words), Impact::RollsBack { revision, replaces_pods })
}

/// The revisions that a fix or its alternatives would apply.
pub(crate) fn proposed(fix: &Fix) -> impl Iterator<Item = u32> {
    fix.alternatives.iter().map(|it| &it.fix).chain([fix]).flat_map(revisions)
}

pub(super) fn revisions(fix: &Fix) -> impl Iterator<Item = u32> {
    fix.commands().filter_map(|(_, impact)| match impact {
        Impact::RollsBack { revision, .. } => Some(*revision),
        _ => None,
    })
}

/// Replaces each rollback that didn't pass its review with a warning.
pub(crate) fn withhold_unsafe(snapshot: &Snapshot, fix: &mut Fix) {
    let alternatives = std::mem::take(&mut fix.alternatives);
    if let Some(warning) = objection(snapshot, fix) {
        *fix =
            Fix::manual("upgrade the Helm release with a chart and values that you know are good")
                .note(warning);
    }

    for alternative in alternatives {
        let Alternative { fix: other, .. } = &alternative;
        match objection(snapshot, other) {
            Some(warning) => fix.notes.push(warning),
            None => fix.alternatives.push(alternative),
        }
    }
}

fn objection(snapshot: &Snapshot, fix: &Fix) -> Option<String> {
    revisions(fix).find_map(|revision| match snapshot.rollback_reviews.get(&revision) {
        Some(review) => review.clone().err(),
        None => Some(warn_against_rollback(revision.into(), UNREVIEWED)),
    })
}
