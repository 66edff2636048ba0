//! Collects and displays all mistakes of a profile.

use std::collections::HashSet;
use std::fmt;
use std::path::{Path, PathBuf};

use super::Warning;
use crate::terminal::printable::one_line;
use crate::tools::yaml::{self, Diagnostic, Document, dotted};

/// The error for a profile that cannot be used. It contains all mistakes of the profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidProfile {
    pub path: PathBuf,
    /// Sorted by position; never empty.
    pub mistakes: Vec<Diagnostic>,
    /// The warnings that the profile would cause without its mistakes.
    pub warnings: Vec<Warning>,
}

/// More mistakes than this are counted, not listed.
const LISTED: usize = 40;

/// The maximum width of the column of paths, in characters.
const WIDEST: usize = 28;

impl InvalidProfile {
    pub(super) fn new(path: &Path, mut mistakes: Vec<Diagnostic>) -> Self {
        for mistake in &mut mistakes {
            redact_path(&mut mistake.path);
        }
        Self { path: path.to_owned(), mistakes: yaml::sorted(mistakes), warnings: Vec::new() }
    }

    /// Returns an example of a complete profile if the file lacks a required field. Otherwise, returns the command that
    /// prints the JSON Schema, with which an editor marks mistakes.
    pub fn hint(&self) -> String {
        let required = |mistake: &Diagnostic| matches!(mistake.path.as_str(), "" | "format" | "namespace");
        let absent = |mistake: &Diagnostic| mistake.message.starts_with("missing") || mistake.message == yaml::EMPTY;
        let lacks = self.mistakes.iter().any(|mistake| required(mistake) && absent(mistake));
        if lacks {
            "a complete profile needs only two lines: `format: 1` and `namespace: rabbitmq`".to_owned()
        } else {
            "mqctl profile schema   # a JSON Schema, for your editor".to_owned()
        }
    }
}

impl std::error::Error for InvalidProfile {}

impl fmt::Display for InvalidProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.mistakes.len();
        let noun = if count == 1 { "mistake" } else { "mistakes" };
        write!(f, "{} has {count} {noun}", self.path.display())?;
        let widths = self.mistakes.iter().take(LISTED).map(|mistake| mistake.path.chars().count() + 2);
        let width = widths.filter(|width| *width <= WIDEST).max().unwrap_or(0);
        for Diagnostic { position, path, message } in self.mistakes.iter().take(LISTED) {
            let (line, column) = position.map_or_else(Default::default, |(l, c)| (l.to_string(), format!(":{c}")));
            write!(f, "\n{line:>3}{column:<4} ")?;
            if !path.is_empty() {
                write!(f, "{:width$}   ", format!("`{path}`"))?;
            }
            f.write_str(&one_line(message))?;
        }
        if count > LISTED {
            write!(f, "\n  and {} more", count - LISTED)?;
        }
        Ok(())
    }
}

/// The mistakes of one document, collected while mqctl reads it.
pub(super) struct Diagnostics<'a> {
    document: &'a Document,
    text: &'a str,
    list: Vec<Diagnostic>,
    /// The error of the chart lookup, if it failed.
    pub(super) chart_error: Option<anyhow::Error>,
}

impl<'a> Diagnostics<'a> {
    pub(super) fn new(document: &'a Document, text: &'a str, list: Vec<Diagnostic>) -> Self {
        Self { document, text, list, chart_error: None }
    }

    /// Adds a mistake at a value. For a missing value, the position is that of the section that should contain it.
    pub(super) fn at_value(&mut self, path: &[&str], text: impl Into<String>) {
        self.list.push(Diagnostic::at(self.document.nearest_place(path), path, text));
    }

    /// Adds a mistake at one line of a text with several lines.
    pub(super) fn at_line(&mut self, path: &[&str], line: &str, text: impl Into<String>) {
        let (first, column) = self.document.nearest_place(path);
        let line = line.trim();
        let mut lines = (1..).zip(self.text.lines()).skip(first.saturating_sub(1));
        let place = lines.find_map(|(number, text)| Some((number, text[..text.find(line)?].chars().count() + 1)));
        self.list.push(Diagnostic::at(place.unwrap_or((first, column)), path, text));
    }

    /// Adds a mistake at a key that is not allowed.
    pub(super) fn at_key(&mut self, path: &[&str], text: impl Into<String>) {
        let place = self.document.key_place(path);
        self.list.push(Diagnostic { position: place, path: dotted(path), message: text.into() });
    }

    /// Adds a mistake at a value, and removes all other mistakes at this value, which have the same cause.
    pub(super) fn replace(&mut self, path: &[&str], text: impl Into<String>) {
        let replaced = dotted(path);
        self.list.retain(|mistake| mistake.path != replaced);
        self.at_value(path, text);
    }

    /// Returns the number of the line with this key.
    pub(super) fn line_of(&self, path: &[&str]) -> usize {
        self.document.key_place(path).map_or(1, |(line, _)| line)
    }

    pub(super) fn has(&self, path: &[&str]) -> bool {
        let path = dotted(path);
        self.list.iter().any(|mistake| mistake.path == path)
    }

    /// Adds the words that YAML readers interpret differently. Skips a word if it or a section that contains it already
    /// has a mistake.
    pub(super) fn add_ambiguous(&mut self) {
        let known: HashSet<String> = self.list.iter().map(|mistake| mistake.path.clone()).collect();
        let new = |mistake: &Diagnostic| {
            !known.contains(&mistake.path) && !parent_paths(&mistake.path).any(|path| known.contains(path))
        };
        self.list.extend(self.document.ambiguous().into_iter().filter(new));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(super) fn into_list(self) -> Vec<Diagnostic> {
        self.list
    }
}

/// Returns the paths of all sections that contain a value: `a` and `a.b` for `a.b.c`.
fn parent_paths(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('.').map(|(end, _)| &path[..end])
}

/// The keys below `credentials` that [`redact_path`] accepts.
const CREDENTIAL_WORDS: [&str; 9] =
    ["username", "password", "erlangCookie", "env", "file", "command", "secret", "name", "key"];

/// Shortens a path below `credentials` or a user's password: removes the first step that does not resemble a known
/// key, and all steps after it. In `password: {hunter2}`, the password is a key, and the full path would print it.
fn redact_path(path: &mut String) {
    let section = match path.split_once(".password.") {
        Some((user, _)) if user.starts_with("users.") => format!("{user}.password"),
        _ => "credentials".to_owned(),
    };
    let Some(rest) = path.strip_prefix(&format!("{section}.")) else { return };
    let is_known = |step: &&str| step.parse::<u8>().is_ok_and(|n| n < 10) || nearest(step, &CREDENTIAL_WORDS).is_some();
    let kept: Vec<&str> = rest.split('.').take_while(is_known).collect();
    *path = [&[section.as_str()], &kept[..]].concat().join(".");
}

/// Returns the known word that the user probably meant. At most one letter, or one letter in three, may differ.
pub(super) fn nearest<'w>(word: &str, words: &[&'w str]) -> Option<&'w str> {
    let lower = word.to_lowercase();
    let near = words.iter().map(|known| (strsim::osa_distance(&lower, &known.to_lowercase()), *known));
    let (distance, known) = near.min_by_key(|(distance, _)| *distance)?;
    (distance <= (known.len() / 3).max(1)).then_some(known)
}
