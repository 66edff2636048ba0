//! The profile that a switch to the built-in chart leads to. It waits in a file of its own, where the
//! user can edit it, and only replaces the old profile once the switch has worked.

use std::path::PathBuf;

use anyhow::Result;

use crate::engine::{Impact, LocalChange, Step, Verb};
use crate::profile::Profile;
use crate::system::{digest, input_file};
use crate::text::{Text, mqctl, text};
use crate::ui::page::Page;

/// Starts the first line. The digest after it shows whether the rest has been edited.
const HEADER: &str = "# If you edit this draft, `mqctl migrate` will use it. Checksum: ";

pub(crate) fn path(profile: &Profile) -> PathBuf {
    with_suffix(profile, ".draft")
}

fn with_suffix(profile: &Profile, suffix: &str) -> PathBuf {
    let mut path = profile.path.clone().into_os_string();
    path.push(suffix);
    path.into()
}

pub(crate) fn digest(text: &str) -> String {
    digest::sha256_prefix([text.as_bytes()], 12)
}

/// An untouched draft doesn't count, because the release may have changed since. The header is
/// replaced by an empty line, so that errors have the right line numbers.
pub(crate) fn read_edited(profile: &Profile) -> Result<Option<String>> {
    let Some(text) = input_file::read_if_present(&path(profile))? else { return Ok(None) };

    Ok(match text.strip_prefix(HEADER).and_then(|rest| rest.split_once('\n')) {
        Some((checksum, rest)) if checksum == digest(rest) => None,
        Some((_, rest)) => Some(format!("\n{rest}")),
        None => Some(text.to_string()),
    })
}

pub(crate) fn edit_hint(profile: &Profile) -> Text {
    let migrate = mqctl!["migrate", profile.name, "--chart", "builtin"];
    text![format!("correct {}, then run ", path(profile).display()), migrate]
}

pub(crate) fn write(profile: &Profile, text: &str) -> Step {
    let path = path(profile);
    let text = format!("{HEADER}{}\n{text}", digest(text));

    let detail = "the new profile, which you can edit";
    Step::new(Impact::Additive, Verb::WRITE_NEW, path.display().to_string(), detail)
        .action(LocalChange::WriteFile { path, text })
}

/// Makes `text` the profile, and keeps the old one for a manual rollback.
pub(crate) fn put_in_place(old: &Profile, text: &str) -> Result<Step> {
    let old_text = input_file::read_if_present(&old.path)?.unwrap_or_default().to_string();
    let copy = with_suffix(old, ".before-migrate");

    let detail = format!("saves the old one as {}", copy.display());
    let mut step = Step::changes(Verb::REPLACE, old.path.display().to_string(), detail);
    if old_text != text {
        let mut content = Page::new();
        content.lines(text.lines());
        let mut page = Page::from("New profile, based on what's deployed:".to_owned());
        page.append(content.indent(2));

        step.diff = Some(page);
        step = step
            .action(LocalChange::WriteFile { path: copy, text: old_text })
            .action(LocalChange::WriteFile { path: old.path.clone(), text: text.to_owned() });
    }
    Ok(step.action(LocalChange::RemoveFile(path(old))))
}
