//! Decides whether the `command:` sources of a profile may run.
//!
//! A profile may come with a checkout or a pull request. Its commands run only after the user has
//! seen and approved them on this computer. The approval is a file in the user's state folder,
//! outside every checkout.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::source::source_of;
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::profile::{self, Profile, SecretSource};
use crate::system::atomic_file::{self, Readers};
use crate::system::secret::SecretKind;
use crate::system::{digest, git};
use crate::text::{mqctl, printable};
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};

/// The commands of one profile that print a secret.
struct Commands<'a> {
    profile: &'a Profile,
    list: Vec<(SecretKind, &'a [String])>,
}

/// Whether every command of the profile may run without a prompt.
pub(crate) fn are_approved(context: &Context, profile: &Profile) -> bool {
    let commands = Commands::new(profile);
    context.globals.allow_commands
        || commands.list.is_empty()
        || commands.approval_file(context).is_some_and(|file| exists(&file))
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
    if context.interactivity == Interactivity::NonInteractive {
        return Err(commands.refusal().into());
    }

    let listing = commands.listing();
    output::print_status_verbatim(&format!(
        "the profile runs a command to get a secret:\n{listing}"
    ));
    if !prompt::agrees("Run it now, and later without asking until it changes? [y/N]")? {
        let text = "the command was not approved";
        return Err(Failure::before_changes(ErrorKind::Failed, text).into());
    }

    // Without a state folder mqctl asks again next time.
    if let Some(file) = commands.approval_file(context) {
        atomic_file::write(&file, &listing, Readers::OwnerOnly)?;
    }
    Ok(())
}

/// The folder in which the commands of a profile run. In the current folder, a cloned `json.py` or
/// `Makefile` would decide what an approved command does.
pub(super) fn working_folder(profile: &Profile) -> PathBuf {
    real_path(profile).parent().unwrap_or(Path::new("/")).to_owned()
}

/// Follows links, so that a link to an approved profile cannot move its commands to another folder.
fn real_path(profile: &Profile) -> PathBuf {
    std::fs::canonicalize(&profile.path)
        .or_else(|_| std::path::absolute(&profile.path))
        .unwrap_or_default()
}

#[expect(clippy::disallowed_methods, reason = "door: looks for an approval")]
fn exists(approval_file: &Path) -> bool {
    approval_file.is_file()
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

    /// The file whose existence approves exactly these commands of this profile.
    fn approval_file(&self, context: &Context) -> Option<PathBuf> {
        Some(context.state_folder().ok()?.join("mqctl/.approved-commands").join(self.digest()))
    }

    /// A digest of the profile's path, each word, and the content of each file of the checkout that
    /// a word names. Without the content, a pull request could change `./password.sh` and leave the
    /// profile as it is.
    #[expect(clippy::disallowed_methods, reason = "door: reads the scripts that a command names")]
    fn digest(&self) -> String {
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

        // The length of each piece keeps two lists with the same text apart.
        let mut sized = Vec::new();
        for piece in pieces {
            sized.push(piece.len().to_le_bytes().to_vec());
            sized.push(piece);
        }
        digest::sha256_prefix(sized.iter().map(Vec::as_slice), 64)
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

    fn refusal(&self) -> Failure {
        let text = format!(
            "the profile runs a command that was not approved on this computer\n{}",
            self.listing()
        );
        let show = mqctl!["credentials", "show", self.profile.name];
        let in_pipeline =
            "in a pipeline that trusts the profile: --allow-commands, or MQCTL_ALLOW_COMMANDS=1";

        Failure::before_changes(ErrorKind::Usage, text)
            .hint(show.comment("at a terminal, asks for your approval"))
            .hint(in_pipeline)
            .code(ErrorCode::Consent)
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
