//! What a plan reports besides its steps. Pure.

use std::collections::BTreeSet;

use super::drift::{self, Difference, DriftKind, Remedy};
use super::lint::{self, LintWarning};
use super::rebuild::LostMessages;
use super::summary::summarize;
use super::{reconfigure, recreate_statefulset, upgrade_path};
use crate::plan::release_change::ReleaseChange;
use crate::tools::rabbitmq::alarm;

/// The explanations, differences and lint warnings of a plan.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PlanNotes {
    /// What changes in a running release and what that costs, in one sentence.
    pub summary: Option<String>,
    /// Pairs of a label and a text: the reason, the costs, the effect on clients, and how to go back.
    pub explanations: Vec<(&'static str, String)>,
    /// Changes that were made outside Helm and that a step reverts. They are printed below that step.
    pub fixed_by_steps: Vec<Difference>,
    /// Differences from the profile that no step removes.
    pub drift: Vec<Difference>,
    /// Lint warnings for the release as the plan leaves it.
    pub forecast: Vec<LintWarning>,
    /// The messages that the plan destroys. They are printed last, right before the prompt.
    pub lost_messages: Option<LostMessages>,
}

impl PlanNotes {
    /// Sorts the differences: those that a step reverts go to `fixed_by_steps`, and those that no step removes go to
    /// `drift`. `by_helm` says whether one of the steps runs Helm.
    pub(super) fn new(change: &ReleaseChange<'_>, by_helm: bool) -> Self {
        let restarts = (by_helm && change.restarts()) || !reconfigure::outdated_pods(change, by_helm).is_empty();
        let is_fixed = |one: &Difference| match one.kind {
            DriftKind::Setting | DriftKind::Plugin | DriftKind::Restart => restarts,
            DriftKind::Versions if matches!(one.remedy, Remedy::Profile(_)) => by_helm && change.restarts(),
            DriftKind::Storage if recreate_statefulset::enlarge_older_claims(change).is_some() => true,
            // The external Service and the users have their own steps.
            DriftKind::Exposure | DriftKind::MissingUser | DriftKind::RemovedUser => true,
            DriftKind::FeatureFlags => change.verb.enables_flags() || upgrade_path::series_to_prepare(change).is_some(),
            DriftKind::Definitions => change.import.is_some(),
            DriftKind::PodManagementPolicy | DriftKind::Storage => recreate_statefulset::recreates(change),
            _ => by_helm && one.is_fixed_by_upgrade(),
        };
        let foreign = change.preview().map_or(&[][..], |preview| &preview.foreign);
        let foreign = foreign
            .iter()
            .map(|one| Difference::reverted_by_upgrade(&one.field, &one.manager, &change.release.profile));
        let unseen = unseen(change).filter(|_| by_helm).cloned();
        let remaining = change.drift.iter().filter(|one| !is_fixed(one)).cloned();
        let drift = remaining.map(|one| one.despite_upgrade(&change.release.profile)).collect();
        Self {
            summary: summarize(change).filter(|_| by_helm),
            explanations: Vec::new(),
            fixed_by_steps: foreign.chain(unseen).collect(),
            drift,
            forecast: change.forecast.to_vec(),
            lost_messages: None,
        }
    }

    /// Returns the sections that are printed below the steps.
    pub(super) fn lines(&self) -> Vec<String> {
        let explanations = self.explanations.iter().map(|(label, line)| format!("{label:<14}{line}"));
        explanations.chain(drift::lines(&self.drift)).chain(lint::lines(&self.forecast)).collect()
    }
}

/// Returns the differences that an upgrade removes although neither the comparison of the revisions nor the API server
/// shows them.
pub(super) fn unseen<'a>(change: &'a ReleaseChange<'_>) -> impl Iterator<Item = &'a Difference> {
    let mut fields: Vec<&String> = Vec::new();
    if let Some(preview) = change.preview() {
        fields.extend(preview.changes.objects.iter().flat_map(|object| &object.fields).map(|field| &field.path));
        fields.extend(preview.foreign.iter().map(|foreign| &foreign.field));
    }
    change.drift.iter().filter(move |one| {
        one.is_fixed_by_upgrade()
            && !matches!(one.kind, DriftKind::Values | DriftKind::Secret)
            && !fields.iter().any(|field| one.covers_field(field))
    })
}

/// Returns the profile's warnings that the lint warnings do not repeat, that a new version cannot be undone, and the
/// alarms. Every broker reports all alarms of the cluster, so each is listed once.
pub(super) fn warnings(change: &ReleaseChange<'_>) -> impl Iterator<Item = String> {
    let own = lint::remaining_warnings(&change.release.profile.warnings, change.forecast)
        .map(|w| format!("`{}`: {}", w.path, w.text));
    let alarms = change.answers().filter_map(|(_, answer)| answer.as_ref().ok()?.alarms.as_ref()).flatten();
    own.chain(one_way(change)).chain(alarms.map(|term| alarm::describe(term)).collect::<BTreeSet<_>>())
}

fn one_way(change: &ReleaseChange<'_>) -> Option<String> {
    let old =
        change.state.volume_image().filter(|_| change.state.is_other_series(&change.release.profile.image.tag))?;
    Some(format!("RabbitMQ does not support a downgrade, so these volumes cannot go back to {old}"))
}
