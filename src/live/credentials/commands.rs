//! Decides whether a profile's `command:` sources may run.
//!
//! A profile can arrive in a checkout or a pull request, so its commands run only after the user
//! has reviewed and approved them on this machine.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::approval::{Approval, Request};
use super::resolved::source_of;
use crate::context::Context;
use crate::profile::{self, Profile, SecretSource};
use crate::system::git;
use crate::system::secret::SecretKind;
use crate::text::{mqctl, printable};

/// A profile's `command:` sources.
struct Commands<'a> {
    profile: &'a Profile,
    list: Vec<(SecretKind, &'a [String])>,
}

/// Whether all of the profile's commands may run without a prompt.
pub(crate) fn are_approved(context: &Context, profile: &Profile) -> bool {
    let commands = Commands::new(profile);
    commands.list.is_empty() || commands.approval().is_given(context)
}

/// Asks the user to approve the profile's commands, unless they're already approved.
///
/// # Errors
/// The user declines, or mqctl is running non-interactively. No command has run at that point.
pub(crate) fn require_approval(context: &Context, profile: &Profile) -> Result<()> {
    if are_approved(context, profile) {
        return Ok(());
    }

    let commands = Commands::new(profile);
    let show = mqctl!["credentials", "show", profile.name];
    let request = Request {
        heading: "The profile runs a command to get a secret",
        listing: commands.listing(),
        question: "Run it, and don't ask again unless it changes? [y/N]",
        refusal: "the profile runs a command that has not been approved on this machine",
        hint: show.comment("run in a terminal to approve it"),
    };
    commands.approval().require(context, request)
}

/// The directory that a profile's commands run in. If it were the current directory, a cloned
/// `json.py` or `Makefile` could change what an approved command does.
///
/// The directory doesn't exist yet when planning a restore with the profile from a backup.
pub(super) fn working_dir(profile: &Profile) -> PathBuf {
    real_path(profile).parent().filter(|dir| dir.is_dir()).unwrap_or(Path::new("/")).to_owned()
}

/// Resolves symlinks, so that a link to an approved profile can't run its commands in another
/// directory.
fn real_path(profile: &Profile) -> PathBuf {
    std::fs::canonicalize(&profile.path)
        .or_else(|_| std::path::absolute(&profile.path))
        .unwrap_or_default()
}

impl<'a> Commands<'a> {
    fn new(profile: &'a Profile) -> Self {
        let mut list = Vec::new();
        for kind in SecretKind::BOTH {
            if let Some(SecretSource::Command(words)) = source_of(profile, kind) {
                list.push((kind, words.as_slice()));
            }
        }
        Self { profile, list }
    }

    /// Covers the profile's path, each argument, and the contents of any file in the checkout that
    /// an argument refers to. Otherwise a pull request could change `./password.sh` without
    /// touching the profile.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: reads a command's scripts")]
    fn approval(&self) -> Approval {
        let path = real_path(self.profile);
        let mut pieces = vec![path.as_os_str().as_encoded_bytes().to_vec()];
        for (kind, words) in &self.list {
            pieces.push(format!("{kind} {}", words.len()).into_bytes());
            pieces.extend(words.iter().map(|word| word.clone().into_bytes()));

            let scripts = words
                .iter()
                .flat_map(|word| named_files(word, self.profile))
                .filter(|file| file.is_file());
            pieces.extend(scripts.map(|file| std::fs::read(file).unwrap_or_default()));
        }
        Approval::of(pieces)
    }

    /// One line per command: its location in the profile, its field, and the shell-quoted command.
    fn listing(&self) -> String {
        let file = self.profile.path.display();
        let document = profile::read_document(&self.profile.path).ok();

        let mut lines = Vec::new();
        for (kind, words) in &self.list {
            let key = kind.key();
            let path = ["credentials", key, "command"];
            let place = match document.as_ref().and_then(|document| document.place(&path)) {
                Some((line, _)) => format!("{file}:{line}"),
                None => file.to_string(),
            };
            let command = printable::escaped(&shell_words::join(*words));
            lines.push(format!("  {place}  `credentials.{key}`  {command}"));
        }
        lines.join("\n")
    }
}

/// The files in the profile's checkout that an argument might refer to, including from an inline
/// script such as `sh -c './password.sh | head -1'`. System programs are excluded, so updating them
/// doesn't revoke the approval.
fn named_files(word: &str, profile: &Profile) -> Vec<PathBuf> {
    let dir = working_dir(profile);
    let checkout = git::ancestor_dirs(&real_path(profile)).pop().unwrap_or_else(|| dir.clone());

    let is_delimiter = |c: char| c.is_whitespace() || "\"'`;|&()<>$=,".contains(c);
    let parts =
        std::iter::once(word).chain(word.split(is_delimiter)).filter(|part| !part.is_empty());
    parts.map(|part| dir.join(part)).filter(|file| file.starts_with(&checkout)).collect()
}
