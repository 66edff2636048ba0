//! Compares the deployed revision with the next one, to find changes that Helm and RabbitMQ would
//! both accept even though they take something away: the brokers' data, or a feature that's in use.

use std::borrow::Cow;

use anyhow::Result;
use serde_json::Value;

use super::change_preview::render_offline;
use super::release_change::ReleaseChange;
use crate::context::Context;
use crate::diagnosis::compatibility::removals::{self, Removals};
use crate::engine::{Impact, Loss, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::{self, HelmRelease};
use crate::kube::objects;
use crate::kube::objects::container::VolumeMount;
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::live::applications::Applications;
use crate::live::data_location::Separation;
use crate::live::failed_read::Read;
use crate::live::refusals::refusal;
use crate::rabbitmq::serving::Serving;
use crate::system::yaml;
use crate::text::{Text, mqctl, text};

/// The objects before and after a change. Both lists are empty if Helm won't run.
pub(super) struct Revisions<'a> {
    /// These can contain secrets, so never print them.
    deployed: Cow<'a, [Value]>,
    next: Cow<'a, [Value]>,
}

impl<'a> Revisions<'a> {
    /// Only calls Helm after an interrupted upgrade, which has no preview.
    pub(super) fn fetch(
        context: &Context,
        change: &'a ReleaseChange<'_>,
        rendered: &'a [Value],
    ) -> Result<Self> {
        let is_pending =
            change.state.release.get().is_some_and(HelmRelease::is_interrupted_upgrade);
        if !is_pending || change.opt_ins.without_chart {
            let deployed = change.preview().map_or(&[][..], |preview| &preview.deployed);
            return Ok(Self { deployed: deployed.into(), next: rendered.into() });
        }

        let reply = context.tools.run(&helm::manifest(&change.release.target))?;
        let deployed = with_stateful_sets(&yaml::parse_documents(&helm::read_manifest(&reply)?));
        let next = with_stateful_sets(&render_offline(context, change)?);
        Ok(Self { deployed: deployed.into(), next: next.into() })
    }

    /// Returns what the user has to confirm.
    ///
    /// # Errors
    /// The brokers would start without their data.
    pub(super) fn check(&self, context: &Context, change: &ReleaseChange<'_>) -> Result<Fallout> {
        let separation = self.require_same_data(change)?;
        Ok(Fallout { separation, ..self.check_removals(context, change)? })
    }

    /// Returns a separation that may be intended, such as a return to earlier data.
    fn require_same_data(&self, change: &ReleaseChange<'_>) -> Result<Option<Separation>, Failure> {
        let ReleaseChange { release, state, .. } = *change;
        if change.opt_ins.replaces_release {
            return Ok(None);
        }
        let Some(separation) = self.separation(change) else { return Ok(None) };

        let is_down = state.ready().next().is_none();
        let may_be_intended = match &separation {
            Separation::StatefulSet { .. } => !state.claims.is_empty(),
            Separation::Volume { .. } => false,
            Separation::NodeName { old, new } => {
                // Brokers can only boot with the cluster's real domain, so there's no data under
                // any other.
                let corrects_domain = is_down && without_domain(old) == without_domain(new);
                if corrects_domain || change.statuses().any(|status| status.node == *new) {
                    return Ok(None);
                }

                let may_never_have_booted = is_down && state.secret_annotations.booted.is_none();
                has_earlier_data(change, new)
                    || (may_never_have_booted && !release.profile.uses_embedded_chart())
            }
        };
        if may_be_intended { Ok(Some(separation)) } else { Err(separation.refusal(release)) }
    }

    fn separation(&self, change: &ReleaseChange<'_>) -> Option<Separation> {
        let ReleaseChange { release, state, .. } = *change;
        if let Some(renamed) = Separation::by_name(release, state) {
            return Some(renamed);
        }

        // The API server's dry run reports a malformed StatefulSet.
        let find =
            |all: &[Value]| StatefulSet::find(all, &release.names.stateful_set).ok().flatten();
        let (deployed, mut next) = (find(&self.deployed), find(&self.next)?);
        let live = state.manifest().and_then(|set| objects::read::<StatefulSet>(&set).ok());
        let Some(live) = live else { return Separation::between(&deployed?, &next, release) };

        keep_additions(&mut next, &live, &deployed.unwrap_or_default());
        Separation::between(&live, &next, release)
    }

