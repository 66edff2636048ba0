//! Builds the Git commands that mqctl needs and reads their output. Also finds missing `.gitignore`
//! rules. This module starts no process.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;

use super::input_file;
use super::process::{CommandOutput, CommandSpec, Program};
use crate::text::{Command, Text, mqctl, text};

/// The `.gitignore` rule that excludes all secrets files.
const RULE: &str = "*.secrets.yaml";

/// Returns the command that lists the file if Git tracks it. It disables `core.fsmonitor`: the
/// configuration of a repository that came in an archive can name a program there, and Git would
/// run it.
pub(crate) fn tracked(file: &Path) -> CommandSpec {
    let folder =
        file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let folder = folder.to_string_lossy();
    let name = file.file_name().unwrap_or_default().to_string_lossy();

    let args = ["-c", "core.fsmonitor=false", "-C", &folder, "ls-files", "--", &name];
    CommandSpec::new(Program::Git, args).with_timeout(Duration::from_secs(5))
}

/// Returns whether Git tracks the file, from the output of the command in [`tracked`]. Returns
/// `None` if the command failed, for example because Git is not installed or the file is in no
/// repository.
pub(crate) fn is_tracked(answer: Result<CommandOutput>) -> Option<bool> {
    let reply = answer.ok().filter(CommandOutput::success)?;
    Some(!reply.stdout.trim().is_empty())
}

/// Returns all folders from the folder of the file up to the root of its Git repository. Returns no
/// folder if the file is in no repository. Works without Git.
#[expect(clippy::disallowed_methods, reason = "door: looks for a repository")]
pub(crate) fn folders_above(file: &Path) -> Vec<PathBuf> {
    let file = std::path::absolute(file).unwrap_or_default();
    let folders: Vec<PathBuf> = file.ancestors().skip(1).map(Path::to_owned).collect();
    match folders.iter().position(|folder| folder.join(".git").exists()) {
        Some(root) => folders[..=root].to_vec(),
        None => Vec::new(),
    }
}

/// Returns the warning for a secrets file that Git tracks.
pub(crate) fn tracked_warning(file: &Path) -> String {
    format!(
        "`{}` is tracked by Git: everyone with access to the repository can read its secrets",
        file.display()
    )
}

/// Returns the commands that make Git ignore the file. The secrets stay in the Git history, so they
/// must be rotated, too.
pub(crate) fn untrack(file: &Path) -> Text {
    let untrack = Command::new(["git", "rm", "--cached"])
        .path(file)
        .unquoted(format!("&& echo '{RULE}' >> .gitignore"));
    text![
        untrack.comment("then "),
        mqctl!["credentials", "rotate"],
        ": the Git history keeps the old secrets",
    ]
}

/// Returns the new content of a `.gitignore` file if it lacks the rule for secrets files, or `None`
/// if it has the rule.
pub(crate) fn missing_gitignore_rule(file: &Path) -> Result<Option<String>> {
    let mut text = input_file::read_if_present(file)?.unwrap_or_default().to_string();
    if text.lines().any(|line| line.trim() == RULE) {
        return Ok(None);
    }

    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(Some(format!(
        "{text}# After SOPS has encrypted such a file, use `git add --force`.\n{RULE}\n"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::atomic_file::{Readers, write};

    #[test]
    fn adds_the_rule_once_on_its_own_line() {
        for existing in ["", "target\n", "target"] {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("profiles/.gitignore");
            write(&file, existing, Readers::Umask).unwrap();
            let text = missing_gitignore_rule(&file).unwrap().unwrap();
            assert!(text.starts_with(existing) && text.ends_with("*.secrets.yaml\n"), "{text}");
            write(&file, &text, Readers::Umask).unwrap();
            assert_eq!(missing_gitignore_rule(&file).unwrap(), None);
            assert_eq!(
                file.parent().unwrap().read_dir().unwrap().count(),
                1,
                "nothing half done beside it"
            );
        }
    }
}
