//! Splits a change that mixes settings with something that can't be undone: a new RabbitMQ series,
//! another number of brokers, or larger volumes. The settings get a Helm revision of their own, so
//! they can still be rolled back.

use super::release_change::{ReleaseChange, Transition};
use super::request::ChangeRequest;
use super::steps::{reconfigure, recreate_statefulset, trial};
use super::way_back::{self, WayBack};
use super::{profile_changes, rollout};
use crate::diagnosis::forecast::drift;
use crate::engine::{Condition, Step, StepId, Verb};
use crate::profile::{Release, is_valid_tag};

/// The steps that are skipped if the settings turn out to need the new version.
const STEP: StepId = StepId("apply the settings first");

pub(super) struct SettingsFirst {
    /// Finds out whether the current version accepts the settings.
    pub(super) trial: Option<Step>,
    pub(super) steps: Vec<Step>,
    pub(super) way_back: WayBack,
}

impl SettingsFirst {
    /// `None` unless the change is a mixed one, and its settings alone have a way back.
    pub(super) fn of(change: &ReleaseChange<'_>, issues_certificate: bool) -> Option<Self> {
        let release = without_final_changes(change)?;
        let request = &ChangeRequest { release: &release, later: &[], ..change.request.clone() };
        let settings = ReleaseChange { request, transition: Transition::default(), ..*change };
        if !settings.has_complete_secret() {
            return None;
        }

        let way_back = WayBack::of(&settings, true)?.only_for_settings(change)?;
        let rollout = rollout::plan(&settings, true)?;

        let deploy = settings.deploy(&release).restarting(&rollout::left_to_kubernetes(&settings));
        let mut steps = Vec::from_iter(way_back::record(&settings, Some(&way_back)));
        steps.push(rollout::begin(&settings, &rollout, true));
        steps.extend(reconfigure::record_outdated_pods(&settings, true));
        steps.push(
            Step::changes(Verb::APPLY, "the settings", "first, so that they can be rolled back")
                .deploy(deploy),
        );
        steps.push(rollout::replace_pods(&settings, &rollout).wait(Condition::AllReady));

        // The settings may count on the space.
        let growth = recreate_statefulset::grow_volumes(change);
        let steps = growth.into_iter().chain(steps.into_iter().map(|it| it.id(STEP))).collect();

        let trial = if change.changes_series() {
            trial::on_current_version(change, issues_certificate, STEP)
        } else {
            None
        };
        Some(Self { trial, steps, way_back })
    }
}

/// The desired release, but with the current version, number of brokers and volume size.
fn without_final_changes(change: &ReleaseChange<'_>) -> Option<Release> {
    let ChangeRequest { release, state, .. } = *change.request;
    let transition = change.transition;
    let set = state.stateful_set.as_ref()?;
    change.preview()?;

    let is_final = change.changes_series() || change.changes_replicas() || transition.recreates_set;
    if !is_final || transition.is_full_stop {
        return None;
    }

    let mut release = release.with_size(set.replicas);
    if transition.recreates_set {
        if !recreate_statefulset::is_only_for_size(change) {
            return None;
        }
        release.profile.storage.size = drift::template_size(set)?.parse().ok()?;
    }
    if change.changes_series() {
        if !has_separate_settings(change) {
            return None;
        }
        let current = state.volume_image().filter(|tag| is_valid_tag(tag))?;
        current.clone_into(&mut release.profile.image.tag);
    }
    Some(release)
}

/// Whether the profile changes the brokers in some way that doesn't belong to the new version.
fn has_separate_settings(change: &ReleaseChange<'_>) -> bool {
    let changes = profile_changes::of(change);
    let changes_any = |fields: &[&str]| {
        let is_in = |path: &str, field: &str| format!("{path}.").starts_with(&format!("{field}."));
        changes.iter().any(|it| fields.iter().any(|field| is_in(&it.field, field)))
    };

    // Another chart or repository may not have the current version at all, and the built-in chart
    // only accepts a default queue type for some versions.
    changes_any(&["configuration", "plugins", "resources", "tls", "values"])
        && !changes_any(&[
            "chart",
            "image.repository",
            "values.image",
            "defaultQueueType",
            "values.defaultQueueType",
        ])
}
