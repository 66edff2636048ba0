//! A definitions file or export, kept as raw JSON and parsed one entry at a time. A parsed queue
//! takes ten times as much memory as its JSON, and a cluster can have tens of thousands of queues.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;

use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::pairs::Pairs;
use super::{KINDS, Kind};

/// Definitions in RabbitMQ's JSON format. It does not implement `Debug`, because it contains
/// password hashes.
#[derive(Default)]
pub struct DefinitionsDocument {
    text: Zeroizing<String>,
    /// The entries, keyed by kind.
    lists: BTreeMap<String, Vec<Entry>>,
    /// All other fields, such as the broker version.
    pub(super) fields: Map<String, Value>,
    /// Where the value of each top-level key starts in `text`.
    offsets: BTreeMap<String, usize>,
    /// The top-level keys that occur more than once. The last value counts.
    pub(super) repeated_keys: Vec<String>,
}

enum Entry {
    /// The entry's byte range in `text`.
    Unchanged(Range<usize>),
    Changed(Box<Value>),
}

impl Entry {
    fn parse(&self, text: &str) -> Value {
        match self {
            Self::Unchanged(range) => {
                serde_json::from_str(&text[range.clone()]).unwrap_or_default()
            }
            Self::Changed(value) => (**value).clone(),
        }
    }
}

impl DefinitionsDocument {
    /// # Errors
    /// The input is not a JSON object. The error gives the position, but never quotes the input.
    pub(crate) fn parse(text: Zeroizing<String>) -> Result<Self, String> {
        if let Ok(document) = Self::split(&text) {
            return Ok(Self { text, ..document });
        }

        match serde_json::from_str::<Value>(&text) {
            Ok(_) => Err("expected a JSON object".to_owned()),
            Err(error) => {
                let (line, column) = (error.line(), error.column());
                Err(format!("invalid JSON at line {line}, column {column}{}", cause(&text, &error)))
            }
        }
    }

    /// Locates the entries and checks that each one parses.
    fn split(text: &str) -> serde_json::Result<Self> {
        let mut document = Self::default();
        // A `RawValue` borrows from the text, so the pointers give its offset.
        let offset = |value: &RawValue| value.get().as_ptr().addr() - text.as_ptr().addr();

        for (key, value) in serde_json::from_str::<Pairs<'_>>(text)?.0 {
            if document.offsets.insert(key.clone(), offset(value)).is_some() {
                document.repeated_keys.push(key.clone());
            }
            if !value.get().starts_with('[') || KINDS.iter().all(|kind| kind.key != key) {
                document.fields.insert(key, serde_json::from_str(value.get())?);
                continue;
            }

            let mut list = Vec::new();
            for entry in serde_json::from_str::<Vec<&RawValue>>(value.get())? {
                serde_json::from_str::<Value>(entry.get())?;
                let start = offset(entry);
                list.push(Entry::Unchanged(start..start + entry.get().len()));
            }
            document.lists.insert(key, list);
        }
        Ok(document)
    }

    /// Returns the original JSON.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// An entry as it's written in the file.
    pub(super) fn entry_text(&self, kind: &str, index: usize) -> Option<&str> {
        match self.list(kind).get(index)? {
            Entry::Unchanged(range) => Some(&self.text[range.clone()]),
            Entry::Changed(_) => None,
        }
    }

    /// Where a top-level key's value starts, or 0 if there's no such key.
    pub(super) fn offset_of(&self, key: &str) -> usize {
        self.offsets.get(key).copied().unwrap_or_default()
    }

    /// Returns the version of the broker that exported the definitions.
    pub(crate) fn version(&self) -> Option<&str> {
        ["rabbitmq_version", "rabbit_version"]
            .iter()
            .find_map(|key| self.fields.get(*key)?.as_str())
    }

    /// Returns whether the document has a list for this kind, even an empty one.
    pub(super) fn has_list(&self, kind: &str) -> bool {
        self.lists.contains_key(kind)
    }

    fn list(&self, kind: &str) -> &[Entry] {
        self.lists.get(kind).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn count(&self, kind: &str) -> usize {
        self.list(kind).len()
    }

    pub(crate) fn entries<'a>(&'a self, kind: &str) -> impl Iterator<Item = Value> + use<'a> {
        self.list(kind).iter().map(|entry| entry.parse(&self.text))
    }

    pub(super) fn retain(&mut self, kind: &str, keeps: &mut dyn FnMut(&Value) -> bool) {
        if let Some(list) = self.lists.get_mut(kind) {
            list.retain(|entry| keeps(&entry.parse(&self.text)));
        }
    }

    pub(super) fn update(&mut self, kind: &str, change: &dyn Fn(&mut Value)) {
        for entry in self.lists.get_mut(kind).into_iter().flatten() {
            let mut value = entry.parse(&self.text);
            change(&mut value);
            if value != entry.parse(&self.text) {
                *entry = Entry::Changed(Box::new(value));
            }
        }
    }

    /// Sorts the entries by name, then by arguments, since bindings can share a name.
    pub(super) fn sort(&mut self, kind: &Kind) {
        if let Some(list) = self.lists.get_mut(kind.key) {
            list.sort_by_cached_key(|entry| {
                let entry = entry.parse(&self.text);
                format!("{}\0{}", kind.describe(&entry), entry["arguments"])
            });
        }
    }

    pub(super) fn index<'a>(&'a self, kind: &'a Kind) -> Index<'a> {
        let hasher = RandomState::new();
        let keys = self.entries(kind.key).map(|entry| hasher.hash_one(kind.describe(&entry)));
        let mut positions: Vec<(u64, usize)> = keys.zip(0..).collect();
        positions.sort_unstable();
        Index { document: self, kind, hasher, positions }
    }

    /// Parses the whole document into memory.
    pub(crate) fn to_map(&self) -> Map<String, Value> {
        let lists = self.lists.keys().map(|kind| (kind.clone(), self.entries(kind).collect()));
        self.fields.clone().into_iter().chain(lists).collect()
    }
}

