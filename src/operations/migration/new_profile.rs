//! Finds the profile of the release that a migration moves to.

use std::io;
use std::path::PathBuf;

use anyhow::Result;

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::profile::{self, LoadError, Profile};

/// Returns the profile with the new name, if its file exists.
pub(crate) fn load_existing(
    context: &Context,
    old: &Profile,
    name: &str,
) -> Result<Option<Profile>> {
    let path = profile_path(context, old, name);
    let lookup = context.chart_lookup(LookupPolicy::Always);
    match profile::load_with(&path, &|request| lookup.metadata(request)) {
        Ok(profile) => Ok(Some(profile)),
        Err(LoadError::Unreadable(error)) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(LoadError::ChartLookup(error)) => Err(error),
        Err(error) => Err(Failure::new(ErrorKind::InvalidProfile, error.to_string()).into()),
    }
}

/// The new profile goes next to the old one or, if there isn't one, where other commands will look
/// for it.
pub(crate) fn profile_path(context: &Context, old: &Profile, name: &str) -> PathBuf {
    let file = format!("{name}.yaml");
    if old.discovered.is_none() {
        return old.path.with_file_name(file);
    }

    let search_path = context.search_path();
    profile::find(name, None, &search_path).unwrap_or_else(|_| search_path.working.join(file))
}
