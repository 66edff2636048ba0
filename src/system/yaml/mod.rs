//! All of mqctl's YAML reading and writing. `serde_yaml` parses the values, and `positions` locates
//! them in the file.
//!
//! Anchors, aliases, merge keys, tags and non-string keys are rejected, so a profile means the same
//! thing to every YAML parser. Error messages never quote values from the file.

use std::fmt;

use serde_json::{Map, Value};

use crate::text::printable::replace_unprintable;
use positions::{Node, PositionedValue};

pub(crate) use write::{block, flow, quoted, scalar};

mod aliases;
mod ambiguous;
mod positions;
pub(crate) mod stream;
#[cfg(test)]
mod tests;
mod write;

/// One-based line and column, counted in characters.
pub type Position = (usize, usize);

/// The file size limit.
pub(crate) const MAX_BYTES: usize = 1 << 20;

/// An error in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    pub position: Option<Position>,
    /// A dotted path such as `storage.size`, or empty if the message is about the whole file.
    pub path: String,
    pub message: String,
    /// The file is empty, or lacks a key that every file of its kind needs.
    pub is_incomplete: bool,
}

impl Diagnostic {
    pub(crate) fn at(
        position: impl Into<Option<Position>>,
        path: &[impl AsRef<str>],
        message: impl Into<String>,
    ) -> Self {
        Self { path: dotted(path), ..Self::without_path(position, message) }
    }

    pub(crate) fn without_path(
        position: impl Into<Option<Position>>,
        message: impl Into<String>,
    ) -> Self {
        let (position, message) = (position.into(), message.into());
        Self { position, path: String::new(), message, is_incomplete: false }
    }
}

/// A parsed file: a mapping, and the positions of its keys and values.
pub(crate) struct Document {
    /// Always an object.
    pub(crate) value: Value,
    outline: PositionedValue,
    /// The keys that a [`literal_mark`] names.
    pub(crate) literal_keys: Vec<String>,
}

/// Omits the contents, which may be secret.
impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Document").finish_non_exhaustive()
    }
}

impl Document {
    /// Returns the position of the value at this path. An empty value has the position of its key.
    pub(crate) fn place(&self, path: &[&str]) -> Option<Position> {
        self.outline.find(path).map(|value| value.at)
    }

    /// Returns the position of the last key in this path.
    pub(crate) fn key_place(&self, path: &[&str]) -> Option<Position> {
        let (key, parent) = path.split_last()?;
        self.outline.find(parent)?.entry(key).map(|entry| entry.at)
    }

    /// Returns the position of the value at this path, or of its closest existing ancestor.
    pub(crate) fn nearest_place(&self, path: &[&str]) -> Position {
        match (self.place(path), path.split_last()) {
            (Some(position), _) => position,
            (None, Some((_, parent))) => self.nearest_place(parent),
            (None, None) => self.outline.at,
        }
    }

    /// Returns the source text at this path, if it's an unquoted scalar.
    pub(crate) fn plain(&self, path: &[&str]) -> Option<&str> {
        self.outline.find(path)?.plain()
    }

    /// Whether YAML joins lines of the string at this path, because it spans several without `|`.
    pub(crate) fn is_folded(&self, path: &[&str]) -> bool {
        self.outline
            .find(path)
            .is_some_and(|it| matches!(it.node, Node::Scalar { is_folded: true, .. }))
    }

    /// Whether the author says that this key's value only looks like a placeholder.
    pub(crate) fn is_literal(&self, key: &str) -> bool {
        self.literal_keys.iter().any(|marked| marked == key)
    }

    /// Reports unquoted scalars and keys that other YAML parsers interpret differently, such as
    /// `no` or `012`.
    pub(crate) fn ambiguous(&self) -> Vec<Diagnostic> {
        let mut errors = Vec::new();
        ambiguous::collect(&self.outline, &mut Vec::new(), &mut errors);
        errors
    }
}

/// The comment on a value that only looks like a placeholder. It names the key, because SOPS moves
/// comments to a line of their own.
pub(crate) fn literal_mark(key: &str) -> String {
    format!("# literal {key}")
}

