//! Finds the position of every key and value in a file, and the YAML features that mqctl rejects.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, StrInput, Tag};
use serde_json::Value;

use super::{Diagnostic, Position, sanitize};

/// The nesting limit, which also bounds all recursion over a file.
const MAX_DEPTH: usize = 64;

/// The message for an unquoted `{{ NAME }}`, which YAML parses as a mapping whose key is a mapping.
const TEMPLATE: &str =
    "mqctl does not expand `{{ … }}`; use a literal value, or `{env: NAME}` for a secret";

/// A value and where it starts.
pub(super) struct PositionedValue {
    pub(super) at: Position,
    pub(super) node: Node,
}

pub(super) enum Node {
    /// A scalar, with its text if it's unquoted.
    Scalar {
        plain: Option<String>,
        /// It spans several lines, and isn't a `|` block.
        is_folded: bool,
    },
    List(Vec<PositionedValue>),
    Map(Entries),
    /// An alias, which is rejected.
    Unknown,
}

/// A mapping's entries in file order, and the index of each key's last entry.
#[derive(Default)]
pub(super) struct Entries {
    pub(super) list: Vec<Entry>,
    last: HashMap<String, usize>,
}

pub(super) struct Entry {
    pub(super) key: String,
    pub(super) key_is_plain: bool,
    pub(super) at: Position,
    pub(super) value: PositionedValue,
}

impl PositionedValue {
    pub(super) fn find(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |value, step| match &value.node {
            Node::List(list) => list.get(step.parse::<usize>().ok()?),
            _ => value.entry(step).map(|entry| &entry.value),
        })
    }

    /// Looks up a key. If it's duplicated, the last entry wins, as in serde.
    pub(super) fn entry(&self, key: &str) -> Option<&Entry> {
        let Node::Map(entries) = &self.node else {
            return None;
        };
        entries.list.get(*entries.last.get(key)?)
    }

    pub(super) fn plain(&self) -> Option<&str> {
        let Node::Scalar { plain, .. } = &self.node else {
            return None;
        };
        plain.as_deref()
    }
}

/// Returns the positions in a single-document file, and any errors. If parsing stops early, there
/// is no document but at least one error.
pub(super) fn parse_positions(text: &str) -> (Option<PositionedValue>, Vec<Diagnostic>) {
    let mut parser = PositionParser {
        events: Parser::new_from_str(text),
        last_line: 0,
        path: Vec::new(),
        errors: Vec::new(),
    };
    let outline = parser.document().ok();
    (outline, parser.errors)
}

/// Parsing can't continue. The error has already been recorded.
struct Stop;

struct PositionParser<'a> {
    events: Parser<'a, StrInput<'a>>,
    /// Where the latest event ends.
    last_line: usize,
    path: Vec<String>,
    errors: Vec<Diagnostic>,
}

impl<'a> PositionParser<'a> {
    fn document(&mut self) -> Result<PositionedValue, Stop> {
        let mut root = None;
        loop {
            match self.next()? {
                (Event::DocumentStart(_), at) if root.is_some() => {
                    return Err(
                        self.stop(at, "the file contains a second document; only one is allowed")
                    );
                }
                (Event::DocumentStart(_), _) => root = Some(self.next_value()?),
                (Event::StreamEnd, _) => break,
                _ => {}
            }
        }
        root.ok_or_else(|| {
            let diagnostic = Diagnostic::without_path((1, 1), "the file is empty");
            self.errors.push(Diagnostic { is_incomplete: true, ..diagnostic });
            Stop
        })
    }

    fn next(&mut self) -> Result<(Event<'a>, Position), Stop> {
        match self.events.next() {
            Some(Ok((event, span))) => {
                self.last_line = span.end.line();
                Ok((event, (span.start.line(), span.start.col() + 1)))
            }
            Some(Err(error)) => {
                let place = (error.marker().line(), error.marker().col() + 1);
                Err(self.stop(place, safe_message(&error)))
            }
            None => Err(self.stop((1, 1), "unexpected end of file")),
        }
    }

    fn next_value(&mut self) -> Result<PositionedValue, Stop> {
        let (event, at) = self.next()?;
        self.value(event, at)
    }

    fn value(&mut self, event: Event<'a>, at: Position) -> Result<PositionedValue, Stop> {
        if self.path.len() > MAX_DEPTH {
            return Err(self.stop(at, "nested too deeply"));
        }

        let node = match event {
            Event::Scalar(text, style, anchor, tag) => {
                self.reject_anchor_and_tag(anchor, tag.as_deref(), at);
                let plain = (style == ScalarStyle::Plain).then(|| text.into_owned());
                self.reject_unsupported_number(plain.as_deref().unwrap_or_default(), at);
                let is_folded = style != ScalarStyle::Literal && self.last_line > at.0;
                Node::Scalar { plain, is_folded }
            }
            Event::SequenceStart(anchor, tag) => {
                self.reject_anchor_and_tag(anchor, tag.as_deref(), at);
                self.list()?
            }
            Event::MappingStart(anchor, tag) => {
                self.reject_anchor_and_tag(anchor, tag.as_deref(), at);
                self.map()?
            }
            _ => {
                self.report(at, "aliases (`*name`) are not supported; write the value out");
                Node::Unknown
            }
        };
        Ok(PositionedValue { at, node })
    }

