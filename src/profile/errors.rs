//! Collects and displays all the errors in a profile.

use std::collections::HashSet;
use std::fmt;
use std::path::{Path, PathBuf};

use super::Warning;
use crate::system::parse_error::ParseError;
use crate::system::yaml::{self, Diagnostic, Document, dotted};
use crate::text::plurals::count;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl};

/// Errors beyond this limit are counted but not listed.
const MAX_LISTED: usize = 40;

/// The maximum width of the path column, in characters.
const MAX_PATH_WIDTH: usize = 28;

/// The keys under `credentials` that [`redact_path`] keeps.
const CREDENTIAL_KEYS: [&str; 9] =
    ["username", "password", "erlangCookie", "env", "file", "command", "secret", "name", "key"];

/// An unusable profile, with every error found in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidProfile {
    pub path: PathBuf,
    /// Sorted by position; never empty.
    pub errors: Vec<Diagnostic>,
    /// The warnings that would remain once the errors are fixed.
    pub warnings: Vec<Warning>,
}

impl InvalidProfile {
    pub(super) fn new(path: &Path, mut errors: Vec<Diagnostic>) -> Self {
        for diagnostic in &mut errors {
            redact_path(&mut diagnostic.path);
        }
        Self { path: path.to_owned(), errors: yaml::sorted(errors), warnings: Vec::new() }
    }

    /// Suggests a minimal profile if a required field is missing. Otherwise points to the JSON
    /// Schema, which lets an editor highlight errors.
    pub fn hint(&self) -> Text {
        let is_incomplete = self.errors.iter().any(|diagnostic| diagnostic.is_incomplete);

        // Helm users pass their values with `-f`, which expects a profile.
        let is_values_file =
            self.path.file_stem().is_some_and(|stem| stem.to_string_lossy().contains("values"));
        if is_incomplete && is_values_file {
            "this must be a profile; chart values go under `values:` in profiles/NAME.yaml".into()
        } else if is_incomplete {
            "a complete profile needs only two lines: `format: 1` and `namespace: rabbitmq`".into()
        } else {
            mqctl!["export", "schema"].offline().comment("a JSON Schema for your editor")
        }
    }
}

impl std::error::Error for InvalidProfile {}

impl fmt::Display for InvalidProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has {}", self.path.display(), count(self.errors.len(), "error"))?;

        let (listed, others) = self.errors.split_at(self.errors.len().min(MAX_LISTED));
        let width = listed
            .iter()
            .map(|diagnostic| diagnostic.path.chars().count() + "``".len())
            .filter(|width| *width <= MAX_PATH_WIDTH)
            .max()
            .unwrap_or(0);

        for Diagnostic { position, path, message, .. } in listed {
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

/// The errors collected while reading a document.
pub(super) struct Diagnostics<'a> {
    document: &'a Document,
    text: &'a str,
    list: Vec<Diagnostic>,
    /// Set if the chart lookup failed.
    pub(super) chart_error: Option<anyhow::Error>,
}

impl<'a> Diagnostics<'a> {
    pub(super) fn new(document: &'a Document, text: &'a str, list: Vec<Diagnostic>) -> Self {
        Self { document, text, list, chart_error: None }
    }

    /// Reports an error at a value or, if the value is missing, at the section it belongs in.
    pub(super) fn at_value(&mut self, path: &[&str], text: impl Into<String>) {
        self.list.push(Diagnostic::at(self.document.nearest_place(path), path, text));
    }

    /// Reports the absence of a top-level key that every profile needs.
    pub(super) fn missing_key(&mut self, key: &str, example: &str) {
        let message = format!("missing; for example `{key}: {example}`");
        let diagnostic = Diagnostic::at(self.document.nearest_place(&[key]), &[key], message);
        self.list.push(Diagnostic { is_incomplete: true, ..diagnostic });
    }

    /// Reports an error at one line of a multiline string.
    pub(super) fn at_line(&mut self, path: &[&str], line: &str, text: impl Into<String>) {
        let (first_line, column) = self.document.nearest_place(path);

        let mut lines_below = (1..).zip(self.text.lines()).skip(first_line.saturating_sub(1));
        let place = lines_below.find_map(|(number, candidate)| {
            let (before, _) = candidate.split_once(line.trim())?;
            Some((number, before.chars().count() + 1))
        });
        self.list.push(Diagnostic::at(place.unwrap_or((first_line, column)), path, text));
    }

    /// Reports an error at a key that isn't allowed.
    pub(super) fn at_key(&mut self, path: &[&str], text: impl Into<String>) {
        self.list.push(Diagnostic::at(self.document.key_place(path), path, text));
    }

    /// Reports an error at a value, replacing earlier errors there, which have the same cause.
    pub(super) fn replace(&mut self, path: &[&str], text: impl Into<String>) {
        let replaced = dotted(path);
        self.list.retain(|diagnostic| diagnostic.path != replaced);
        self.at_value(path, text);
    }

    /// Parses a string value, or reports what was expected instead.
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

    pub(super) fn line_of(&self, path: &[&str]) -> usize {
        self.document.key_place(path).map_or(1, |(line, _)| line)
    }

    pub(super) fn has(&self, path: &[&str]) -> bool {
        let path = dotted(path);
        self.list.iter().any(|diagnostic| diagnostic.path == path)
    }

    /// Reports scalars that YAML parsers disagree on, unless the scalar or an enclosing section
    /// already has an error.
    pub(super) fn add_ambiguous(&mut self) {
        let reported: HashSet<String> =
            self.list.iter().map(|diagnostic| diagnostic.path.clone()).collect();

        for diagnostic in self.document.ambiguous() {
            let is_reported = reported.contains(&diagnostic.path)
                || parent_paths(&diagnostic.path).any(|path| reported.contains(path));
            if !is_reported {
                self.list.push(diagnostic);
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

/// Truncates a path under `credentials` or a user's password at the first segment that doesn't
/// resemble a known key. In `password: {hunter2}` the password is a key, so the full path would
/// leak it.
fn redact_path(path: &mut String) {
    let section = match path.split_once(".password.") {
        Some((user, _)) if user.starts_with("users.") => format!("{user}.password"),
        _ => "credentials".to_owned(),
    };
    let Some(rest) = path.strip_prefix(&format!("{section}.")) else { return };

    let mut kept = vec![section.as_str()];
    kept.extend(rest.split('.').take_while(|step| {
        let is_index = step.parse::<u8>().is_ok_and(|index| index < 10);
        is_index || nearest(step, &CREDENTIAL_KEYS).is_some()
    }));
    *path = kept.join(".");
}

/// Returns the known word the user probably meant. Allows one edit per three letters, and always at
/// least one.
pub(crate) fn nearest<'w>(word: &str, words: &[&'w str]) -> Option<&'w str> {
    let lower = word.to_lowercase();
    let (distance, known) = words
        .iter()
        .map(|known| (strsim::osa_distance(&lower, &known.to_lowercase()), *known))
        .min_by_key(|(distance, _)| *distance)?;
    (distance <= (known.len() / 3).max(1)).then_some(known)
}
