//! Compares the deployed revision with the next one, to find changes that Helm and RabbitMQ would
//! both accept even though they take something away: the brokers' data, or a feature that's in use.

use anyhow::Result;

use super::change_preview::{ChangePreview, render_offline};
use super::next_revision::NextRevision;
use super::request::ChangeRequest;
use crate::context::Context;
use crate::diagnosis::forecast::compatibility::removals::{self, Removals};
use crate::diagnosis::forecast::compatibility::restrictions::Restrictions;
use crate::engine::Step;
use crate::engine::deploy::gate;
use crate::engine::regression::Intended;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::kube::objects::manifest::Unreadable;
use crate::live::applications::Applications;
use crate::live::data_location::ExistingData;
use crate::live::deployed::Deployed;
use crate::live::failed_read::Read;
use crate::live::refusals::refusal;
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::text::{Text, mqctl, text};

/// The objects before and after a change. Both lists are empty if Helm won't run.
struct Revisions {
    deployed: RenderedRelease,
    next: RenderedRelease,
}

impl Revisions {
    /// Only calls Helm after an interrupted upgrade, which has no preview.
    fn fetch(
        context: &Context,
        request: &ChangeRequest<'_>,
        preview: &ChangePreview,
    ) -> Result<Result<Self, Unreadable>> {
        if let Some(reason) = &preview.next.unreadable {
            return Ok(Err(reason.clone()));
        }

        let latest = request.state.release.get();
        let is_pending = latest.is_some_and(HelmRelease::is_interrupted_upgrade);
        let (deployed, next) = if is_pending && !request.opt_ins.without_chart {
            let deployed = Deployed::fetch(&context.tools, &request.release.target, latest)?;
            (RenderedRelease::parse(&deployed.manifest), render_offline(context, request)?)
        } else {
            let deployed = preview.next.preview.as_ref().map_or(&[][..], |it| &it.deployed);
            (RenderedRelease::new(deployed.to_vec()), Ok(preview.objects.clone()))
        };
        Ok(deployed.and_then(|deployed| Ok(Self { deployed, next: RenderedRelease::new(next?)? })))
    }

    /// Returns what the user has to confirm.
    ///
    /// # Errors
    /// The brokers would start without their data.
    fn check(
        &self,
        context: &Context,
        request: &ChangeRequest<'_>,
        next: &NextRevision,
    ) -> Result<Fallout> {
        // The engine's gate would refuse this too. But such a change often touches an immutable
        // field as well, and the planner must not first suggest recreating the StatefulSet.
        if !request.opt_ins.replaces_release {
            let data =
                ExistingData::of(request.release, request.state).with_statuses(next.statuses());
            data.check(request.release, &self.deployed, &self.next)?;
        }

        let mut fallout = self.check_removals(context, request, next)?;
        self.add_restrictions(context, request, &mut fallout);
        Ok(fallout)
    }

    /// Nobody can tell in advance whether these lock a client out, since another backend may know
    /// the same users. So the rollout may start without the release name, and only needs it to keep
    /// going if they do.
    fn add_restrictions(
        &self,
        context: &Context,
        request: &ChangeRequest<'_>,
        fallout: &mut Fallout,
    ) {
        let name = &request.release.target.release;
        let is_confirmed = context.globals.confirm.as_ref() == Some(name);
        let Restrictions { ended_logins, mut edits } =
            Restrictions::between(&self.deployed, &self.next);

        // These need the release name anyway, so it says nothing about an edit that comes along.
        if request.removes_brokers() || request.opt_ins.prune {
            edits.clear();
        }

        let Fallout { announcements, intended, .. } = fallout;
        announcements.extend(
            ended_logins
                .values()
                .map(|login| format!("Clients will no longer be able to log in with {login}")),
        );
        if is_confirmed {
            announcements.extend(
                edits.values().map(|edit| format!("The change to {edit} may turn clients away")),
            );
            announcements.dedup();
        }

        // The operator runs its own rollouts.
        if !announcements.is_empty() && !request.release.profile.uses_operator() {
            announcements.push(if is_confirmed {
                "  because of --confirm, that won't stop the rollout".to_owned()
            } else {
                format!("  a lost login will stop the rollout, unless you pass --confirm {name}")
            });
        }

        intended.planned.extend(ended_logins.keys().chain(edits.keys()));
        intended.has_release_name = is_confirmed;
        if is_confirmed {
            intended.confirmed.extend(&intended.planned);
        }
    }

    /// Only queries the brokers if the change removes something.
    fn check_removals(
        &self,
        context: &Context,
        request: &ChangeRequest<'_>,
        next: &NextRevision,
    ) -> Result<Fallout> {
        let state = request.state;
        if next.preview.as_ref().is_some_and(|it| it.changes.objects.is_empty()) {
            return Ok(Fallout::default());
        }

        let tag = &request.final_profile().image.tag;
        let Some(removals) = Removals::between(&self.deployed, &self.next, tag) else {
            return Ok(Fallout::default());
        };

        let mut intended = removals.intended();

        // During an outage, the removal may be the fix.
        if state.ready().next().is_none() {
            let warning =
                format!("no broker is ready, so mqctl could not check what uses {removals}");
            return Ok(Fallout { warning: Some(warning.into()), intended, ..Fallout::default() });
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

        // The plan only runs with the release name then, whether it's typed or passed.
        if !breakage.is_empty() {
            intended.confirmed.extend(&intended.planned);
        }
        Ok(Fallout { breakage, intended, ..Fallout::default() })
    }
}

/// What the next revision takes away.
#[derive(Default)]
pub(super) struct Fallout {
    pub(super) breakage: Vec<String>,
    /// Effects that don't need the release name in advance.
    announcements: Vec<String>,
    pub(super) intended: Intended,
    pub(super) warning: Option<Text>,
    /// Why none of this is known.
    pub(super) unreadable: Option<Unreadable>,
}

impl Fallout {
    /// # Errors
    /// The brokers would start without their data.
    pub(super) fn fetch(
        context: &Context,
        request: &ChangeRequest<'_>,
        preview: &ChangePreview,
    ) -> Result<Self> {
        match Revisions::fetch(context, request, preview)? {
            Ok(revisions) => revisions.check(context, request, &preview.next),
            Err(reason) => Ok(Self { unreadable: Some(reason), ..Self::default() }),
        }
    }

    /// Adds the effects to the Helm step. The user has to confirm any breakage with the release name.
    pub(super) fn declare(&self, mut step: Step, state: &ClusterState) -> Step {
        if let Some(reason) = &self.unreadable {
            let warning = format!("mqctl didn't check how this change affects clients: {reason}");
            step.warnings.push(warning.into());
            if state.stateful_set.is_some() {
                step.needs_release_name = Some(gate::UNCHECKED);
            }
        }

        step.effects.extend(self.breakage.iter().chain(&self.announcements).map(Text::from));
        if !self.breakage.is_empty() {
            step.needs_release_name = Some("this can break applications");
        }
        step
    }
}

/// A deleted release has no revision to compare with, so only its volumes show where the data is.
pub(super) fn leftover_volumes(request: &ChangeRequest<'_>) -> Option<Failure> {
    let claim = request.state.former_claims.first()?;
    let name = &request.release.profile.name;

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
