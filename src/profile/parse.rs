//! Parses the text of a profile, and finds all of its mistakes at once.

use std::path::Path;

use super::errors::Diagnostics;
use super::file::layers::{EXTENDS, Layers};
use super::validate::placeholders;
use super::validate::raw::RawProfile;
use super::{ChartLookupFn, InvalidProfile, LoadError, Profile, ProfileText, validate};
use crate::chart::{ChartRequest, LookupError};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::yaml;

/// Parses and checks the text of a profile. `path` gives the profile its name, and relative paths
/// in the text start at its folder. This function does not look at the chart, so it refuses a
/// profile that does not say enough about its chart.
///
/// # Errors
/// The text has mistakes. The error lists all of them.
pub fn read(text: &str, path: &Path) -> Result<Profile, InvalidProfile> {
    let no_lookup = |request: &ChartRequest| {
        request
            .inferred
            .clone()
            .ok_or_else(|| LookupError::InvalidReference("not looked at".to_owned()))
    };
    read_with(text, path, &no_lookup).map_err(|error| error.into_invalid(path))
}

/// Parses and checks the text of a profile. `lookup` identifies its chart.
///
/// # Errors
/// The text has mistakes, or `lookup` failed.
pub fn read_with(text: &str, path: &Path, lookup: ChartLookupFn<'_>) -> Result<Profile, LoadError> {
    let (document, yaml_mistakes) = yaml::parse_with_diagnostics(text);
    let Some(document) = document else {
        return Err(InvalidProfile::new(path, yaml_mistakes).into());
    };

    if document.value.get(EXTENDS).is_some() {
        if !yaml_mistakes.is_empty() {
            return Err(InvalidProfile::new(path, yaml_mistakes).into());
        }
        return read_merged(&Layers::read(path, document)?, path, lookup);
    }

    let mut errors = Diagnostics::new(&document, text, yaml_mistakes);
    let file = RawProfile::read(&document, path, &mut errors);
    let profile = validate::check(&file, path, lookup, &mut errors);
    placeholders::refuse(&document, &mut errors);
    errors.add_ambiguous();

    // A failed lookup is reported only if the profile itself has no mistake.
    match (profile, errors.chart_error.take()) {
        (Some(profile), None) if errors.is_empty() => {
            Ok(Profile { text: ProfileText(text.to_owned()), ..profile })
        }
        (_, Some(error)) if errors.is_empty() => Err(LoadError::ChartLookup(error)),
        (profile, _) => {
            let warnings = profile.map(|profile| profile.warnings).unwrap_or_default();
            Err(InvalidProfile { warnings, ..InvalidProfile::new(path, errors.into_list()) }.into())
        }
    }
}

/// The text of the profile is the merged one, so that its record in the cluster needs no base.
fn read_merged(
    layers: &Layers,
    path: &Path,
    lookup: ChartLookupFn<'_>,
) -> Result<Profile, LoadError> {
    let lost = layers.lost_fields();
    if !lost.is_empty() {
        return Err(InvalidProfile::new(path, lost).into());
    }

    let mut profile = read_with(&yaml::block(&layers.merged(), 0), path, lookup);
    if let Err(LoadError::Invalid(error)) = &mut profile {
        layers.relocate(&mut error.mistakes);
    }
    profile
}

/// Reads only the `users` of a profile that mqctl has applied. It needs neither the chart nor the
/// files that the profile names.
pub(crate) fn read_users(text: &str) -> Vec<ApplicationUser> {
    let Ok(document) = yaml::read(text) else { return Vec::new() };
    validate::read_users(&document, &mut Diagnostics::new(&document, text, Vec::new()))
}