/// Names the mistakes that an editor doesn't make obvious.
fn cause(text: &str, error: &serde_json::Error) -> &'static str {
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    match line.as_bytes().get(error.column().saturating_sub(1)) {
        _ if error.is_eof() => ": the file ends too early",
        _ if text.contains('\0') => ": if the file is UTF-16, save it as UTF-8",
        _ if error.to_string().starts_with("trailing comma") => ": remove the comma before it",
        Some(b'/' | b'#') => ": JSON has no comments",
        Some(byte) if !byte.is_ascii() => {
            ": it has a typographic quote or an invisible character there"
        }
        _ => "",
    }
}

/// Returns a field, or an empty string if it's missing or not a string.
pub(super) fn text_field<'a>(entry: &'a Value, field: &str) -> &'a str {
    entry[field].as_str().unwrap_or_default()
}

pub(crate) fn vhost_and_name(entry: &Value) -> String {
    format!("{} {}", text_field(entry, "vhost"), text_field(entry, "name"))
}

pub(crate) fn entries<'a>(definitions: &'a Map<String, Value>, kind: &str) -> &'a [Value] {
    definitions.get(kind).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

impl From<Map<String, Value>> for DefinitionsDocument {
    fn from(map: Map<String, Value>) -> Self {
        Self::from(&Value::Object(map))
    }
}

/// A value that is not an object contains no definitions.
impl From<&Value> for DefinitionsDocument {
    fn from(value: &Value) -> Self {
        Self::parse(Zeroizing::new(value.to_string())).unwrap_or_default()
    }
}

/// Serializes with sorted keys.
impl Serialize for DefinitionsDocument {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let keys: BTreeMap<&str, Field<'_>> = self
            .fields
            .keys()
            .chain(self.lists.keys())
            .map(|key| (key.as_str(), Field(self, key)))
            .collect();
        keys.serialize(serializer)
    }
}

/// The value of one top-level key.
struct Field<'a>(&'a DefinitionsDocument, &'a str);

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(document, key) = *self;
        match document.fields.get(key) {
            Some(value) => value.serialize(serializer),
            None => serializer.collect_seq(document.entries(key)),
        }
    }
}

/// Looks up entries of one kind by name. It stores hashes, because the names would take as much
/// memory as the JSON itself.
pub(super) struct Index<'a> {
    document: &'a DefinitionsDocument,
    kind: &'a Kind,
    hasher: RandomState,
    /// Sorted pairs of name hash and list index.
    positions: Vec<(u64, usize)>,
}

impl Index<'_> {
    /// Returns the entries with this `Kind::describe` name. Only bindings can share a name.
    pub(super) fn find(&self, name: &str) -> Vec<Value> {
        let list = self.document.list(self.kind.key);
        let hash = self.hasher.hash_one(name);
        let first = self.positions.partition_point(|(other, _)| *other < hash);

        self.positions[first..]
            .iter()
            .take_while(|(other, _)| *other == hash)
            .map(|(_, position)| list[*position].parse(&self.document.text))
            .filter(|entry| self.kind.describe(entry) == name)
            .collect()
    }
}
