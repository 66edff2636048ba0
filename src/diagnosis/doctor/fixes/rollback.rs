//! Fixes that apply a stored Helm revision. Anyone who can edit Secrets in the namespace can forge
//! that record, and Helm applies it with the permissions of whoever pastes the command. So rules
//! only propose a rollback: `collect` reviews it, and it's withheld unless the review passed.

use super::change::Change;
use super::dispatch::apply;
use super::dispatch::{by_hand, reapply};
use super::owner::{Owner, git, is_scaled_up};
use super::pods::replace_pods;
use super::{helm, objects, profile};
use crate::chart::settings::Place;
use crate::diagnosis::doctor::snapshot::BrokerSnapshot;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::doctor::snapshot::last_change::ChangeHistory;
use crate::diagnosis::finding::fix::{Action, Alternative, Impact};
use crate::diagnosis::finding::{Finding, Fix, Risk};
use crate::error::code::ErrorCode;
use crate::live::state::BrokerPod;
use crate::live::stored_revision::{Concern, warn_against_rollback};
use crate::rabbitmq::versions::Series;
use crate::text::{Subcommand, mqctl};

/// Problems that a bad change can cause and that undoing it resolves, unlike damaged data, say.
const UNDOABLE: [ErrorCode; 7] = [
    ErrorCode::Admission,
    ErrorCode::Dns,
    ErrorCode::Img,
    ErrorCode::MissingObject,
    ErrorCode::NotReady,
    ErrorCode::ProbeKill,
    ErrorCode::Unschedulable,
];

/// Returns the fix that goes back to a revision, or why there is none. The record is reviewed
/// later, but the caller must know that the revision's RabbitMQ version and storage fit the data.
pub(crate) fn to_revision(snapshot: &Snapshot, revision: u32) -> Result<Fix, String> {
    match Owner::of(snapshot) {
        Owner::Profile => {
            let restore =
                Fix::manual(format!("revert the profile to how it was in revision {revision}"));
            return Ok(restore.then(profile::deploy(snapshot, true, false)));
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
    if snapshot.records.chart.as_ref().is_some_and(|source| !source.prefix.is_empty()) {
        return Err("a rollback would also revert the parent chart's applications".to_owned());
    }
    Ok(helm::roll_back(snapshot, revision, true).then(replace_pods(snapshot, true)))
}

/// Returns the fix that puts the brokers back on the `needed` series after a downgrade.
pub(crate) fn go_forward(snapshot: &Snapshot, needed: Series) -> Fix {
    let can_read_data = |tag: &&str| Series::parse(tag) >= Some(needed);
    let tags: Vec<&str> = snapshot.cluster.pods.iter().filter_map(BrokerPod::tag).collect();

    // If no pod has the older image, none has to be replaced, and that would overwrite evidence.
    if let Some(tag) = tags.first().filter(|_| tags.iter().all(can_read_data)) {
        let mut fix = apply(snapshot, &[Change::field(Place::Tag, &[], *tag)]);
        fix.actions.retain(|action| match action {
            Action::Run(_, Impact::DeletesPods(_)) => false,
            Action::Run(wait, Impact::ReplacesPods) => {
                wait.subcommand() != Some(Subcommand::Doctor)
            }
            _ => true,
        });
        return fix
            .note(format!("puts {tag} back; `{}` can then start the brokers", mqctl!["recover"]));
    }

    let change = snapshot.last_change.as_ref().filter(|it| it.previous_series() >= Some(needed));
    let Some((change, tag)) = change.and_then(|it| Some((it, it.previous_tag.as_deref()?))) else {
        let what = format!("go back to the image that last ran, with RabbitMQ {needed} or later");
        return by_hand(snapshot, &what, None);
    };

    // The newer image may need the newer chart too.
    if change.history == ChangeHistory::Helm
        && change.keeps_data
        && snapshot.profile.unmanaged().is_some()
        && let Ok(rollback) = to_revision(snapshot, change.from_revision)
    {
        return rollback.note(format!("goes forward to {tag} again"));
    }
    apply(snapshot, &[Change::field(Place::Tag, &[], tag)])
}

/// Offers to undo the change that preceded a failure, if that's safe.
pub(crate) fn offer_way_back(snapshot: &Snapshot, finding: &mut Finding) {
    let is_undoable = finding.is_error()
        && UNDOABLE.contains(&finding.code)
        && snapshot.in_trouble().next().is_some();
    let undo = undo_edits(snapshot, finding.code).or_else(|| undo_last_change(snapshot));
    let (true, Some(undo)) = (is_undoable, undo) else { return };

    // A fix for a known cause comes first, unless it takes manual work and the way back doesn't.
    let own = std::mem::take(&mut finding.fix);
    let needs_work = |fix: &Fix| fix.actions.iter().any(|it| matches!(it, Action::Manual(_)));
    let is_vague = finding.code == ErrorCode::NotReady && !own.changes_something();
    let is_quicker =
        snapshot.profile.unmanaged().is_some() && needs_work(&own) && !needs_work(&undo);

    finding.fix = if is_vague || is_quicker {
        undo.with_alternative(own, std::mem::replace(&mut finding.risk, Risk::of_actions()))
    } else {
        own.or(undo)
    };
}

fn undo_edits(snapshot: &Snapshot, code: ErrorCode) -> Option<Fix> {
    // A ConfigMap's contents only matter once a container runs.
    let is_relevant = matches!(code, ErrorCode::NotReady | ErrorCode::ProbeKill);
    if !is_relevant || !snapshot.manual_edits.as_ref()?.is_reversible {
        return None;
    }

    // `mqctl upgrade` replaces failing pods itself.
    let replace = snapshot.profile.unmanaged().and_then(|_| replace_pods(snapshot, false));
    Some(reapply(snapshot).then(replace).note("reverts the edits, which may be the cause"))
}

fn undo_last_change(snapshot: &Snapshot) -> Option<Fix> {
    let change = snapshot.last_change.as_ref().filter(|change| change.is_reversible)?;

    // A controller would put the change right back, so it has to be reverted at its source.
    let is_controlled = git(snapshot).is_some() || snapshot.target.has_operator;
    let undo = match change.history {
        ChangeHistory::Helm => to_revision(snapshot, change.from_revision).ok(),
        ChangeHistory::Rollout if is_controlled => None,
        ChangeHistory::Rollout => Some(objects::undo_rollout(snapshot, Some(change.from_revision))),
    };
    let undo = undo.unwrap_or_else(|| by_hand(snapshot, "revert the last change", None));
    Some(undo.note("goes back to before the last change, which may be the cause"))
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
        *fix = helm::manual_upgrade("with a chart and values that you know are good").note(warning);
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
        None => Some(warn_against_rollback(revision.into(), &Concern::Unreadable.to_string())),
    })
}

