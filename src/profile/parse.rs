//! Parses a profile and collects all of its errors in one pass.

use std::path::Path;

use super::errors::Diagnostics;
use super::file::layers::{EXTENDS, Layers};
use super::validate::placeholders;
use super::validate::raw::RawProfile;
use super::{
    ChartLookupFn, InvalidProfile, LoadError, Profile, ProfileText, misread, record, validate,
};
use crate::chart::{ChartRequest, LookupError};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::yaml;

/// Parses and validates a profile. `path` determines its name and the base for relative paths. The
/// chart isn't inspected, so the profile alone must be enough to identify it.
///
/// # Errors
/// Fails with a list of all errors in the profile.
pub fn read(text: &str, path: &Path) -> Result<Profile, InvalidProfile> {
    let no_lookup = |request: &ChartRequest| {
        request
            .inferred
            .clone()
            .ok_or_else(|| LookupError::InvalidReference("not inspected".to_owned()))
    };
    read_with(text, path, &no_lookup).map_err(|error| error.into_invalid(path))
}

/// Parses and validates a profile, using `lookup` to identify its chart.
///
/// # Errors
/// Fails if the profile is invalid or `lookup` fails.
pub fn read_with(text: &str, path: &Path, lookup: ChartLookupFn<'_>) -> Result<Profile, LoadError> {
    let (document, yaml_errors) = yaml::parse_with_diagnostics(text);
    let Some(document) = document else {
        return Err(InvalidProfile::new(path, yaml_errors).into());
    };

    if document.value.get(EXTENDS).is_some() {
        if !yaml_errors.is_empty() {
            return Err(InvalidProfile::new(path, yaml_errors).into());
        }
        return read_merged(&Layers::read(path, document)?, path, lookup);
    }

    let mut errors = Diagnostics::new(&document, text, yaml_errors);
    let file = RawProfile::read(&document, path, &mut errors);
    let profile = validate::check(&file, path, lookup, &mut errors);
    placeholders::refuse(&document, &mut errors);
    errors.add_ambiguous();

    // Report a failed lookup only if the profile is otherwise valid.
    match (profile, errors.chart_error.take()) {
        (Some(mut profile), None) if errors.is_empty() => {
            profile.text = ProfileText(text.to_owned());
            profile.misread = misread::find(&document, &profile.image.tag);
            profile.warnings.extend(record::size_warning(&profile));
            Ok(profile)
        }
        (_, Some(error)) if errors.is_empty() => Err(LoadError::ChartLookup(error)),
        (profile, _) => {
            let warnings = profile.map(|profile| profile.warnings).unwrap_or_default();
            Err(InvalidProfile { warnings, ..InvalidProfile::new(path, errors.into_list()) }.into())
        }
    }
}

/// The profile keeps the merged text, so that the copy recorded in the cluster is self-contained.
fn read_merged(
    layers: &Layers,
    path: &Path,
    lookup: ChartLookupFn<'_>,
) -> Result<Profile, LoadError> {
    let lost = layers.lost_fields();
    if !lost.is_empty() {
        return Err(InvalidProfile::new(path, lost).into());
    }

    let mut profile = read_with(&layers.merged_text(), path, lookup);
    match &mut profile {
        Ok(profile) => profile.misread = layers.misread(&profile.image.tag),
        Err(LoadError::Invalid(error)) => layers.relocate(&mut error.errors),
        Err(_) => {}
    }
    profile
}

/// Reads just the `users` from a previously applied profile, without needing the chart or any files
/// it references.
pub(crate) fn read_users(text: &str) -> Vec<ApplicationUser> {
    let Ok(document) = yaml::read(text) else { return Vec::new() };
    validate::read_users(&document, &mut Diagnostics::new(&document, text, Vec::new()))
}
