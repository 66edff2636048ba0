//! Compares the deployed revision with the next one, to find changes that Helm and RabbitMQ would
//! both accept even though they take something away: the brokers' data, or a feature that's in use.

use anyhow::Result;
use serde_json::Value;

use super::change_preview::render_offline;
use super::release_change::ReleaseChange;
use crate::context::Context;
use crate::diagnosis::compatibility::removals::{self, Removals};
use crate::engine::{Impact, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::{self, HelmRelease};
use crate::live::applications::Applications;
use crate::live::data_location::ExistingData;
use crate::live::failed_read::Read;
use crate::live::refusals::refusal;
use crate::live::rendered::RenderedRelease;
use crate::text::{Text, mqctl, text};

/// The objects before and after a change. Both lists are empty if Helm won't run.
pub(super) struct Revisions {
    deployed: RenderedRelease,
    next: RenderedRelease,
}

impl Revisions {
    /// Only calls Helm after an interrupted upgrade, which has no preview.
    pub(super) fn fetch(
        context: &Context,
        change: &ReleaseChange<'_>,
        rendered: &[Value],
    ) -> Result<Self> {
        let is_pending =
            change.state.release.get().is_some_and(HelmRelease::is_interrupted_upgrade);
        if !is_pending || change.opt_ins.without_chart {
            let deployed = change.preview().map_or(&[][..], |preview| &preview.deployed);
            return Ok(Self {
                deployed: RenderedRelease::new(deployed.to_vec()),
                next: RenderedRelease::new(rendered.to_vec()),
            });
        }

        let reply = context.tools.run(&helm::manifest(&change.release.target))?;
        let deployed = RenderedRelease::parse(&helm::read_manifest(&reply)?);
        Ok(Self { deployed, next: RenderedRelease::new(render_offline(context, change)?) })
    }

    /// Returns what the user has to confirm.
    ///
    /// # Errors
    /// The brokers would start without their data.
    pub(super) fn check(&self, context: &Context, change: &ReleaseChange<'_>) -> Result<Fallout> {
        // The engine's gate would refuse this too. But such a change often touches an immutable
        // field as well, and the planner must not first suggest recreating the StatefulSet.
        if !change.opt_ins.replaces_release {
            let data =
                ExistingData::of(change.release, change.state).with_statuses(change.statuses());
            data.check(change.release, &self.deployed, &self.next)?;
        }
        self.check_removals(context, change)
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
        step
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
