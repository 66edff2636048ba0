//! Renders the chart of a release that need not be installed.

use std::path::Path;

use anyhow::{Context as _, Result};

use super::ClusterState;
use crate::chart;
use crate::profile::Release;
use crate::tools::helm;
use crate::tools::process::{CommandOutput, CommandRunner, StdinPart};
use crate::tools::secret::SecretStore;

/// Runs `helm template` with the values of the profile. That command does not ask the cluster, so `state` tells it the
/// platform.
///
/// # Errors
/// The built-in chart cannot be written to the cache, or Helm cannot be started.
pub(crate) fn render_chart(
    tools: &CommandRunner,
    cache: &Path,
    release: &Release,
    state: &ClusterState,
) -> Result<CommandOutput> {
    let Release { profile, target, .. } = release;
    let source = profile.chart_source(cache);
    if profile.uses_embedded_chart() {
        chart::extract(Path::new(&source.reference)).context("cannot write the built-in chart")?;
    }
    let mut call = helm::template(target, &source, vec![StdinPart::Text(profile.chart_values().to_string())]);
    if state.assigns_users {
        call = helm::for_openshift(call);
    }
    tools.run(&call, &SecretStore::default())
}
