//! Decides whether a change that restarts brokers can be rolled back if one of them fails.

use anyhow::{Result, anyhow, bail};

use super::release_change::ReleaseChange;
use super::request::ChangeRequest;
use super::steps::replaced_secrets;
use super::{profile_changes, rollout};
use crate::engine::execution::Execution;
use crate::engine::{Fallback, Step, Verb};
use crate::error::Failure;
use crate::live::Live;
use crate::live::journal::LastGood;
use crate::live::observe::StateQuery;
use crate::live::state::BrokerSet;
use crate::operations::pending_release;
use crate::operations::rollback::{self, OTHER_SERIES, OTHER_SIZE};
use crate::profile::Release;
use crate::system::secret::in_values::MASK;

const UNPROVEN: &str = "the current revision isn't known to work";

#[derive(Debug)]
pub(super) struct WayBack {
    release: Release,
    /// Where to return to, or why that wouldn't be safe.
    destination: Result<LastGood, &'static str>,
    /// Why the rest of a mixed change has no way back, once its settings are in place.
    after_settings: Option<&'static str>,
    recorded_profile: Option<String>,
}

impl WayBack {
    /// `None` unless the change stops a running broker, or follows one that did.
    pub(super) fn of(change: &ReleaseChange<'_>, runs_helm: bool) -> Option<Self> {
        let ChangeRequest { release, state, .. } = *change.request;
        state.release.get()?;

        let (destination, recorded_profile) = if !runs_helm {
            if !state.has_unfinished_rollout() {
                return None;
            }
            (
                rollback::pending(state)
                    .cloned()
                    .ok_or_else(|| destination(change).err().unwrap_or(UNPROVEN)),
                None,
            )
        } else if state.has_unfinished_rollout() {
            // By now, the Secret has the profile of the change that failed.
            (destination(change), None)
        } else if rollout::stops_brokers(change) {
            (destination(change), state.secret_annotations.profile.clone())
        } else {
            return None;
        };

        Some(Self { release: release.clone(), destination, after_settings: None, recorded_profile })
    }

    /// Makes this the way back for the first part of `whole`. `None` if it doesn't lead anywhere.
    pub(super) fn only_for_settings(self, whole: &ReleaseChange<'_>) -> Option<Self> {
        self.destination.is_ok().then(|| Self { after_settings: destination(whole).err(), ..self })
    }

    /// The row for the plan.
    pub(super) fn explanation(&self) -> (&'static str, String) {
        let text = match &self.destination {
            Ok(good) if good.image_tag != self.release.profile.image.tag => {
                "Automatic only if the new image never starts".to_owned()
            }
            Ok(_) if self.after_settings.is_some() => {
                "Automatic, but only for the settings".to_owned()
            }
            Ok(_) => "Automatic if a broker fails, or serves worse than before".to_owned(),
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
    fn plan(&self, run: &Execution<'_>, _: &Failure) -> Result<Vec<Step>> {
        let good = self.destination.as_ref().map_err(|reason| anyhow!(*reason))?;
        if run.journal().last_good.is_none() {
            bail!(self.after_settings.unwrap_or("the rollout had already finished"));
        }

        let mut live = Live::observe(&run.context.tools, &StateQuery::new(&self.release, &[]))?;
        live.leave_out_given_up();
        let steps = rollback::steps(&live, good, self.recorded_profile.as_deref())?;
        rollback::require_harmless(run, &live, good)?;
        Ok(steps)
    }
}

fn destination(change: &ReleaseChange<'_>) -> Result<LastGood, &'static str> {
    let state = change.state;
    if change.changes_series() {
        return Err(OTHER_SERIES);
    }
    if change.changes_replicas() {
        return Err(OTHER_SIZE);
    }
    if change.transition.recreates_set {
        return Err("Helm can't bring back the old StatefulSet");
    }
    if change.transition.is_full_stop {
        return Err("all brokers restart together");
    }

    // The old ones may have been revoked for a reason.
    let values = &change.credentials.secrets.values;
    let mut removed_lines = profile_changes::of(change).into_iter().flat_map(|it| it.old);
    if !replaced_secrets::leaving(change).is_empty()
        || removed_lines.any(|line| line.contains(MASK))
        || change.has_pending_password()
        || !values.conflicts_with(&state.secret_values).is_empty()
    {
        return Err("secrets are replaced too");
    }

    // After `kubectl edit`, the brokers may owe their health to something that Helm doesn't know.
    if change.preview().is_some_and(|preview| !preview.foreign.is_empty()) {
        return Err("the release was changed outside Helm");
    }
    working_revision(state).ok_or(UNPROVEN)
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
        memory_limit: rollback::memory_limit(live),
        pod_uids: live.pods.iter().map(|pod| pod.uid.clone()).collect(),
        retried_from: None,
    })
}
