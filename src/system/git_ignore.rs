//! Keeps backups and bundles out of the Git working tree that they're written to.
#![expect(clippy::disallowed_methods, reason = "I/O boundary: tells files from directories")]

use std::path::Path;

use anyhow::{Context as _, Result, bail};

use super::atomic_file::{self, Readers};
use super::git;
use super::pattern::pattern;
use super::process::CommandRunner;
use crate::ui::output;

/// Adds a rule for this file or directory to the `.gitignore` beside it, unless Git ignores it
/// already. The path has to exist.
///
/// # Errors
/// The rule is needed, and can't be written. A file is then deleted; a directory should be empty.
pub(crate) fn keep_out(runner: &CommandRunner, path: &Path) -> Result<()> {
    let outcome = add_rule(runner, path);
    if outcome.is_err() && path.is_file() {
        atomic_file::remove(path)?;
    }
    outcome.context("nothing was saved; use a directory outside Git, or one that Git ignores")
}

fn add_rule(runner: &CommandRunner, path: &Path) -> Result<()> {
    let path = fs_err::canonicalize(path)?;
    if git::ancestor_dirs(&path).is_empty() {
        return Ok(());
    }

    let rule = rule_for(&path.file_name().unwrap_or_default().to_string_lossy());
    let rules = path.with_file_name(".gitignore");
    let old = git::read_rules(&rules)?;
    let is_ignored = match runner.run(&git::check_ignore(&path)).map(|reply| reply.code) {
        Ok(Some(0)) => true,
        Ok(Some(1)) => false,
        // Git isn't installed, or doesn't trust the repository's owner.
        _ => old.lines().any(|line| line == rule),
    };
    if is_ignored {
        return Ok(());
    }
    if rules.is_symlink() {
        bail!("Git won't ignore `{}`, because `{}` is a symlink", path.display(), rules.display());
    }

    let separator = if old.is_empty() || old.ends_with('\n') { "" } else { "\n" };
    atomic_file::write(&rules, &format!("{old}{separator}{rule}\n"), Readers::Umask)?;
    output::print_status(format!(
        "Added `{rule}` to {} to keep secrets out of Git",
        rules.display()
    ));
    Ok(())
}

/// Matches this name in one directory. A time in it matches any time, so one rule lasts.
pub(crate) fn rule_for(name: &str) -> String {
    let literal = pattern(r"[\\*?\[ ]").replace_all(name, r"\$0").replace('\n', "?");
    let time = pattern(r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ");
    format!("/{}", time.replace(&literal, "????-??-??T??-??-??Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_covers_other_times_but_no_other_names() {
        assert_eq!(
            rule_for("q-bundle-2026-01-31T09-40-12Z.gz"),
            "/q-bundle-????-??-??T??-??-??Z.gz"
        );
        assert_eq!(rule_for("my [1]*.gz"), r"/my\ \[1]\*.gz");
    }
}
