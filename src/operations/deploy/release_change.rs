//! The input shared by the install and upgrade planners.

use std::ops::Deref;

use serde_json::Value;

use super::next_revision::NextRevision;
use super::request::ChangeRequest;
use crate::definitions::Import;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::compatibility::Compatibility;
use crate::diagnosis::forecast::drift::Difference;
use crate::engine::Deploy;
use crate::kube::objects::{self, Kind};
use crate::live::preview::UpgradePreview;
use crate::live::preview::render::chart_values;
use crate::live::state::BrokerPod;
use crate::profile::Release;
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::service_level::Intended;

/// A request, with everything that has been read and decided about it. Code that runs before all of
/// this is known takes the [`ChangeRequest`] instead.
#[derive(Clone, Copy)]
pub struct ReleaseChange<'a> {
    pub request: &'a ChangeRequest<'a>,
    pub next: &'a NextRevision,
    pub transition: Transition,
    /// `None` unless the RabbitMQ version changes in a way that matters and the brokers respond.
    pub compatibility: Option<&'a Compatibility>,
    /// What the change is meant to end. After Helm has run, only the journal knows.
    pub intended: &'a Intended,
    /// Definitions to import: all of them until the first boot is recorded, and only the missing
    /// ones after that.
    pub import: Option<&'a Import>,
    /// Lint warnings for the objects that Helm has rendered.
    pub forecast: &'a [Finding],
    /// Differences between the release and the profile.
    pub drift: &'a [Difference],
}

/// How the new revision reaches the pods, if a rolling update isn't enough.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transition {
    /// All brokers stop before Helm runs.
    pub(super) is_full_stop: bool,
    /// The StatefulSet is recreated, while its pods keep running.
    pub(super) recreates_set: bool,
    /// Earlier steps of the plan grow the volumes and roll out the settings.
    pub(super) follows_settings: bool,
}

impl<'a> Deref for ReleaseChange<'a> {
    type Target = ChangeRequest<'a>;

    fn deref(&self) -> &Self::Target {
        self.request
    }
}

impl ReleaseChange<'_> {
    /// `release` is this change's own, or one of the `later` ones.
    pub(super) fn deploy(&self, release: &Release) -> Deploy {
        let values = chart_values(&release.profile, self.state);
        Deploy::of_profile(release, self.state, &self.chart, &values).with_statuses(self.statuses())
    }

    pub(super) fn preview(&self) -> Option<&UpgradePreview> {
        self.next.preview.as_ref()
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = &BrokerStatus> {
        self.next.statuses()
    }

    pub(super) fn status_of(&self, pod: &str) -> Option<&BrokerStatus> {
        let (_, answer) = self.next.answers.iter().find(|(name, _)| name == pod)?;
        answer.as_ref().ok()
    }

    /// Whether this changes a first installation that never became ready. A rolling restart would
    /// wait forever, and has no clients to protect.
    pub(super) fn repairs_first_install(&self) -> bool {
        self.is_failed_first_install(self.next)
            && self.preview().is_some_and(|it| !it.changes.objects.is_empty())
    }

    /// Whether the change replaces every pod.
    pub(super) fn restarts(&self) -> bool {
        match self.preview() {
            Some(preview) => preview.changes.restarts_pods,
            None => {
                self.state.is_other_series(&self.release.profile.image.tag)
                    && !self.continues_version_step()
            }
        }
    }

    /// The StatefulSet's manifest after the change. Without a preview, that's the current one.
    pub(super) fn next_stateful_set(&self) -> &Value {
        let name = &self.release.target.stateful_set;
        let rendered = self.preview().into_iter().flat_map(|preview| &preview.rendered);
        let is_set = |object: &&Value| Kind::of(object) == Some(Kind::StatefulSet);
        let next = rendered.filter(is_set).find(|object| objects::name(object) == name);
        let live = self.state.stateful_set.as_ref().map(|set| &set.manifest);

        next.or(live).unwrap_or(&Value::Null)
    }

    /// Whether this pod will have an outdated template after the change.
    pub(super) fn replaces(&self, pod: &BrokerPod) -> bool {
        let is_outdated =
            self.state.stateful_set.as_ref().is_some_and(|set| set.is_newer_than(pod));
        if !self.restarts() {
            return is_outdated;
        }

        // After a failed change, such as a nonexistent image tag, some pods may still have the previous
        // template. They aren't replaced if that template comes back.
        let stays = is_outdated && pod.is_made_from(&self.next_stateful_set()["spec"]["template"]);
        !stays
    }
}
