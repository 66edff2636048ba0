//! Reads and writes YAML for all of mqctl. `serde_yaml` determines the values in a file, and
//! `positions` determines where they are.
//!
//! Anchors, aliases, merge keys, tags and keys that are not text are rejected, so that a profile
//! has the same meaning for every YAML reader. No message quotes a value of the file.

use std::fmt;

use serde::Deserialize as _;
use serde_json::{Map, Value};

use crate::text::printable::replace_unprintable;
use positions::{Node, PositionedValue};

pub(crate) use write::{block, flow, scalar};

mod ambiguous;
mod positions;
#[cfg(test)]
mod tests;
mod write;

/// Line and column, in characters, both from 1.
pub type Position = (usize, usize);

/// The largest file that is read, in bytes.
pub(crate) const LARGEST: usize = 1 << 20;

/// The message for a file that contains nothing but comments.
pub(crate) const EMPTY: &str = "the file is empty";

/// A mistake in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    pub position: Option<Position>,
    /// The keys with dots, such as `storage.size`; empty if the message is about the whole file.
    pub path: String,
    pub message: String,
}

impl Diagnostic {
    pub(crate) fn at(
        position: Position,
        path: &[impl AsRef<str>],
        message: impl Into<String>,
    ) -> Self {
        Self { position: Some(position), path: dotted(path), message: message.into() }
    }

    fn without_path(position: Position, message: impl Into<String>) -> Self {
        Self { position: Some(position), path: String::new(), message: message.into() }
    }
}

/// The content of a file: a mapping, and the positions of its keys and values.
pub(crate) struct Document {
    /// Always an object.
    pub(crate) value: Value,
    outline: PositionedValue,
}

/// Prints no content, because it may be secret.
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

    /// Returns the position of the value at this path. If the value is missing, this is the
    /// position of the closest parent that exists.
    pub(crate) fn nearest_place(&self, path: &[&str]) -> Position {
        match (self.place(path), path.split_last()) {
            (Some(position), _) => position,
            (None, Some((_, parent))) => self.nearest_place(parent),
            (None, None) => self.outline.at,
        }
    }

    /// Returns the text at this path as it is written in the file, if it is a scalar without
    /// quotes.
    pub(crate) fn plain(&self, path: &[&str]) -> Option<&str> {
        self.outline.find(path)?.plain()
    }

    /// Returns all scalars and keys without quotes that other YAML readers understand differently,
    /// such as `no` or `012`. Each message says what they may be taken for.
    pub(crate) fn ambiguous(&self) -> Vec<Diagnostic> {
        let mut errors = Vec::new();
        ambiguous::collect(&self.outline, &mut Vec::new(), &mut errors);
        errors
    }
}

/// Parses a file that contains one mapping.
///
/// # Errors
/// All mistakes in the form of the file, sorted by position.
pub(crate) fn read(text: &str) -> Result<Document, Vec<Diagnostic>> {
    match parse_with_diagnostics(text) {
        (Some(document), errors) if errors.is_empty() => Ok(document),
        (_, errors) => Err(sorted(errors)),
    }
}

/// Returns what can be read of a file, so that the caller can find more mistakes in it, and the
/// mistakes found so far. If no document is returned, there is at least one mistake.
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

    // Of two equal keys, `serde_yaml` and `positions` take the last one.
    match serde_yaml::from_str::<Map<String, Value>>(text) {
        Ok(map) => (Some(Document { value: Value::Object(map), outline }), errors),
        Err(error) => {
            if errors.is_empty() {
                let position =
                    error.location().map(|location| (location.line(), location.column()));
                // The message of `serde_yaml` may quote the file.
                let message = "cannot be read as YAML".to_owned();
                errors.push(Diagnostic { position, path: String::new(), message });
            }
            (None, errors)
        }
    }
}

/// Returns the content of a file in a uniform notation: no comments, sorted keys, and one way to
/// write each value.
pub(crate) fn canonical(text: &str) -> Option<String> {
    serde_yaml::to_string(&read(text).ok()?.value).ok()
}

/// Parses a file that belongs to another program: a mapping, or nothing. It may use everything that
/// YAML allows. The error quotes nothing from the file.
pub(crate) fn parse_lenient(text: &str) -> Result<Value, String> {
    let value: serde_yaml::Value = serde_yaml::from_str(text).map_err(|_| "not YAML".to_owned())?;
    let value = serde_json::to_value(value).unwrap_or_default();
    if value.is_object() || value.is_null() { Ok(value) } else { Err("no mapping".to_owned()) }
}

