//! Renders a release's chart, whether or not it's installed.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::chart::{PARALLEL, POLICY};
use crate::kube::tools::Tools;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::{chart, helm};

/// Runs `helm template` with the profile's values. That command doesn't contact the cluster, so the
/// platform comes from `state`.
///
/// # Errors
/// The built-in chart cannot be written to the cache, or Helm cannot be started.
pub(crate) fn render_chart(
    tools: &Tools,
    cache: &Path,
    release: &Release,
    state: &ClusterState,
) -> Result<CommandOutput> {
    let call = template_call(cache, release, state, &release.profile.chart_values())?;
    tools.run(&call)
}

/// Builds the `helm template` command for these values, and extracts the built-in chart to the
/// cache.
pub(crate) fn template_call(
    cache: &Path,
    release: &Release,
    state: &ClusterState,
    values: &Value,
) -> Result<CommandSpec> {
    let Release { profile, target, .. } = release;
    let source = profile.chart_source(cache);
    if profile.uses_embedded_chart() {
        chart::extract(profile.embedded, Path::new(&source.reference))
            .context("cannot write the built-in chart")?;
    }

    let call = helm::template(target, &source, vec![StdinPart::Text(values.to_string())]);
    Ok(if state.assigns_users { helm::for_openshift(call) } else { call })
}

/// Whether pods will be created in parallel after a deploy. Unless the profile sets the policy, an
/// existing StatefulSet keeps its own.
pub(crate) fn starts_in_parallel(profile: &Profile, state: &ClusterState) -> bool {
    if !profile.keeps_existing_policy() {
        return profile.is_parallel();
    }
    if let Some(set) = state.manifest() {
        return set["spec"][POLICY] == PARALLEL;
    }

    // Volumes whose store is unknown may be on Mnesia, whatever the version's default is.
    match state.uses_khepri() {
        None if state.claims.is_empty() => profile.is_parallel(),
        known => profile.is_parallel_safe(known == Some(true)),
    }
}

/// The chart values, preserving the existing release's immutable settings.
pub(crate) fn chart_values(profile: &Profile, state: &ClusterState) -> Value {
    let mut values = profile.chart_values_for(starts_in_parallel(profile, state));

    // The chart cannot look up the volumes in a dry run.
    for (key, recorded) in state.volume_settings() {
        if values[key].as_str().is_none_or(str::is_empty) && profile.builtin_default(key).is_some()
        {
            values[key] = recorded.into();
        }
    }
    values
}
