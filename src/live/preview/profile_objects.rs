//! The objects that a profile produces, for the commands that show or check them.

use anyhow::Result;
use serde_json::Value;

use super::render::render_chart;
use crate::chart::ChartRef;
use crate::context::Context;
use crate::helm::{self, hooks};
use crate::kube::objects::manifest::Manifest;
use crate::kube::{kubectl, objects};
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::Program;

/// The objects of the release, and where mqctl got them from.
pub(crate) enum ObjectSource {
    ByHelm(Vec<Value>),
    /// Helm is not on PATH.
    ByNames,
    /// Helm could not read the chart, or mqctl its manifest, for this reason.
    Unreached(String),
    /// Helm refused to render the chart, with this error.
    Refused(String),
}

/// Renders the objects with `helm template`, which needs no cluster. Without Helm, only the names
/// are known.
pub(crate) fn render_objects(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<ObjectSource> {
    if context.tools.require_installed(&Program::Helm).is_err() {
        return Ok(ObjectSource::ByNames);
    }
    if let ChartRef::External(chart) = &release.profile.chart
        && let Some(reason) = &chart.metadata_error
    {
        return Ok(ObjectSource::Unreached(reason.clone()));
    }

    let reply = render_chart(&context.tools, &context.cache()?, release, state)?;
    if !reply.success() {
        let failure = kubectl::from_output("helm template", &reply);
        return Ok(ObjectSource::Refused(failure.to_string()));
    }

    let mut rendered = match Manifest::parse(helm::printed(&reply)) {
        Ok(manifest) => manifest.into_objects(),
        Err(unreadable) => return Ok(ObjectSource::Unreached(unreadable.to_string())),
    };

    // Only `helm test` creates the objects of test hooks.
    rendered.retain(|object| objects::annotation(object, hooks::ANNOTATION) != Some("test"));
    Ok(ObjectSource::ByHelm(rendered))
}
