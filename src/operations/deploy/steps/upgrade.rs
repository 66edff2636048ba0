//! Extra steps for changing a running release: backing up the definitions, reclaiming fields for
//! Helm, and enabling feature flags.

use super::{distribution, reconfigure};
use crate::engine::{Step, Verb};
use crate::kube::api::FieldConflict;
use crate::kube::kubectl;
use crate::live::state::ClusterState;
use crate::operations::definitions::backup::{backup_step, precautionary_step};
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::{khepri_migration, object_changes};
use crate::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::text::plurals;

pub(crate) fn back_up_before_restart(change: &ReleaseChange<'_>) -> Option<Step> {
    if distribution::tolerates_missing_brokers(change) {
        return None;
    }
    if !change.restarts() && reconfigure::outdated_pods(change, true).is_empty() {
        return None;
    }

    // There's no way back from a new RabbitMQ series or a feature flag.
    let is_final = change.changes_series() || enable_feature_flags(change, false).is_some();
    let step = if is_final { backup_step } else { precautionary_step };

    let pod = change.state.ready().next()?;
    Some(step(&change.release.target, pod, change.next.backup.clone()?))
}

/// Makes Helm the manager of fields that others have changed. Otherwise Helm 4 reports a conflict
/// and marks the release as failed. `is_only_change` says that the profile is deployed otherwise.
pub(crate) fn reset_fields(change: &ReleaseChange<'_>, is_only_change: bool) -> Option<Step> {
    let preview = change.preview()?;
    if preview.foreign.is_empty() {
        return None;
    }

    let fields = plurals::count(preview.foreign.len(), "field");
    let mut step = Step::changes(Verb::RESET, fields, "reverts changes made outside Helm")
        .notes(preview.foreign.iter().map(object_changes::conflict_line))
        .run(kubectl::reclaim_fields("helm", &change.release.target, preview.objects.clone()));

    // The edit may be what keeps the brokers running. If nobody has asked for a change, that also
    // goes for the edits of other programs.
    let mut edits = preview.foreign.iter().filter(|conflict| conflict.is_edited);
    let needs_name = edits.any(|edit| is_only_change || is_hotfix(edit, change.state));
    if needs_name && !change.state.is_outage() {
        step.effects.push("To keep an edit, make the same change in the profile".into());
        step.needs_release_name = Some("this undoes somebody else's change");
    }
    Some(step)
}

fn is_hotfix(edit: &FieldConflict, state: &ClusterState) -> bool {
    // mqctl itself uses kubectl for these while it stops, scales or recovers a release.
    let journal = &state.journal;
    let is_busy = journal.operation.is_some()
        || journal.recovery.is_some()
        || journal.size_before_shutdown.is_some();
    let is_own = is_busy
        && (edit.field == ".spec.replicas" || edit.field.starts_with(".spec.updateStrategy"));

    edit.manager.starts_with("kubectl") && edit.manager != "kubectl-rollout" && !is_own
}

/// Enables all stable feature flags. This always follows a change, since a new version may bring
/// new flags. Otherwise it's only needed if a broker reports disabled flags.
pub(crate) fn enable_feature_flags(change: &ReleaseChange<'_>, is_changed: bool) -> Option<Step> {
    // The next plan enables them, once it has checked the later steps and said what they do.
    if change.finishes_step_first {
        return None;
    }

    let has_disabled_flags = change
        .statuses()
        .any(|status| status.flags_off.as_ref().is_some_and(|flags| !flags.is_empty()));
    if !change.opt_ins.all_feature_flags || !(is_changed || has_disabled_flags) {
        return None;
    }

    let target = &change.release.target;
    let enable = kubectl::enable_feature_flag(target, "all", change.release.profile.timeouts.boot);
    let step =
        Step::changes(Verb::ENABLE, "all stable feature flags", "prevents a later downgrade");

    // In that series, `khepri_db` is one of the stable flags.
    let migrates = Series::parse(&change.final_profile().image.tag) == Some(LAST_WITH_MNESIA)
        && change.next.uses_khepri(change.state) != Some(true);
    Some(if migrates {
        khepri_migration::migrate(step, target, vec![enable])
    } else {
        step.run(enable)
    })
}