fn literal_keys(text: &str) -> Vec<String> {
    let mark = literal_mark("");
    let after_marks = text.split(&mark).skip(1).map(str::split_whitespace);
    after_marks.filter_map(|mut words| words.next().map(str::to_owned)).collect()
}

/// Parses a file that contains a single mapping.
///
/// # Errors
/// Returns all syntax and structure errors, sorted by position.
pub(crate) fn read(text: &str) -> Result<Document, Vec<Diagnostic>> {
    match parse_with_diagnostics(text) {
        (Some(document), errors) if errors.is_empty() => Ok(document),
        (_, errors) => Err(sorted(errors)),
    }
}

/// Returns whatever could be parsed along with the errors so far, so the caller can look for more.
/// If there is no document, there is at least one error.
pub(crate) fn parse_with_diagnostics(text: &str) -> (Option<Document>, Vec<Diagnostic>) {
    if let Err(error) = check_text(text) {
        return (None, vec![error]);
    }

    let (outline, mut errors) = positions::parse_positions(text);
    let Some(outline) = outline else {
        return (None, errors);
    };
    if let Err(error) = require_mapping(&outline) {
        errors.push(error);
        return (None, errors);
    }

    // Each alias already has its error.
    if !errors.is_empty() && aliases::expand_too_far(text) {
        return (None, errors);
    }

    // For duplicate keys, both `serde_yaml` and `positions` keep the last one.
    match serde_yaml::from_str::<Map<String, Value>>(text) {
        Ok(map) => {
            let literal_keys = literal_keys(text);
            (Some(Document { value: Value::Object(map), outline, literal_keys }), errors)
        }
        Err(error) => {
            if errors.is_empty() {
                let position =
                    error.location().map(|location| (location.line(), location.column()));
                // Don't use `serde_yaml`'s message, which may quote the file.
                errors.push(Diagnostic::without_path(position, "cannot be read as YAML"));
            }
            (None, errors)
        }
    }
}

/// Normalizes a file: no comments, sorted keys, and a single spelling for each value.
pub(crate) fn canonical(text: &str) -> Option<String> {
    let document = read(text).ok()?;
    Some(with_marks(block(document.value.as_object()?, 0), &document.literal_keys))
}

/// Appends a [`literal_mark`] for each key.
pub(crate) fn with_marks<'a>(text: String, keys: impl IntoIterator<Item = &'a String>) -> String {
    keys.into_iter().fold(text, |text, key| text + &literal_mark(key) + "\n")
}

/// Parses another program's file, which must be a mapping or empty but may use any YAML feature.
/// Errors never quote the file.
pub(crate) fn parse_lenient(text: &str) -> Result<Value, String> {
    require_bounded(text)?;
    let value: serde_yaml::Value =
        serde_yaml::from_str(text).map_err(|_| "not valid YAML".to_owned())?;
    let value = serde_json::to_value(value).unwrap_or_default();
    if value.is_object() || value.is_null() {
        Ok(value)
    } else {
        Err("not a YAML mapping".to_owned())
    }
}

/// For a file in which aliases are allowed.
pub(crate) fn require_bounded(text: &str) -> Result<(), String> {
    if aliases::expand_too_far(text) {
        return Err("its aliases (`*name`) stand for more than 16 MiB".to_owned());
    }
    Ok(())
}

/// The number that a file mode such as `0440` or `0o440` stands for, if `key` takes one.
pub(crate) fn octal_mode(key: &str, text: &str) -> Option<u32> {
    let digits = text.strip_prefix('0').filter(|_| matches!(key, "defaultMode" | "mode"))?;
    u32::from_str_radix(digits.trim_start_matches('o'), 8).ok()
}

/// Returns every value in a mapping with its path, including mappings and lists.
pub(crate) fn walk(map: &Map<String, Value>) -> Vec<(Vec<String>, &Value)> {
    let mut values = Vec::new();
    for (key, value) in map {
        visit(&[], key, value, &mut values);
    }
    values
}

