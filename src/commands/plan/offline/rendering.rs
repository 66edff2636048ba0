//! The checks that a plan makes on the rendered chart, as far as they work without a cluster.

use anyhow::Result;
use serde_json::Value;

use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::ports::{self, ClosedPort};
use crate::diagnosis::forecast::{first_user, lint};
use crate::error::Failure;
use crate::helm::record_size;
use crate::live::preview::profile_objects::{ObjectSource, render_objects};
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::secret::SecretStore;
use crate::text::Text;
use crate::text::printable::one_line;

#[derive(Default)]
pub(super) struct RenderingCheck {
    /// Empty if the chart wasn't rendered.
    pub(super) objects: Vec<Value>,
    pub(super) risks: Vec<Finding>,
    pub(super) refusal: Option<Failure>,
    pub(super) too_large: Option<Failure>,
    /// Warnings about listeners that clients couldn't reach.
    pub(super) unreachable: Vec<Text>,
    /// Why the chart wasn't rendered. That's no error, since it may need a cluster or a network.
    unrendered: Option<String>,
}

impl RenderingCheck {
    pub(super) fn run(context: &Context, release: &Release, secrets: &SecretStore) -> Result<Self> {
        let profile = &release.profile;
        let state = &ClusterState::default();

        // Without values or exposed ports, the built-in chart has no risks. Only the production
        // checklist needs its objects.
        let is_default = profile.values.is_empty() && profile.expose.is_none();
        let source = if profile.uses_embedded_chart() && is_default && context.globals.verbose == 0
        {
            ObjectSource::ByHelm(Vec::new())
        } else {
            render_objects(context, release, state)?
        };
        let (objects, unrendered) = match source {
            ObjectSource::ByHelm(objects) => (objects, None),
            ObjectSource::ByNames => (Vec::new(), Some("Helm is not installed".to_owned())),
            ObjectSource::Unreached(why) | ObjectSource::Refused(why) => (Vec::new(), Some(why)),
        };

        let (revision, unrendered) = match RenderedRelease::new(objects) {
            Ok(revision) => (revision, unrendered),
            Err(unreadable) => (RenderedRelease::new(Vec::new())?, Some(unreadable.to_string())),
        };
        let objects = revision.objects().to_vec();

        let mut risks = if objects.is_empty() {
            Vec::from_iter(lint::images::of_image(&profile.image))
        } else {
            lint::of_profile(release, &objects)
        };
        risks.extend(first_user::left_out(profile, state, &objects, secrets));

        let refusal = ClosedPort::refusal(&ClosedPort::predict(release, &revision), profile);
        let unreachable = ports::of_chart(release, &revision);
        let too_large = record_size::require_storable(&profile.chart_values(), &objects).err();
        Ok(Self { objects, risks, refusal, too_large, unreachable, unrendered })
    }

    pub(super) fn warning(&self) -> Option<String> {
        let reason = one_line(self.unrendered.as_ref()?);
        Some(format!("could not check the chart's objects for risks: {reason}"))
    }
}
