//! What an install or upgrade plan reports besides its steps.

use std::collections::BTreeSet;

use super::release_change::ReleaseChange;
use super::steps::{reconfigure, recreate_statefulset};
use super::{profile_changes, rollout, upgrade_path};
use crate::diagnosis::forecast::drift::{Difference, DriftKind, Remedy};
use crate::diagnosis::forecast::lint;
use crate::engine::PlanNotes;
use crate::error::code::ErrorCode;
use crate::operations::backup::offer;
use crate::rabbitmq::alarm;
use crate::rabbitmq::versions::{NEWEST_KNOWN, NEWEST_TESTED, Series};
use crate::text::{Text, text};

/// Splits the differences into those that a step reverts (`fixed_by_steps`) and those that remain
/// (`drift`).
pub(super) fn notes(change: &ReleaseChange<'_>, runs_helm: bool) -> PlanNotes {
    let profile = &change.release.profile;

    let mut fixed_by_steps = Vec::new();
    for conflict in change.preview().into_iter().flat_map(|preview| &preview.foreign) {
        let reverted = Difference::reverted_by_upgrade(&conflict.field, &conflict.manager, profile);
        fixed_by_steps.push(reverted);
    }
    if runs_helm {
        fixed_by_steps.extend(drift_outside_preview(change).cloned());
    }

    let drift = change
        .drift
        .iter()
        .filter(|difference| !is_fixed(change, difference, runs_helm))
        .map(|difference| difference.clone().despite_upgrade(profile))
        .collect();

    PlanNotes {
        profile_changes: profile_changes::of(change),
        standing_risks: standing_risks(change),
        fixed_by_steps,
        drift,
        forecast: change.forecast.to_vec(),
        ..PlanNotes::default()
    }
}

/// The risks that the deployed revision has in exactly the same form as the next one.
fn standing_risks(change: &ReleaseChange<'_>) -> Vec<ErrorCode> {
    let Some(preview) = change.preview() else {
        // A reinstall brings back the release as it was.
        let standing = change.forecast.iter().filter(|_| is_reapplied(change));
        return standing.map(|risk| risk.code).filter(|code| *code != ErrorCode::Img).collect();
    };
    let deployed =
        lint::of_release(change.release, &preview.deployed, change.next.uses_khepri(change.state));

    let (standing, new): (Vec<_>, Vec<_>) =
        change.forecast.iter().partition(|risk| deployed.iter().any(|old| old.title == risk.title));

    // Several rules can share a code.
    let codes = standing.into_iter().map(|risk| risk.code);
    let mut codes: Vec<_> =
        codes.filter(|code| new.iter().all(|risk| risk.code != *code)).collect();

    // These come true in a rollout, so they need explaining now, however old they are.
    if rollout::stops_brokers(change) {
        codes.retain(|code| !matches!(code, ErrorCode::Grace | ErrorCode::ConfNotRolled));
    }
    codes
}

/// Whether brokers have already run with exactly this profile.
fn is_reapplied(change: &ReleaseChange<'_>) -> bool {
    let secret = &change.state.secret_annotations;
    let is_recorded = secret.profile.as_ref().is_some_and(|it| !it.is_empty());
    let has_run = change.opt_ins.replaces_release || (is_recorded && secret.booted.is_some());
    has_run && profile_changes::of(change).is_empty()
}

/// Whether a step in the plan fixes this difference.
fn is_fixed(change: &ReleaseChange<'_>, difference: &Difference, runs_helm: bool) -> bool {
    let replaces_pods = (runs_helm && change.restarts()) || change.state.is_rollout_paused();

    match difference.kind {
        DriftKind::Setting | DriftKind::Plugin | DriftKind::Restart => {
            replaces_pods || !reconfigure::outdated_pods(change, runs_helm).is_empty()
        }
        DriftKind::Versions if matches!(difference.remedy, Remedy::Profile(_)) => replaces_pods,
        DriftKind::Storage => {
            recreate_statefulset::enlarge_older_claims(change).is_some()
                || change.transition.recreates_set
        }
        DriftKind::PodManagementPolicy => change.transition.recreates_set,
        // The external Service and the users have their own steps.
        DriftKind::Exposure | DriftKind::MissingUser | DriftKind::RemovedUser => true,
        DriftKind::FeatureFlags => {
            change.opt_ins.all_feature_flags
                || upgrade_path::series_to_prepare(change, change.next).is_some()
        }
        DriftKind::Definitions => change.import.is_some(),
        _ => runs_helm && difference.is_fixed_by_upgrade(),
    }
}

/// Differences that an upgrade fixes, but that show up in neither the revision diff nor the API
/// server's field conflicts.
pub(super) fn drift_outside_preview<'a>(
    change: &'a ReleaseChange<'_>,
) -> impl Iterator<Item = &'a Difference> {
    let mut shown_fields: Vec<&String> = Vec::new();
    if let Some(preview) = change.preview() {
        for object in &preview.changes.objects {
            shown_fields.extend(object.fields.iter().map(|field| &field.path));
        }
        shown_fields.extend(preview.foreign.iter().map(|conflict| &conflict.field));
    }

    change.drift.iter().filter(move |difference| {
        difference.is_fixed_by_upgrade()
            && !matches!(difference.kind, DriftKind::Values | DriftKind::Secret)
            && !shown_fields.iter().any(|field| difference.covers_field(field))
    })
}

fn kept_source_ranges(change: &ReleaseChange<'_>) -> Option<String> {
    let ranges = &change.state.external.as_ref()?.spec.load_balancer_source_ranges;
    (!ranges.is_empty()).then(|| ranges.join(" and "))
}

/// Warnings about the profile, the version and any alarms.
pub(super) fn warnings(change: &ReleaseChange<'_>) -> Vec<Text> {
    let profile = &change.release.profile;
    let mut warnings = Vec::new();

    // Skip the profile warnings that the forecast covers, and those that were accepted before.
    let is_resized = change.changes_replicas() || !change.state.has_existing_data();
    let is_new = |path: &str| if path == "replicas" { is_resized } else { !is_reapplied(change) };
    let remaining = lint::remaining_warnings(&profile.warnings, change.forecast);
    for warning in remaining.filter(|warning| is_new(&warning.path)) {
        let text = match kept_source_ranges(change) {
            Some(kept) if warning.path == "expose.sourceRanges" => {
                format!("not set, so the Service keeps {kept}; to allow everyone, list 0.0.0.0/0")
            }
            _ => warning.text.clone(),
        };
        warnings.push(format!("`{}`: {text}", warning.path).into());
    }

    if let Some(old_tag) = change.state.volume_image()
        && change.state.is_other_series(&profile.image.tag)
    {
        warnings.push(text![
            "RabbitMQ does not support downgrades, so these volumes cannot go back to ",
            old_tag,
        ]);
        warnings.extend(untested_version(change));
        warnings.extend(offer::backup_first(change.release, change.state));
    }

    // Every broker reports the whole cluster's alarms, so deduplicate them.
    let alarms = change.statuses().filter_map(|status| status.alarms.as_ref()).flatten();
    let alarms: BTreeSet<_> = alarms.map(|term| alarm::describe(term)).collect();
    warnings.extend(alarms.into_iter().map(Text::from));
    warnings
}

fn untested_version(change: &ReleaseChange<'_>) -> Option<Text> {
    let series = Series::parse(&change.final_profile().image.tag)?;

    // The profile has its own warning about an unknown version.
    if series <= NEWEST_TESTED || series > NEWEST_KNOWN {
        return None;
    }
    Some(
        format!("mqctl hasn't been tested with RabbitMQ {series}, so try this in staging first")
            .into(),
    )
}
