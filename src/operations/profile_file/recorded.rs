//! Parses a profile that was recorded in the cluster or in a backup.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::chart::lookup::LookupPolicy;
use crate::chart::{ChartLocation, ChartRequest};
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::profile;
use crate::profile::draft::ProfileDraft;

/// Parses a profile that hasn't been written to disk yet.
pub(crate) fn parse(
    context: &Context,
    text: String,
    path: &Path,
    policy: LookupPolicy,
) -> Result<ProfileDraft> {
    let helm = context.chart_lookup(policy);

    let lookup = |request: &ChartRequest| {
        let mut request = request.clone();
        if let ChartLocation::Local(chart) = &mut request.location {
            *chart = bypass_profiles_dir(chart);
        }
        helm.metadata(&request)
    };

    let profile = profile::read_with(&text, path, &lookup).map_err(|error| {
        let message = format!("the recorded profile cannot be used here: {error}");
        Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("if the chart has moved, pass its location with --chart")
    })?;
    Ok(ProfileDraft { needs_review: false, profile, text })
}

/// The `profiles` directory may not exist yet, in which case a path through it can't be resolved.
pub(crate) fn bypass_profiles_dir(chart: &Path) -> PathBuf {
    chart.strip_prefix("profiles/..").map_or(chart.to_owned(), |rest| Path::new(".").join(rest))
}