    fn list(&mut self) -> Result<Node, Stop> {
        let mut items = Vec::new();
        loop {
            let (event, at) = self.next()?;
            if event == Event::SequenceEnd {
                return Ok(Node::List(items));
            }
            self.path.push(items.len().to_string());
            items.push(self.value(event, at)?);
            self.path.pop();
        }
    }

    fn map(&mut self) -> Result<Node, Stop> {
        let mut entries = Entries::default();
        loop {
            match self.next()? {
                (Event::MappingEnd, _) => return Ok(Node::Map(entries)),
                (Event::Scalar(key, style, anchor, tag), at) => {
                    self.path.push(key.into_owned());
                    self.reject_anchor_and_tag(anchor, tag.as_deref(), at);
                    self.add_key(style, at, &mut entries);
                    entries.list.push(self.entry(style, at)?);
                    self.path.pop();
                }
                (event, at) => {
                    let is_template = matches!(event, Event::MappingStart(..));
                    self.report(at, if is_template { TEMPLATE } else { "keys must be strings" });

                    // Skip the key and its value.
                    self.value(event, at)?;
                    self.next_value()?;
                }
            }
        }
    }

    /// Adds the path's last key to `entries`, and reports any problems with it.
    fn add_key(&mut self, style: ScalarStyle, at: Position, entries: &mut Entries) {
        let key = self.path.last().cloned().unwrap_or_default();
        if style == ScalarStyle::Plain && !is_string(&key) {
            self.report(at, "a key must be a string; quote it");
        }
        if key == "<<" {
            self.report(at, "merge keys are not supported; write the keys out");
            return;
        }

        if let Some(earlier) = entries.last.get(&key).and_then(|index| entries.list.get(*index)) {
            let (first_line, _) = earlier.at;
            let (line, _) = at;
            let lines = if first_line == line {
                format!("line {line}")
            } else {
                format!("lines {first_line} and {line}")
            };
            let advice = match earlier.value.node {
                Node::Map(_) => format!("merge both under one `{}:`", sanitize(&key)),
                _ => "keep one".to_owned(),
            };
            self.report(at, &format!("duplicate key on {lines}; {advice}"));
        }
        entries.last.insert(key, entries.list.len());
    }

    /// Reads the value of the last key in the path.
    fn entry(&mut self, style: ScalarStyle, at: Position) -> Result<Entry, Stop> {
        let mut value = self.next_value()?;
        if value.plain() == Some("") {
            value.at = at;
        }
        let key = self.path.last().cloned().unwrap_or_default();
        Ok(Entry { key, key_is_plain: style == ScalarStyle::Plain, at, value })
    }

    fn reject_anchor_and_tag(&mut self, anchor: usize, tag: Option<&Tag>, at: Position) {
        if anchor != 0 {
            self.report(at, "anchors (`&name`) are not supported");
        }
        if tag.is_some() {
            self.report(at, "tags (`!name`) are not supported");
        }
    }

    /// Rejects numbers that JSON doesn't support, and integers wider than 64 bits. Some YAML
    /// parsers round these and others reject them.
    fn reject_unsupported_number(&mut self, plain: &str, at: Position) {
        let digits = plain.trim_start_matches(['-', '+']);
        let is_integer = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        if is_integer && !digits.starts_with('0') && digits.parse::<i64>().is_err() {
            self.report(at, "this number is too large; quote it if you meant a string");
        } else if [".inf", ".nan"].iter().any(|word| digits.eq_ignore_ascii_case(word)) {
            self.report(at, "infinity and NaN are not supported");
        }
    }

    fn report(&mut self, at: Position, message: &str) {
        self.errors.push(Diagnostic::at(at, &self.path, message));
    }

    fn stop(&mut self, at: Position, message: &str) -> Stop {
        self.errors.push(Diagnostic::without_path(at, message));
        Stop
    }
}

/// Whether an unquoted scalar parses as a string rather than a number, boolean or null.
fn is_string(plain: &str) -> bool {
    !matches!(serde_yaml::from_str(plain), Ok(Value::Null | Value::Bool(_) | Value::Number(_)))
}

/// Returns the parser's message, unless it's the one that quotes the file.
fn safe_message(error: &ScanError) -> &str {
    if error.info().contains('`') {
        "a value cannot begin with this character; quote it"
    } else if error.info().starts_with("comment intercepting") {
        "this text goes on after a comment; write `|` after its key to keep the lines apart"
    } else {
        error.info()
    }
}
