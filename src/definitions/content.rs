//! Reads a definitions file, and selects the entries that mqctl imports.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use semver::Version;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::document::text_field;
use super::entry::{Queue, default_queue_type};
use super::harm::Harm;
use super::queue_types::QueueTypes;
use super::{DefinitionsDiff, DefinitionsDocument, ImportPurpose, LeftOut, exported, left_out};
use crate::error::{ErrorKind, Failure};
use crate::profile::Profile;
use crate::system::input_file;
use crate::system::process::{CommandOutput, StdinSource};
use crate::text::mqctl;
use crate::text::plurals::{self, named};
use crate::ui::output;

/// Source: RabbitMQ documentation, Definition Export and Import.
pub(crate) const KINDS: [Kind; 10] = [
    kind("vhosts", "virtual host", &["name"]),
    kind("users", "user", &["name"]),
    kind("permissions", "permission", &["vhost", "user"]),
    kind("topic_permissions", "topic permission", &["vhost", "user", "exchange"]),
    kind("global_parameters", "global parameter", &["name"]),
    kind("parameters", "parameter", &["vhost", "component", "name"]),
    kind("policies", "policy", &["vhost", "name"]),
    kind("exchanges", "exchange", &["vhost", "name"]),
    kind("queues", "queue", &["vhost", "name"]),
    kind(
        "bindings",
        "binding",
        &["vhost", "source", "destination_type", "destination", "routing_key"],
    ),
];

/// A definitions file, and which of its entries to import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefinitionsFile {
    pub file: PathBuf,
    /// The profile's own user. It is not imported, because its password comes from the profile.
    pub excluded_user: String,
    /// The profile's `users`. A backup may contain outdated passwords for them, or be missing
    /// mqctl's tag.
    pub managed_users: Vec<String>,
    pub purpose: ImportPurpose,
    /// The names of the entries to import. `None` imports all entries.
    pub only: Option<Arc<BTreeSet<String>>>,
    pub queue_types: QueueTypes,
    pub other_passwords: OtherPasswords,
}

/// What an import does if an existing user's password differs from the file's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherPasswords {
    /// The file may be older than a change of password, and the old one may have leaked.
    Keep,
    /// The user has to confirm that with the release name.
    Replace,
    /// The file is the authority, as in a rebuild or a migration.
    Restore,
}

/// A pending import, with the details that the plan shows.
#[derive(Debug)]
pub struct Import {
    pub definitions: DefinitionsFile,
    pub summary: String,
    pub left_out: LeftOut,
    /// The tags and permission patterns of each user that the import adds or changes.
    pub access: Vec<String>,
    /// How the import could harm existing messages and clients. If set, the user has to confirm
    /// with the release name.
    pub(crate) harm: Option<Harm>,
    /// Entries that are missing or different on the broker. `None` for the first import.
    pub diff: Option<DefinitionsDiff>,
    /// Warnings about entries that RabbitMQ accepts but that won't work.
    pub warnings: Vec<String>,
    /// A line for each new user whose password others could guess.
    pub weak_passwords: Vec<String>,
}

/// A kind of definition: its key in the file, its singular noun, and the fields that identify an
/// entry.
pub(crate) struct Kind {
    pub(crate) key: &'static str,
    pub(crate) word: &'static str,
    pub(crate) identity: &'static [&'static str],
}

impl Kind {
    /// Returns an entry's kind and identity, such as ``queue `/ orders` ``. Comparisons use this
    /// string as a key, so names with spaces are quoted. So are names with a line break, which
    /// could otherwise forge a line in a plan.
    pub(super) fn describe(&self, entry: &Value) -> String {
        let mut identity = Vec::new();
        for field in self.identity {
            let name = text_field(entry, field);
            let needs_quotes = name.contains(|c: char| c == ' ' || c == '"' || c.is_control());
            identity.push(if needs_quotes { entry[*field].to_string() } else { name.to_owned() });
        }
        format!("{} `{}`", self.word, identity.join(" "))
    }