    /// Only queries the brokers if the change removes something.
    fn check_removals(&self, context: &Context, change: &ReleaseChange<'_>) -> Result<Fallout> {
        let state = change.state;
        let is_unchanged = change.preview().is_some_and(|it| it.changes.objects.is_empty());
        let tag = &change.final_profile().image.tag;
        let removals = Removals::between(&self.deployed, &self.next, tag);
        let Some(removals) = removals.filter(|_| !is_unchanged) else {
            return Ok(Fallout::default());
        };

        // During an outage, the removal may be the fix.
        if state.ready().next().is_none() {
            let warning =
                format!("no broker is ready, so mqctl could not check what uses {removals}");
            return Ok(Fallout { warning: Some(warning.into()), ..Fallout::default() });
        }

        let applications = Applications::fetch(context, state.release(), &removals::QUERY);
        let applications = applications.unwrap_or_default();
        context.stop_if_interrupted()?;

        let mut breakage = removals.breakage(&applications);
        let has_responded = |pod: &str| {
            let lacks_fact = applications.failed.iter().any(|failed| {
                failed.is_essential()
                    && matches!(&failed.read, Read::Fact { pod: own, .. } if own == pod)
            });
            applications.brokers.iter().any(|broker| broker == pod) && !lacks_fact
        };
        if let Some(pod) = state.ready().find(|pod| !has_responded(pod)) {
            breakage
                .push(format!("May break applications: {pod} didn't report what uses {removals}"));
        }
        Ok(Fallout { breakage, ..Fallout::default() })
    }
}

/// What the next revision takes away.
#[derive(Default)]
pub(super) struct Fallout {
    separation: Option<Separation>,
    breakage: Vec<String>,
    pub(super) warning: Option<Text>,
}

impl Fallout {
    /// Adds the effects to the Helm step, which the user then has to confirm with the release name.
    pub(super) fn declare(&self, mut step: Step) -> Step {
        step.effects.extend(self.breakage.iter().map(Text::from));
        if !self.breakage.is_empty() && step.impact < Impact::Destructive {
            step.needs_release_name = Some("this can break applications");
        }

        let Some(separation) = &self.separation else { return step };
        let effect = format!("The brokers will leave their current messages behind: {separation}");
        step.effects.push(effect.into());
        step.impact = Impact::Destructive;
        step.because("this switches the brokers to other data").loses([Loss::Everything])
    }
}

/// A deleted release has no revision to compare with, so only its volumes show where the data is.
pub(super) fn leftover_volumes(change: &ReleaseChange<'_>) -> Option<Failure> {
    let claim = change.state.former_claims.first()?;
    let name = &change.release.profile.name;

    let message = format!(
        "the brokers would start empty: their data is in `{claim}`, but this chart uses \
         different volumes"
    );
    let restore =
        text!["restore `chart` and `values` in the profile, then run ", mqctl!["install", name]];
    let afterward = text![
        "after that, use `",
        mqctl!["migrate", name],
        "` to move the data, or `",
        mqctl!["delete", name, "--purge"],
        "` to delete it"
    ];
    Some(refusal(ErrorCode::Volumes, &message).hint(restore).hint(afterward))
}

fn without_domain(node: &str) -> (&str, bool) {
    node.split_once(".svc.").map_or((node, false), |(name, _)| (name, true))
}

/// Whether a broker's volume has a data directory for this node name.
fn has_earlier_data(change: &ReleaseChange<'_>, node: &str) -> bool {
    let reports = change.statuses().filter_map(|status| status.serving.as_ref());
    reports
        .flat_map(Serving::data_of_other_names)
        .any(|data| data.path.rsplit('/').next() == Some(node))
}

/// Copies what the operator, a webhook or a person added to the live StatefulSet, because Helm
/// leaves that in place.
fn keep_additions(next: &mut StatefulSet, live: &StatefulSet, deployed: &StatefulSet) {
    let [live, deployed] = [live, deployed].map(|set| &set.spec.template.spec);
    let next = &mut next.spec.template.spec;

    merge(&mut next.volumes, &live.volumes, &deployed.volumes, |it| &it.name);
    for next in &mut next.containers {
        let Some(live) = live.container(&next.name) else { continue };
        let deployed = deployed.container(&next.name).cloned().unwrap_or_default();

        merge(&mut next.env, &live.env, &deployed.env, |it| &it.name);
        merge(
            &mut next.volume_mounts,
            &live.volume_mounts,
            &deployed.volume_mounts,
            VolumeMount::path,
        );
    }
}

/// Each added item stays behind its predecessors, because a variable can only refer to earlier ones.
fn merge<T: Clone>(next: &mut Vec<T>, live: &[T], deployed: &[T], key: fn(&T) -> &str) {
    let mut position = 0;
    for item in live {
        let is_same = |other: &T| key(other) == key(item);
        if let Some(index) = next.iter().position(is_same) {
            position = position.max(index + 1);
        } else if !deployed.iter().any(is_same) {
            next.insert(position, item.clone());
            position += 1;
        }
    }
}
