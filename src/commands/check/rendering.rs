//! The checks that a plan makes on the rendered chart, for `check --offline`.

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::lint;
use crate::error::Failure;
use crate::live::preview::profile_objects::{ObjectSource, render_objects};
use crate::live::state::ClusterState;
use crate::operations::expose::closed_ports;
use crate::profile::{Profile, Release};
use crate::text::printable::one_line;

#[derive(Default)]
pub(super) struct RenderingCheck {
    pub(super) risks: Vec<Finding>,
    pub(super) refusals: Vec<Failure>,
    /// Why the chart wasn't rendered. That's no error, since it may need a cluster or a network.
    unrendered: Option<String>,
}

impl RenderingCheck {
    pub(super) fn run(context: &Context, profile: &Profile) -> Result<Self> {
        let target = profile.target(None, profile.context.clone(), None);
        let release = Release::new(profile.clone(), target);

        // Without values, the built-in chart has no risks to report.
        let source = if profile.uses_embedded_chart() && profile.values.is_empty() {
            ObjectSource::ByHelm(Vec::new())
        } else {
            render_objects(context, &release, &ClusterState::default())?
        };
        let (objects, unrendered) = match source {
            ObjectSource::ByHelm(objects) => (objects, None),
            ObjectSource::ByNames => (Vec::new(), Some("Helm is not installed".to_owned())),
            ObjectSource::Unreached(why) | ObjectSource::Refused(why) => (Vec::new(), Some(why)),
        };

        let risks = if objects.is_empty() {
            Vec::from_iter(lint::images::of_image(&profile.image))
        } else {
            lint::of_profile(&release, &objects)
        };
        let closed = closed_ports::predict(&release, &objects);
        let refusals = closed.iter().map(|port| port.refusal(profile)).collect();
        Ok(Self { risks, refusals, unrendered })
    }

    pub(super) fn warning(&self) -> Option<String> {
        let reason = one_line(self.unrendered.as_ref()?);
        Some(format!("could not check the chart's objects for risks: {reason}"))
    }
}