    /// Returns a string such as `3 queues`.
    pub(super) fn count(&self, number: usize) -> String {
        match self.word {
            "policy" if number != 1 => format!("{number} policies"),
            word => plurals::count(number, word),
        }
    }
}

const fn kind(key: &'static str, word: &'static str, identity: &'static [&'static str]) -> Kind {
    Kind { key, word, identity }
}

/// The definitions to import, minus the entries that mqctl skips.
pub struct Definitions {
    pub(crate) document: DefinitionsDocument,
    pub(crate) left_out: LeftOut,
    pub(super) left_out_names: BTreeSet<String>,
    /// The profile's user.
    pub(super) own_user: String,
    pub(super) managed_users: Vec<String>,
    pub(super) other_passwords: OtherPasswords,
}

impl fmt::Display for DefinitionsFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "definitions from {}", self.file.display())
    }
}

/// Provides the definitions for `rabbitmq::definitions::import`.
impl StdinSource for DefinitionsFile {
    fn read(&self) -> anyhow::Result<Zeroizing<String>> {
        Ok(Zeroizing::new(serde_json::to_string(&self.read()?.document)?))
    }

    fn explain(&self, reply: &CommandOutput) -> Option<Failure> {
        Some(self.refusal(reply))
    }
}

impl DefinitionsFile {
    pub(crate) fn new(file: PathBuf, profile: &Profile) -> Self {
        Self {
            file,
            excluded_user: profile.credentials.username.clone(),
            managed_users: profile.users.iter().map(|user| user.name.clone()).collect(),
            purpose: ImportPurpose::File,
            only: None,
            queue_types: QueueTypes::AsExported,
            other_passwords: OtherPasswords::Restore,
        }
    }

    /// The user who gets access to new virtual hosts. A migration copies the permissions exactly.
    pub(crate) fn administrator(&self) -> Option<&str> {
        (!self.purpose.is_migration()).then_some(self.excluded_user.as_str())
    }

    /// Returns `None` if the profile doesn't specify a definitions file.
    pub(crate) fn from_profile(profile: &Profile) -> Option<Self> {
        Some(Self::new(profile.definitions.clone()?, profile))
    }

    /// Reads the profile's definitions for comparison with the brokers. If the file can't be read,
    /// prints a warning and returns `None`.
    pub(crate) fn readable(profile: &Profile) -> Option<Definitions> {
        match Self::from_profile(profile)?.read() {
            Ok(definitions) => Some(definitions),
            Err(error) => {
                output::print_warning(format!(
                    "{error}; skipped comparing this file with the brokers"
                ));
                None
            }
        }
    }

    /// Reads the entries to import.
    ///
    /// # Errors
    /// The file cannot be read or is not a RabbitMQ export. The error gives the position, but never
    /// quotes the file. Exit code 65.
    pub fn read(&self) -> Result<Definitions, Failure> {
        Ok(self.selected(read_document(&self.file)?))
    }

    pub(crate) fn selected(&self, document: DefinitionsDocument) -> Definitions {
        let mut content = Definitions::select(document, &self.excluded_user, self.purpose);
        content.managed_users.clone_from(&self.managed_users);
        content.other_passwords = self.other_passwords;
        content.set_queue_types(self.queue_types);
        if let Some(only) = &self.only {
            content.keep(only);
        }
        content
    }
}

/// Reads every entry in a file. Fails in the same way as `DefinitionsFile::read`.
pub(crate) fn read_document(file: &Path) -> Result<DefinitionsDocument, Failure> {
    let text = input_file::read_text(file, input_file::Kind::Definitions)
        .map_err(|error| invalid(file, &reason(&error)))?;
    parse(text).map_err(|why| invalid(file, &why))
}

