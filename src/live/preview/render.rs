//! Renders a release's chart, whether or not it's installed.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::chart::{PARALLEL, POLICY};
use crate::error::Failure;
use crate::helm::HelmRelease;
use crate::kube::tools::Tools;
use crate::live::rendered::RenderedRelease;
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
    let call = template_call(cache, release, state, &chart_values(&release.profile, state))?;
    tools.run(&call)
}

/// Renders the release's next revision, with placeholders for its secrets.
///
/// # Errors
/// The chart doesn't render or is unreadable, or one of its objects belongs to someone else.
pub(crate) fn render_next(
    tools: &Tools,
    cache: &Path,
    release: &Release,
    state: &ClusterState,
) -> Result<RenderedRelease> {
    let mut template =
        template_call(cache, release, state, &chart_values(&release.profile, state))?;

    // Helm refuses a dry run while the release is pending.
    let manifest = if state.release.get().is_some_and(HelmRelease::pending) {
        template.args.push("--no-hooks".to_owned());
        helm::read_manifest(&tools.run(&template)?)?
    } else {
        let chart = release.profile.chart_source(cache);
        helm::read_rendered(&tools.run(&helm::dry_run(
            &release.target,
            &chart,
            template.stdin.0,
        ))?)?
    };
    Ok(RenderedRelease::parse(&manifest).map_err(Failure::from)?)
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
