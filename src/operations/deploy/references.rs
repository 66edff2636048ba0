//! Refuses a deploy whose new pods would refer to objects that don't exist.

use anyhow::Result;
use serde_json::Value;

use super::release_change::ReleaseChange;
use super::steps::replaced_secrets;
use super::{change_preview, rollout};
use crate::context::Context;
use crate::helm::HelmRelease;
use crate::helm::hooks::ANNOTATION;
use crate::kube::objects::annotation;
use crate::live::references::{self, Planned, ReferenceReport};
use crate::live::state::Existence;
use crate::text::{Text, text};

/// `previewed` holds the next revision's objects, if Helm has already rendered them. Returns a
/// warning if some objects couldn't be checked.
///
/// # Errors
/// An object is missing (exit 78). Nothing was changed.
pub(super) fn check(
    context: &Context,
    change: &ReleaseChange<'_>,
    previewed: &[Value],
    runs_helm: bool,
) -> Result<Option<Text>> {
    let ReleaseChange { release, state, .. } = *change;
    if change.awaits_chart() || !starts_pods(change) {
        return Ok(None);
    }

    // After an interrupted upgrade, Helm can't preview the revision that the plan deploys.
    let mut objects = previewed.to_vec();
    if runs_helm && objects.is_empty() && state.release.is_present() {
        objects = change_preview::render_offline(context, change)?;
    }

    let mut report = find_missing(context, change, &objects, runs_helm)?;
    if runs_helm && !report.missing.is_empty() {
        // A preview leaves out the chart's hooks, which may create what seems to be missing.
        let mut hooks = change_preview::render_offline(context, change)?;
        hooks.retain(|object| annotation(object, ANNOTATION).is_some());
        if !hooks.is_empty() {
            objects.extend(hooks);
            report = find_missing(context, change, &objects, runs_helm)?;
        }
    }

    if let Some(mut failure) = report.refusal(release) {
        if state.namespace == Existence::Missing
            && let Some(create_object) = failure.hints.get_mut(1)
        {
            let target = &release.target;
            let create_namespace = target.kubectl(&["create", "namespace", &target.namespace]);
            *create_object = text![create_namespace, " && ", &*create_object];
        }
        return Err(failure.into());
    }
    Ok(report.warning().map(Text::from))
}

/// A missing object only matters when a pod starts, so other changes can go ahead.
fn starts_pods(change: &ReleaseChange<'_>) -> bool {
    let is_running = |pod: &String| change.state.running().any(|running| running == pod);

    change.restarts()
        || rollout::stops_brokers(change)
        || change.rollout.is_full_stop
        || !change.release.names.pods.iter().all(is_running)
        || change.state.release.get().is_none_or(HelmRelease::pending)
}

fn find_missing(
    context: &Context,
    change: &ReleaseChange<'_>,
    objects: &[Value],
    runs_helm: bool,
) -> Result<ReferenceReport> {
    let ReleaseChange { release, state, .. } = *change;
    let rendered = references::rendered_set(release, objects);
    let set = if runs_helm { rendered.as_ref() } else { state.stateful_set_spec() };
    let Some(set) = set else { return Ok(ReferenceReport::default()) };

    // A Secret that is dropped from the release stays in the cluster.
    let mut changes = change.preview().map(|it| it.changes.objects.clone()).unwrap_or_default();
    let kept = replaced_secrets::to_keep(change);
    changes.retain(|it| kept.iter().all(|secret| it.object != format!("Secret/{secret}")));

    let planned = Planned::by_deploy(release, if runs_helm { objects } else { &[] }, &changes);
    references::check(&context.tools, &release.target, set, &planned)
}