pub(super) fn invalid(file: &Path, why: &str) -> Failure {
    let export = mqctl!["definitions", "export", "NAME", "--file", "FILE"];
    Failure::new(ErrorKind::InvalidProfile, format!("`definitions`: `{}`: {why}", file.display()))
        .hint(export.comment("creates the file from running brokers"))
}

/// Omits the path, which is already part of the message.
fn reason(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => "file not found".to_owned(),
        // For an OS error, the kind says enough.
        kind if error.raw_os_error().is_some() => kind.to_string(),
        _ => error.to_string(),
    }
}

pub(crate) fn parse(text: Zeroizing<String>) -> Result<DefinitionsDocument, String> {
    let document = DefinitionsDocument::parse(text)?;

    let has_definitions = KINDS
        .iter()
        .any(|kind| document.count(kind.key) > 0 || document.fields.contains_key(kind.key));
    if !has_definitions {
        let keys = KINDS.map(|kind| kind.key).join(", ");
        return Err(format!("no definitions found; expected at least one of {keys}"));
    }
    Ok(document)
}

impl Definitions {
    pub(crate) fn select(
        document: impl Into<DefinitionsDocument>,
        own_user: &str,
        purpose: ImportPurpose,
    ) -> Self {
        let mut document = document.into();
        let (left_out, left_out_names) = left_out::leave_out(&mut document, own_user, purpose);
        document.update("vhosts", &remove_undefined_queue_type);
        restore_objects(&mut document);
        Self {
            document,
            left_out,
            left_out_names,
            own_user: own_user.to_owned(),
            managed_users: Vec::new(),
            other_passwords: OtherPasswords::Restore,
        }
    }

    pub(crate) fn set_queue_types(&mut self, types: QueueTypes) {
        if types != QueueTypes::AsExported {
            let mut map = self.document.to_map();
            types.apply(&mut map);
            self.document = map.into();
        }
    }

    /// Returns whether any queue falls back to the brokers' default type, because neither its
    /// arguments nor its virtual host specify one.
    pub(crate) fn has_untyped_queues(&self) -> bool {
        let vhosts_with_type: Vec<Value> = self
            .document
            .entries("vhosts")
            .filter(|vhost| default_queue_type(vhost).is_some())
            .collect();

        self.document.entries("queues").any(|queue| {
            !Queue::of(&queue).has_argument("x-queue-type")
                && vhosts_with_type.iter().all(|vhost| vhost["name"] != queue["vhost"])
        })
    }

    /// Returns everything in an export, in a deterministic order.
    pub(crate) fn sorted(document: impl Into<DefinitionsDocument>) -> Self {
        let mut document = document.into();
        restore_objects(&mut document);
        for kind in &KINDS {
            document.sort(kind);
        }
        Self {
            document,
            left_out: LeftOut::default(),
            left_out_names: BTreeSet::new(),
            own_user: String::new(),
            managed_users: Vec::new(),
            other_passwords: OtherPasswords::Restore,
        }
    }

    /// Pretty-prints the definitions with sorted keys.
    pub(crate) fn to_json_text(&self) -> serde_json::Result<Zeroizing<String>> {
        Ok(Zeroizing::new(serde_json::to_string_pretty(&self.document)? + "\n"))
    }

    pub(crate) fn keep(&mut self, names: &BTreeSet<String>) {
        for kind in &KINDS {
            self.document.retain(kind.key, &mut |entry| names.contains(&kind.describe(entry)));
        }
    }

    pub(crate) fn has_password_hashes(&self) -> bool {
        self.document.entries("users").any(|user| !text_field(&user, "password_hash").is_empty())
    }

    pub(crate) fn has_user(&self, name: &str) -> bool {
        self.document.entries("users").any(|user| user["name"] == name)
    }

    /// Returns a string such as `1 virtual host, 2 users, 3 queues`.
    pub fn summary(&self) -> String {
        summarize(&|kind| self.document.count(kind))
    }

    /// Describes the entry at `position` in the list `key`.
    pub(super) fn describe(&self, key: &str, position: usize) -> Option<String> {
        let kind = KINDS.iter().find(|kind| kind.key == key)?;
        Some(kind.describe(&self.document.entries(key).nth(position)?))
    }