/// Returns a fix that reverts a failed RabbitMQ upgrade.
pub(crate) fn previous_version(snapshot: &Snapshot, failed: &BrokerSnapshot) -> Fix {
    let source = snapshot.records.chart.as_ref();
    // Brokers that are still running are a better guide to the previous version than Helm's
    // history.
    let running: Vec<&str> = snapshot.running().filter_map(|broker| broker.pod.tag()).collect();
    let recorded = source
        .and_then(|source| source.previous_version.as_ref())
        .filter(|(_, previous)| running.iter().all(|tag| tag == previous));
    let can_roll_back = snapshot.profile.unmanaged().is_some()
        && git(snapshot).is_none()
        && !is_scaled_up(snapshot);

    // The older image may need the older chart too.
    if let Some((revision, tag)) = recorded
        && let Ok(rollback) = to_revision(snapshot, *revision)
    {
        return rollback.note(format!("rolls back to {tag}"));
    }

    let mut tags = running
        .into_iter()
        .chain(recorded.map(|(_, tag)| tag.as_str()))
        .chain(snapshot.cluster.volume_image())
        .filter(|tag| !failed.pod.has_tag(tag));
    match (tags.next(), Owner::of(snapshot)) {
        (Some(tag), _) => apply(snapshot, &[Change::field(Place::Tag, &[], tag)]),
        (None, Owner::Objects) if can_roll_back && !snapshot.target.has_operator => {
            objects::undo_rollout(snapshot, None)
        }
        (None, _) => by_hand(snapshot, "go back to the previous image", None),
    }
}
