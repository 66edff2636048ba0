//! Decides whether a change that restarts brokers can be rolled back if the first one fails.

use anyhow::{Result, anyhow};

use super::release_change::ReleaseChange;
use super::rollout;
use super::steps::replaced_secrets;
use crate::context::Context;
use crate::engine::{Approval, Fallback, Step, Verb};
use crate::live::Live;
use crate::live::journal::LastGood;
use crate::live::observe::StateQuery;
use crate::live::state::BrokerSet;
use crate::operations::pending_release;
use crate::operations::rollback::{self, OTHER_SERIES, OTHER_SIZE};
use crate::profile::Release;

#[derive(Debug)]
pub(super) struct WayBack {
    release: Release,
    /// Where to return to, or why that wouldn't be safe.
    destination: Result<LastGood, &'static str>,
    recorded_profile: Option<String>,
    approval: Approval,
}

impl WayBack {
    /// `None` unless the change stops a running broker, or follows one that did.
    pub(super) fn of(change: &ReleaseChange<'_>, runs_helm: bool) -> Option<Self> {
        let ReleaseChange { release, state, .. } = *change;
        let deployed = state.release.get()?;

        let (destination, recorded_profile) = if !runs_helm {
            let good = state.journal.last_good.clone();
            (Ok(good.filter(|good| good.applies_to(deployed))?), None)
        } else if rollback::pending(state).is_some() {
            // By now, the Secret has the profile of the change that failed.
            (destination(change), None)
        } else if rollout::stops_brokers(change) {
            (destination(change), state.secret_annotations.profile.clone())
        } else {
            return None;
        };

        let rendered = change.preview().map_or(&[][..], |preview| &preview.rendered);
        let approval = Approval::of(rendered, &release.target);
        Some(Self { release: release.clone(), destination, recorded_profile, approval })
    }

    /// The row for the plan.
    pub(super) fn explanation(&self) -> (&'static str, String) {
        let text = match &self.destination {
            Ok(good) if good.image_tag != self.release.profile.image.tag => {
                "Automatic only if the new image never starts".to_owned()
            }
            Ok(_) => "Automatic if the first broker fails to start".to_owned(),
            Err(reason) => format!("None, because {reason}"),
        };
        ("Rollback", text)
    }
}

/// Tells a later run where to return to. An older record must not outlive its change.
pub(super) fn record(change: &ReleaseChange<'_>, way_back: Option<&WayBack>) -> Option<Step> {
    let good = way_back.and_then(|way_back| way_back.destination.clone().ok());
    if good == change.state.journal.last_good {
        return None;
    }

    let step = Step::changes(Verb::RECORD, "the current revision", "in case of a rollback")
        .record(&change.release.target, move |journal| journal.last_good.clone_from(&good));
    Some(step.internal())
}

impl Fallback for WayBack {
    fn plan(&self, context: &Context) -> Result<Vec<Step>> {
        let good = self.destination.as_ref().map_err(|reason| anyhow!(*reason))?;
        let live = Live::observe(&context.tools, &StateQuery::new(&self.release, &[]))?;
        rollback::steps(&live, good, self.recorded_profile.as_deref())
    }

    fn approval(&self) -> &Approval {
        &self.approval
    }
}

fn destination(change: &ReleaseChange<'_>) -> Result<LastGood, &'static str> {
    let state = change.state;
    if state.is_other_series(&change.final_profile().image.tag) {
        return Err(OTHER_SERIES);
    }
    if change.changes_replicas() {
        return Err(OTHER_SIZE);
    }
    if change.rollout.recreates_set {
        return Err("Helm can't bring back the old StatefulSet");
    }
    if change.rollout.is_full_stop {
        return Err("all brokers restart together");
    }

    let values = &change.credentials.secrets.values;
    if !replaced_secrets::leaving(change).is_empty()
        || !values.conflicts_with(&state.secret_values).is_empty()
    {
        return Err("secrets are replaced too");
    }

    // After `kubectl edit`, the brokers may owe their health to something that Helm doesn't know.
    if change.preview().is_some_and(|preview| !preview.foreign.is_empty()) {
        return Err("the release was changed outside Helm");
    }
    working_revision(state).ok_or("the current revision isn't known to work")
}

fn working_revision(live: &Live) -> Option<LastGood> {
    let release = live.release.get()?;
    if let Some(good) = rollback::pending(live) {
        // This change replaces the failed pods, and only they show what has run on the data.
        rollback::require_safe(live, good).ok()?;
        return Some(good.renewed(pending_release::revision_once_cleared(live)));
    }

    if !release.deployed() || !live.stateful_set.as_ref().is_some_and(BrokerSet::all_ready) {
        return None;
    }

    Some(LastGood {
        revision: release.revision.parse().ok()?,
        image_tag: live.image_tag()?.to_owned(),
        pod_uids: live.pods.iter().map(|pod| pod.uid.clone()).collect(),
        retried_from: None,
    })
}
