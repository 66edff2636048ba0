//! Checks that a drafted profile and the flags fit the live release.

use super::helm_release::ReleaseSnapshot;
use super::refusals::refusal;
use super::refusals::unsupported;
use crate::chart::{self, ChartFamily};
use crate::commands::init::InitArgs;
use crate::commands::init::convert::to_profile::ImportedProfile;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::{InvalidProfile, Profile};

/// # Errors
/// The user, the chart or the object names differ (exit code 78).
pub(super) fn require_match(
    args: &InitArgs,
    snapshot: &ReleaseSnapshot,
    imported: &ImportedProfile,
) -> Result<(), Failure> {
    let release = &snapshot.installation.release;
    if let (Some(flag), Some(user)) = (&args.username, &imported.user)
        && flag != user
    {
        let message = format!("`{release}` was installed with user `{user}`, not `{flag}`");
        return Err(refusal(message).hint("omit --username").code(ErrorCode::Username));
    }

    if let Some(flag) = &args.chart_version
        && let Some((_, version)) = chart::split_title(&snapshot.installation.chart)
        && flag != version
    {
        let message = format!("`{release}` was installed with chart version {version}, not {flag}");
        return Err(refusal(message).hint("omit --chart-version"));
    }

    let profile = &imported.drafts[0].profile;
    let user = &profile.credentials.username;
    if let Some(running) = snapshot.running_user.as_ref().filter(|running| *running != user) {
        let running = running.escape_debug();
        let message =
            format!("`{release}` runs with user `{running}`, but the values say `{user}`");
        let hint = "pass all the values that the chart was rendered with";
        return Err(refusal(message).hint(hint).code(ErrorCode::Username));
    }

    require_same_chart(snapshot, profile)?;
    require_same_names(snapshot, profile)
}

pub(super) fn warnings(snapshot: &ReleaseSnapshot) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some((deployed, failed)) = snapshot.failed {
        warnings.push(format!(
            "revision {failed} failed, so the profile is based on deployed revision {deployed}"
        ));
    }

    if snapshot.installation.data_claim().is_none() {
        warnings.push(String::from(
            "the brokers have no volumes, so they lose their data on every restart, \
             including during an upgrade",
        ));
    }
    warnings
}

fn require_same_chart(snapshot: &ReleaseSnapshot, profile: &Profile) -> Result<(), Failure> {
    let chart = &snapshot.installation.chart;
    if profile.uses_chart(chart) {
        return Ok(());
    }

    let message = format!(
        "`{}` uses chart `{chart}`, but --chart is {}",
        snapshot.installation.release,
        profile.chart_title()
    );
    Err(refusal(message).hint(snapshot.chart_hint()).code(ErrorCode::ReleaseTaken))
}

/// Checks that the StatefulSet and its claims have the names that mqctl expects.
fn require_same_names(snapshot: &ReleaseSnapshot, profile: &Profile) -> Result<(), Failure> {
    let expected = profile.names();
    let set = &snapshot.installation.stateful_set().metadata.name;
    let claim = snapshot
        .installation
        .data_claim()
        .map(|template| format!("{}-{set}-0", template.metadata.name));
    let has_same_claim = claim.is_none() || claim.as_ref() == expected.claims.first();
    if expected.stateful_set == *set && has_same_claim {
        return Ok(());
    }

    let with_claim = match claim {
        Some(claim) => format!(" with PVC `{claim}`"),
        None => String::new(),
    };
    Err(unsupported(
        &snapshot.target,
        format!(
            "`{}` has StatefulSet `{set}`{with_claim}, but mqctl expects `{}` with PVC `{}` for \
         this chart",
            snapshot.installation.release,
            expected.stateful_set,
            expected.claims.first().map_or("", String::as_str)
        ),
    ))
}

fn unknown_chart(snapshot: &ReleaseSnapshot) -> Failure {
    let message = format!(
        "`{}` uses chart `{}`, whose values mqctl does not recognize",
        snapshot.installation.release, snapshot.installation.chart
    );
    unsupported(&snapshot.target, message)
}

pub(super) fn invalid_profile(snapshot: &ReleaseSnapshot, error: &InvalidProfile) -> Failure {
    let family = ChartFamily::detect_from_values(&snapshot.installation.all_values);
    if family.is_none() && error.errors.iter().any(|mistake| mistake.path == "chart.dialect") {
        return unknown_chart(snapshot);
    }

    let mut message = format!("cannot create a profile for `{}`", snapshot.installation.release);
    for mistake in &error.errors {
        // The advice after the semicolon is for new profiles. Here it could leave the data behind.
        let problem = mistake.message.split(';').next().unwrap_or_default();
        message += &format!("\n  {:<20}  {problem}", mistake.path);
    }

    if error.errors.iter().any(|mistake| mistake.path.starts_with("chart.")) {
        return refusal(message).hint(snapshot.chart_hint());
    }
    unsupported(&snapshot.target, message)
}