/// Returns the documents of a stream, such as the rendered templates of a chart. Empty documents
/// are left out, and so is everything from the first invalid document on.
pub(crate) fn parse_documents(text: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(text).map(Value::deserialize);
    documents.map_while(Result::ok).filter(|document| !document.is_null()).collect()
}

/// Whether [`parse_documents`] finds everything in the stream that Helm finds. Helm accepts some
/// documents that mqctl doesn't, resolves merge keys, and decodes binary keys.
pub(crate) fn is_unambiguous(text: &str) -> bool {
    let mut documents = serde_yaml::Deserializer::from_str(text).map(Value::deserialize);
    // These are the ways to spell the tag `!!binary`.
    let may_be_binary = ["!!b", "!!%", "!<", "%TAG"].iter().any(|tag| text.contains(tag));
    !may_be_binary && documents.all(|document| document.is_ok_and(|it| !has_merge_key(&it)))
}

fn has_merge_key(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.contains_key("<<") || fields.values().any(has_merge_key),
        Value::Array(elements) => elements.iter().any(has_merge_key),
        _ => false,
    }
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

/// Returns all values in a mapping that contain no further keys, with their paths. Each path begins
/// with `name`.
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

/// Sorts mistakes by their positions. Those without a position come first.
pub(crate) fn sorted(mut errors: Vec<Diagnostic>) -> Vec<Diagnostic> {
    errors.sort_by_key(|error| error.position);
    errors
}

/// Prepares a text from the file for a message: short, on one line, and without control characters
/// for the terminal.
pub(crate) fn sanitize(text: &str) -> String {
    const LONGEST: usize = 40;

    let mut shown: String = text.chars().take(LONGEST).map(replace_unprintable).collect();
    if text.chars().nth(LONGEST).is_some() {
        shown.push('…');
    }
    shown
}

/// Returns a path for a message.
pub(crate) fn dotted<T: AsRef<str>>(path: &[T]) -> String {
    path.iter().map(|step| sanitize(step.as_ref())).collect::<Vec<_>>().join(".")
}

/// Rejects what needs no YAML parser to be recognized: files that are too large, and control
/// characters.
fn check_text(text: &str) -> Result<(), Diagnostic> {
    if text.len() > LARGEST {
        return Err(too_big());
    }

    match text.char_indices().find(|(_, c)| *c != '\n' && is_forbidden(*c)) {
        Some((offset, c)) => {
            Err(Diagnostic::without_path(position_after(&text[..offset]), describe_forbidden(c)))
        }
        None => Ok(()),
    }
}

/// Returns the mistake for a file that is larger than [`LARGEST`].
pub(crate) fn too_big() -> Diagnostic {
    Diagnostic { position: None, path: String::new(), message: "larger than 1 MiB".to_owned() }
}

/// Returns the mistake for a file that is not UTF-8. `valid` is the text before the first invalid
/// byte.
pub(crate) fn not_utf8(valid: &str) -> Diagnostic {
    Diagnostic::without_path(position_after(valid), "not UTF-8; save the file as UTF-8")
}

/// Returns the position of the character that follows this text.
pub(crate) fn position_after(text: &str) -> Position {
    let last_line = text.rsplit('\n').next().unwrap_or_default();
    (text.matches('\n').count() + 1, last_line.chars().count() + 1)
}

/// YAML 1.1 takes U+0085, U+2028 and U+2029 for line breaks, and YAML 1.2 does not.
fn is_forbidden(c: char) -> bool {
    matches!(c, '\u{feff}' | '\u{2028}' | '\u{2029}')
        || (c.is_control() && !matches!(c, '\t' | '\r'))
}

fn describe_forbidden(c: char) -> String {
    match c {
        '\u{feff}' => "byte order mark; save the file as UTF-8 without one".to_owned(),
        '\0' => "control character U+0000; if the file is UTF-16, save it as UTF-8".to_owned(),
        c => format!("control character U+{:04X}", u32::from(c)),
    }
}

fn require_mapping(outline: &PositionedValue) -> Result<(), Diagnostic> {
    let content = match &outline.node {
        Node::Map(_) => return Ok(()),
        Node::List(_) => "a list",
        Node::Scalar { plain: Some(plain) } if matches!(plain.as_str(), "" | "~" | "null") => {
            "nothing"
        }
        Node::Scalar { .. } | Node::Unknown => "a single value",
    };
    Err(Diagnostic::without_path(
        outline.at,
        format!("expected `key: value` lines, found {content}"),
    ))
}
