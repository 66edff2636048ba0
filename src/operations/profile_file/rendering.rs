//! The checks that a plan makes on the rendered chart, for `init` and `check --offline`.

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::ports::{self, ClosedPort};
use crate::diagnosis::forecast::{first_user, lint};
use crate::error::Failure;
use crate::live::preview::profile_objects::{ObjectSource, render_objects};
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::secret::SecretStore;
use crate::text::Text;
use crate::text::printable::one_line;

#[derive(Default)]
pub(crate) struct RenderingCheck {
    pub(crate) risks: Vec<Finding>,
    pub(crate) refusal: Option<Failure>,
    /// Warnings about listeners that clients couldn't reach.
    pub(crate) unreachable: Vec<Text>,
    /// Why the chart wasn't rendered. That's no error, since it may need a cluster or a network.
    unrendered: Option<String>,
    is_rejected: bool,
}

impl RenderingCheck {
    pub(crate) fn run(
        context: &Context,
        release: &Release,
        state: &ClusterState,
        secrets: &SecretStore,
    ) -> Result<Self> {
        let profile = &release.profile;

        // Without values or exposed ports, the built-in chart has nothing to report.
        let is_default = profile.values.is_empty() && profile.expose.is_none();
        let source = if profile.uses_embedded_chart() && is_default {
            ObjectSource::ByHelm(Vec::new())
        } else {
            render_objects(context, release, state)?
        };
        let is_rejected = matches!(source, ObjectSource::Refused(_));
        let (objects, unrendered) = match source {
            ObjectSource::ByHelm(objects) => (objects, None),
            ObjectSource::ByNames => (Vec::new(), Some("Helm is not installed".to_owned())),
            ObjectSource::Unreached(why) | ObjectSource::Refused(why) => (Vec::new(), Some(why)),
        };

        let mut risks = if objects.is_empty() {
            Vec::from_iter(lint::images::of_image(&profile.image))
        } else {
            lint::of_profile(release, &objects)
        };
        risks.extend(first_user::left_out(profile, state, &objects, secrets));

        let revision = RenderedRelease::new(objects);
        let refusal = ClosedPort::refusal(&ClosedPort::predict(release, &revision), profile);
        let unreachable = ports::of_chart(release, &revision);
        Ok(Self { risks, refusal, unreachable, unrendered, is_rejected })
    }

    /// Helm's error, if it read the chart but couldn't render it.
    pub(crate) fn rejection(&self) -> Option<&str> {
        if self.is_rejected { self.unrendered.as_deref() } else { None }
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let reason = one_line(self.unrendered.as_ref()?);
        Some(format!("could not check the chart's objects for risks: {reason}"))
    }
}
