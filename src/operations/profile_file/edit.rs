//! Prepares a change of the profile's file, for the commands that write it.

use anyhow::Result;

use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::context::Context;
use crate::engine::{LocalChange, Step};
use crate::profile::{self, Profile};
use crate::system::input_file;

/// Returns the file's text after the edit, and the profile that this text describes. Returns `None`
/// if the edit is not possible or makes the profile invalid.
pub(crate) fn preview(
    context: &Context,
    profile: &Profile,
    edit: impl FnOnce(&str) -> Option<String>,
) -> Result<Option<(Profile, String)>> {
    let old = input_file::read_if_present(&profile.path)?.unwrap_or_default();
    let Some(new) = edit(&old) else { return Ok(None) };

    let lookup = ChartLookup {
        tools: &context.tools,
        interactivity: context.interactivity,
        policy: LookupPolicy::IfNeeded,
    };
    let edited = profile::read_with(&new, &profile.path, &|request| lookup.metadata(request));
    Ok(edited.ok().map(|profile| (profile, new)))
}

/// Replaces the profile's file with this text. `line` describes what is different.
pub(crate) fn write_profile(profile: &Profile, line: String, text: String) -> Step {
    let title = profile.path.display().to_string();

    Step::changes(&title, line)
        .action(LocalChange::WriteFile { path: profile.path.clone(), text })
        .done(format!("{title} written"))
}
