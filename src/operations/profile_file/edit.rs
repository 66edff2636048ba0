//! Prepares edits for the commands that modify the profile file.

use anyhow::Result;

use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::context::Context;
use crate::engine::{LocalChange, Step, Verb};
use crate::profile::{self, Profile};
use crate::system::input_file;

/// Returns the edited profile and file contents, or `None` if the edit isn't possible or would make
/// the profile invalid.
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

/// Overwrites the profile file with `text`. `line` describes the change.
pub(crate) fn write_profile(profile: &Profile, line: String, text: String) -> Step {
    Step::changes(Verb::UPDATE, profile.path.display().to_string(), line)
        .action(LocalChange::WriteFile { path: profile.path.clone(), text })
}
