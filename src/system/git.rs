//! Builds Git commands, parses their output and finds missing `.gitignore` rules. Nothing here
//! spawns a process.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::input_file;
use super::process::{CommandOutput, CommandSpec, Program};
use crate::text::{Command, Text, mqctl, text};

/// The `.gitignore` rule that excludes all secrets files.
const RULE: &str = "*.secrets.yaml";

/// What `git add .` would do with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileStatus {
    /// It's ignored, or it doesn't exist.
    Safe,
    NotIgnored,
    Tracked,
}

/// Returns a command that lists the file unless Git ignores it.
pub(crate) fn status(file: &Path) -> CommandSpec {
    about(file, &["ls-files", "-t", "--cached", "--others", "--exclude-standard"])
}

/// Returns a command that exits with 0 if a rule covers the file or directory, and with 1 if not.
pub(super) fn check_ignore(path: &Path) -> CommandSpec {
    about(path, &["check-ignore", "--quiet", "--no-index"])
}

/// `core.fsmonitor` is disabled because a repository unpacked from an archive could use it to make
/// Git run an arbitrary program.
fn about(file: &Path, words: &[&str]) -> CommandSpec {
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let dir = dir.to_string_lossy();
    let name = file.file_name().unwrap_or_default().to_string_lossy();

    let git = ["-c", "core.fsmonitor=false", "-C", &dir];
    let args = [&git[..], words, &["--", &name]].concat();
    CommandSpec::new(Program::Git, args).with_timeout(Duration::from_secs(5))
}

impl FileStatus {
    /// Interprets the output of [`status`]. Returns `None` if the command failed, for example
    /// because Git isn't installed or the file isn't in a repository.
    pub(crate) fn read(answer: Result<CommandOutput>) -> Option<Self> {
        Some(match answer.ok().filter(CommandOutput::success)?.stdout.trim() {
            "" => Self::Safe,
            line if line.starts_with("? ") => Self::NotIgnored,
            _ => Self::Tracked,
        })
    }

    /// What's wrong if the file has secrets, and how to fix it. The last rule for a file wins.
    pub(crate) fn problem(self, file: &Path) -> Option<(String, Text)> {
        let name = file.display();
        let ignore =
            Command::new(["echo", RULE]).unquoted(">>").path(&file.with_file_name(".gitignore"));

        match self {
            Self::Safe => None,
            Self::NotIgnored => Some((
                format!("Git doesn't ignore `{name}`, so its secrets could be committed"),
                ignore.into(),
            )),
            Self::Tracked => {
                let message = format!(
                    "`{name}` is tracked by Git, so anyone with access to the repository can read \
                     its secrets"
                );
                let untrack = Command::new(["git", "rm", "--cached"]).path(file).and(&ignore);
                let hint = text![
                    untrack.comment("then "),
                    mqctl!["credentials", "rotate"],
                    ", since the old secrets remain in the Git history",
                ];
                Some((message, hint))
            }
        }
    }
}

/// Returns the file's ancestor directories up to the root of its Git repository, or none if it
/// isn't in one. Doesn't need Git.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: looks for a repository")]
pub(crate) fn ancestor_dirs(file: &Path) -> Vec<PathBuf> {
    let file = std::path::absolute(file).unwrap_or_default();
    let dirs: Vec<PathBuf> = file.ancestors().skip(1).map(Path::to_owned).collect();
    match dirs.iter().position(|dir| dir.join(".git").exists()) {
        Some(root) => dirs[..=root].to_vec(),
        None => Vec::new(),
    }
}

/// Reads a `.gitignore`, which may not exist. It isn't decoded like other files, because Git
/// doesn't decode it either: a rule in UTF-16 has no effect.
pub(super) fn read_rules(file: &Path) -> Result<String> {
    let bytes = match input_file::read(file, input_file::Kind::Settings) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(String::new()),
        bytes => bytes.map_err(|error| input_file::named(file, &error))?,
    };
    String::from_utf8(bytes.to_vec())
        .map_err(|_| anyhow!("Git can't read `{}`; save it as UTF-8", file.display()))
}

/// Returns the contents of a `.gitignore` file with the secrets rule added, or `None` if the rule
/// is already there.
pub(crate) fn missing_gitignore_rule(file: &Path) -> Result<Option<String>> {
    let mut text = read_rules(file)?;
    if text.lines().any(|line| line.trim() == RULE) {
        return Ok(None);
    }

    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(Some(format!(
        "{text}# To commit a SOPS-encrypted secrets file, use `git add --force`.\n{RULE}\n"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::atomic_file::{Readers, write};

    #[test]
    fn adds_the_rule_once_on_its_own_line() {
        for existing in ["", "target\n", "target"] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("profiles/.gitignore");
            write(&file, existing, Readers::Umask).unwrap();
            let text = missing_gitignore_rule(&file).unwrap().unwrap();
            assert!(text.starts_with(existing) && text.ends_with("*.secrets.yaml\n"), "{text}");
            write(&file, &text, Readers::Umask).unwrap();
            assert_eq!(missing_gitignore_rule(&file).unwrap(), None);
            assert_eq!(
                file.parent().unwrap().read_dir().unwrap().count(),
                1,
                "no temporary file is left behind"
            );
        }
    }
}
