//! Collects and displays all mistakes of a profile.

use std::collections::HashSet;
use std::fmt;
use std::path::{Path, PathBuf};

use super::Warning;
use crate::system::units::{ParseError, count};
use crate::system::yaml::{self, Diagnostic, Document, dotted};
use crate::text::printable::one_line;
use crate::text::{Text, mqctl};

/// More mistakes than this are counted, not listed.
const LISTED: usize = 40;

/// The maximum width of the column of paths, in characters.
const WIDEST: usize = 28;

/// The keys below `credentials` that [`redact_path`] accepts.
const CREDENTIAL_WORDS: [&str; 9] =
    ["username", "password", "erlangCookie", "env", "file", "command", "secret", "name", "key"];

/// The error for a profile that cannot be used. It contains all mistakes of the profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidProfile {
    pub path: PathBuf,
    /// Sorted by position; never empty.
    pub mistakes: Vec<Diagnostic>,
    /// The warnings that the profile would cause without its mistakes.
    pub warnings: Vec<Warning>,
}

impl InvalidProfile {
    pub(super) fn new(path: &Path, mut mistakes: Vec<Diagnostic>) -> Self {
        for mistake in &mut mistakes {
            redact_path(&mut mistake.path);
        }
        Self { path: path.to_owned(), mistakes: yaml::sorted(mistakes), warnings: Vec::new() }
    }

    /// Returns an example of a complete profile if the file lacks a required field. Otherwise,
    /// returns the command that prints the JSON Schema, with which an editor marks mistakes.
    pub fn hint(&self) -> Text {
        let lacks_required_field = self.mistakes.iter().any(|mistake| {
            matches!(mistake.path.as_str(), "" | "format" | "namespace")
                && (mistake.message.starts_with("missing") || mistake.message == yaml::EMPTY)
        });

        if lacks_required_field {
            "a complete profile needs only two lines: `format: 1` and `namespace: rabbitmq`".into()
        } else {
            mqctl!["profile", "schema"].offline().comment("a JSON Schema, for your editor")
        }
    }
}

impl std::error::Error for InvalidProfile {}

impl fmt::Display for InvalidProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has {}", self.path.display(), count(self.mistakes.len(), "mistake"))?;

        let (listed, others) = self.mistakes.split_at(self.mistakes.len().min(LISTED));
        let width = listed
            .iter()
            .map(|mistake| mistake.path.chars().count() + "``".len())
            .filter(|width| *width <= WIDEST)
            .max()
            .unwrap_or(0);

        for Diagnostic { position, path, message } in listed {
            match position {
                Some((line, column)) => write!(f, "\n{line:>3}:{column:<3} ")?,
                None => write!(f, "\n{:8}", "")?,
            }
            if !path.is_empty() {
                write!(f, "{:width$}   ", format!("`{path}`"))?;
            }
            f.write_str(&one_line(message))?;
        }

        if !others.is_empty() {
            write!(f, "\n  and {} more", others.len())?;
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

    /// Adds a mistake at a value. For a missing value, the position is that of the section that
    /// should contain it.
    pub(super) fn at_value(&mut self, path: &[&str], text: impl Into<String>) {
        self.list.push(Diagnostic::at(self.document.nearest_place(path), path, text));
    }

    /// Adds a mistake at one line of a text with several lines.
    pub(super) fn at_line(&mut self, path: &[&str], line: &str, text: impl Into<String>) {
        let (first_line, column) = self.document.nearest_place(path);

        let mut lines_below = (1..).zip(self.text.lines()).skip(first_line.saturating_sub(1));
        let place = lines_below.find_map(|(number, candidate)| {
            let (before, _) = candidate.split_once(line.trim())?;
            Some((number, before.chars().count() + 1))
        });
        self.list.push(Diagnostic::at(place.unwrap_or((first_line, column)), path, text));
    }

    /// Adds a mistake at a key that is not allowed.
    pub(super) fn at_key(&mut self, path: &[&str], text: impl Into<String>) {
        let place = self.document.key_place(path);
        self.list.push(Diagnostic { position: place, path: dotted(path), message: text.into() });
    }

    /// Adds a mistake at a value, and removes all other mistakes at this value, which have the same
    /// cause.
    pub(super) fn replace(&mut self, path: &[&str], text: impl Into<String>) {
        let replaced = dotted(path);
        self.list.retain(|mistake| mistake.path != replaced);
        self.at_value(path, text);
    }

    /// Parses the text of a value, or adds a mistake that says what was expected.
    pub(super) fn parsed<T>(
        &mut self,
        path: &[&str],
        text: &str,
        parse: fn(&str) -> Result<T, ParseError>,
    ) -> Option<T> {
        match parse(text) {
            Ok(value) => Some(value),
            Err(error) => {
                self.at_value(path, format!("{error}, found `{}`", yaml::sanitize(text)));
                None
            }
        }
    }

    /// The number of the line with this key.
    pub(super) fn line_of(&self, path: &[&str]) -> usize {
        self.document.key_place(path).map_or(1, |(line, _)| line)
    }

    pub(super) fn has(&self, path: &[&str]) -> bool {
        let path = dotted(path);
        self.list.iter().any(|mistake| mistake.path == path)
    }

    /// Adds the words that YAML readers interpret differently. Skips a word if it or a section that
    /// contains it already has a mistake.
    pub(super) fn add_ambiguous(&mut self) {
        let reported: HashSet<String> =
            self.list.iter().map(|mistake| mistake.path.clone()).collect();

        for mistake in self.document.ambiguous() {
            let is_reported = reported.contains(&mistake.path)
                || parent_paths(&mistake.path).any(|path| reported.contains(path));
            if !is_reported {
                self.list.push(mistake);
            }
        }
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

/// Shortens a path below `credentials` or a user's password: removes the first step that does not
/// resemble a known key, and all steps after it. In `password: {hunter2}`, the password is a key,
/// and the full path would print it.
fn redact_path(path: &mut String) {
    let section = match path.split_once(".password.") {
        Some((user, _)) if user.starts_with("users.") => format!("{user}.password"),
        _ => "credentials".to_owned(),
    };
    let Some(rest) = path.strip_prefix(&format!("{section}.")) else { return };

    let mut kept = vec![section.as_str()];
    kept.extend(rest.split('.').take_while(|step| {
        let is_index = step.parse::<u8>().is_ok_and(|index| index < 10);
        is_index || nearest(step, &CREDENTIAL_WORDS).is_some()
    }));
    *path = kept.join(".");
}

/// Returns the known word that the user probably meant. At most one letter, or one letter in three,
/// may differ.
pub(crate) fn nearest<'w>(word: &str, words: &[&'w str]) -> Option<&'w str> {
    let lower = word.to_lowercase();
    let (distance, known) = words
        .iter()
        .map(|known| (strsim::osa_distance(&lower, &known.to_lowercase()), *known))
        .min_by_key(|(distance, _)| *distance)?;
    (distance <= (known.len() / 3).max(1)).then_some(known)
}