fn visit<'v>(
    parent: &[String],
    key: &str,
    value: &'v Value,
    values: &mut Vec<(Vec<String>, &'v Value)>,
) {
    let path = [parent, &[key.to_owned()]].concat();
    values.push((path.clone(), value));

    match value {
        Value::Object(map) => {
            for (key, value) in map {
                visit(&path, key, value, values);
            }
        }
        Value::Array(list) => {
            for (index, item) in list.iter().enumerate() {
                visit(&path, &index.to_string(), item, values);
            }
        }
        _ => {}
    }
}

/// Returns a mapping's leaf values with their paths, each prefixed with `name`.
pub(crate) fn leaves(name: &str, map: &Map<String, Value>) -> Vec<(Vec<String>, Value)> {
    let mut all = Vec::new();
    for (key, value) in map {
        match value {
            Value::Object(inner) if !inner.is_empty() => all.extend(leaves(key, inner)),
            _ => all.push((vec![key.clone()], value.clone())),
        }
    }

    for (path, _) in &mut all {
        path.insert(0, name.to_owned());
    }
    all
}

/// Merges mappings key by key. Any other value replaces the old one.
pub(crate) fn merge(base: &mut Value, addition: Value) {
    match (base, addition) {
        (Value::Object(base), Value::Object(addition)) => {
            for (key, value) in addition {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (base, addition) => *base = addition,
    }
}

/// Sorts errors by position. Errors without one come first.
pub(crate) fn sorted(mut errors: Vec<Diagnostic>) -> Vec<Diagnostic> {
    errors.sort_by_key(|error| error.position);
    errors
}

/// Makes text from the file safe to show in a message: short, on one line, and free of control
/// characters.
pub(crate) fn sanitize(text: &str) -> String {
    const MAX_CHARS: usize = 40;

    let mut shown: String = text.chars().take(MAX_CHARS).map(replace_unprintable).collect();
    if text.chars().nth(MAX_CHARS).is_some() {
        shown.push('…');
    }
    shown
}

/// Formats a path for a message.
pub(crate) fn dotted<T: AsRef<str>>(path: &[T]) -> String {
    path.iter().map(|step| sanitize(step.as_ref())).collect::<Vec<_>>().join(".")
}

/// Rejects oversized files and control characters before parsing.
fn check_text(text: &str) -> Result<(), Diagnostic> {
    if text.len() > MAX_BYTES {
        return Err(Diagnostic::without_path(None, "larger than 1 MiB"));
    }

    match text.char_indices().find(|(_, c)| *c != '\n' && is_forbidden(*c)) {
        Some((offset, c)) => {
            Err(Diagnostic::without_path(position_after(&text[..offset]), describe_forbidden(c)))
        }
        None => Ok(()),
    }
}

/// Returns the position of the character that follows this text.
pub(crate) fn position_after(text: &str) -> Position {
    let last_line = text.rsplit('\n').next().unwrap_or_default();
    (text.matches('\n').count() + 1, last_line.chars().count() + 1)
}

/// YAML 1.1 treats U+0085, U+2028 and U+2029 as line breaks, but YAML 1.2 doesn't.
fn is_forbidden(c: char) -> bool {
    matches!(c, '\u{feff}' | '\u{2028}' | '\u{2029}')
        || (c.is_control() && !matches!(c, '\t' | '\r'))
}

fn describe_forbidden(c: char) -> String {
    match c {
        '\u{feff}' => "invisible byte order mark; delete it".to_owned(),
        '\0' => "control character U+0000; if the file is UTF-16, save it as UTF-8".to_owned(),
        c => format!("control character U+{:04X}", u32::from(c)),
    }
}

fn require_mapping(outline: &PositionedValue) -> Result<(), Diagnostic> {
    let content = match &outline.node {
        Node::Map(_) => return Ok(()),
        Node::List(_) => "a list",
        Node::Scalar { plain: Some(plain), .. } if matches!(plain.as_str(), "" | "~" | "null") => {
            "nothing"
        }
        Node::Scalar { .. } | Node::Unknown => "a single value",
    };
    Err(Diagnostic::without_path(
        outline.at,
        format!("expected `key: value` lines, found {content}"),
    ))
}