    /// Returns the definitions that are missing from the broker's export. An import reports success
    /// even if it failed to create the quorum queues.
    pub(crate) fn missing(&self, exported: &DefinitionsDocument) -> Vec<String> {
        let mut missing = Vec::new();
        for kind in &KINDS {
            let existing = exported.index(kind);
            for entry in self.document.entries(kind.key) {
                let name = kind.describe(&entry);
                if !may_be_missing(kind, &entry) && existing.find(&name).is_empty() {
                    missing.push(name);
                }
            }
        }
        missing
    }
}

impl DefinitionsDocument {
    /// Returns a warning if any of these `[vhost, name]` queues are missing from this export.
    /// RabbitMQ omits classic queues that aren't running.
    pub(crate) fn unexported_queues(&self, queues: &[[String; 2]]) -> Option<String> {
        if queues.is_empty() {
            return None;
        }

        let kind = KINDS.iter().find(|kind| kind.key == "queues")?;
        let exported = self.index(kind);
        let missing: Vec<String> = queues
            .iter()
            .map(|[vhost, name]| kind.describe(&json!({"vhost": vhost, "name": name})))
            .filter(|name| exported.find(name).is_empty())
            .collect();
        if missing.is_empty() {
            return None;
        }

        Some(format!(
            "RabbitMQ doesn't export queues that aren't running, so redeclare them and their \
             bindings after an import: {}",
            named(&missing)
        ))
    }
}

/// Returns a string such as `2 users, 3 queues`. `count` maps a kind's key to its number of
/// entries.
pub(crate) fn summarize(count: &dyn Fn(&str) -> usize) -> String {
    let mut parts = Vec::new();
    for kind in &KINDS {
        let number = count(kind.key);
        if number > 0 {
            parts.push(kind.count(number));
        }
    }
    parts.join(", ")
}

/// Turns lists of pairs back into objects. Before 4.2.6, `rabbitmqctl export_definitions` prints
/// some objects that way. An import rejects an operator policy in that form, and stores a global
/// parameter as a list.
fn restore_objects(document: &mut DefinitionsDocument) {
    let exported_by = document.version().and_then(|version| Version::parse(version).ok());
    if exported_by.is_some_and(|version| version >= Version::new(4, 2, 6)) {
        return;
    }

    for (kind, pointer) in [("parameters", "/value/definition"), ("global_parameters", "/value")] {
        document.update(kind, &|entry| {
            let Some(value) = entry.pointer_mut(pointer) else { return };
            let pairs = exported::pairs(value).filter(|pairs| !pairs.is_empty());
            if let Some(object) = pairs.and_then(|pairs| serde_json::to_value(pairs).ok()) {
                *value = object;
            }
        });
    }
}

/// RabbitMQ 3.11 to 3.13 export an undefined default queue type for a virtual host that has none,
/// and 4.0 rejects it.
fn remove_undefined_queue_type(vhost: &mut Value) {
    const KEY: &str = "default_queue_type";
    for pointer in ["", "/metadata"] {
        if let Some(Value::Object(map)) = vhost.pointer_mut(pointer)
            && map
                .get(KEY)
                .is_some_and(|kind| matches!(kind.as_str(), None | Some("" | "undefined")))
        {
            map.remove(KEY);
        }
    }
}

/// Returns whether it's normal for an export not to include this entry. Brokers create some entries
/// themselves, and delete others once they're unused.
fn may_be_missing(kind: &Kind, entry: &Value) -> bool {
    let queue = Queue::of(entry);
    match kind.key {
        "exchanges" => left_out::is_built_in(queue.name) || queue.is_auto_delete,
        "bindings" => text_field(entry, "source").is_empty(),
        "queues" => queue.is_auto_delete || queue.has_argument("x-expires"),
        _ => false,
    }
}
