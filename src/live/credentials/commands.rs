//! Decides whether the `command:` sources of a profile may run.
//!
//! A profile may come with a checkout or a pull request. Its commands run only after the user has
//! seen and approved them on this computer.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::approval::{Approval, Request};
use super::source::source_of;
use crate::context::Context;
use crate::profile::{self, Profile, SecretSource};
use crate::system::git;
use crate::system::secret::SecretKind;
use crate::text::{mqctl, printable};

/// The commands of one profile that print a secret.
struct Commands<'a> {
    profile: &'a Profile,
    list: Vec<(SecretKind, &'a [String])>,
}

/// Whether every command of the profile may run without a prompt.
pub(crate) fn are_approved(context: &Context, profile: &Profile) -> bool {
    let commands = Commands::new(profile);
    commands.list.is_empty() || commands.approval().is_given(context)
}

/// Asks the user to approve the commands of the profile, unless they are approved already.
///
/// # Errors
/// The user declines, or mqctl runs non-interactively: no command has run.
pub(crate) fn require_approval(context: &Context, profile: &Profile) -> Result<()> {
    if are_approved(context, profile) {
        return Ok(());
    }

    let commands = Commands::new(profile);
    let show = mqctl!["credentials", "show", profile.name];
    let request = Request {
        heading: "the profile runs a command to get a secret",
        listing: commands.listing(),
        question: "Run it now, and later without asking until it changes? [y/N]",
        refusal: "the profile runs a command that was not approved on this computer",
        hint: show.comment("at a terminal, asks for your approval"),
    };
    commands.approval().require(context, request)
}

/// The folder in which the commands of a profile run. In the current folder, a cloned `json.py` or
/// `Makefile` would decide what an approved command does.
///
/// The folder doesn't exist yet while a restore is planned with the profile of a backup.
pub(super) fn working_folder(profile: &Profile) -> PathBuf {
    real_path(profile)
        .parent()
        .filter(|folder| folder.is_dir())
        .unwrap_or(Path::new("/"))
        .to_owned()
}

/// Follows links, so that a link to an approved profile cannot move its commands to another folder.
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

    /// Covers the profile's path, each word, and the content of each file of the checkout that
    /// a word names. Without the content, a pull request could change `./password.sh` and leave the
    /// profile as it is.
    #[expect(clippy::disallowed_methods, reason = "door: reads the scripts that a command names")]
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

    /// One line for each command: its place in the profile, its field, and the command as a shell
    /// would take it.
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

/// The files of the profile's checkout that a word may name, also inside a script such as `sh -c
/// './password.sh | head -1'`. Programs of the system are left out, because their updates do not
/// change the profile.
fn named_files(word: &str, profile: &Profile) -> Vec<PathBuf> {
    let folder = working_folder(profile);
    let checkout = git::folders_above(&real_path(profile)).pop().unwrap_or_else(|| folder.clone());

    let ends_name = |c: char| c.is_whitespace() || "\"'`;|&()<>$=,".contains(c);
    let parts = std::iter::once(word).chain(word.split(ends_name)).filter(|part| !part.is_empty());
    parts.map(|part| folder.join(part)).filter(|file| file.starts_with(&checkout)).collect()
}
