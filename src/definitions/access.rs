//! What an import lets users do, and what it no longer lets them do.

use std::collections::BTreeSet;

use serde_json::Value;

use super::diff::tags;
use super::{DefinitionsDocument, KINDS, Kind};
use crate::rabbitmq::connections::may_restrict;

pub(super) const VHOSTS: &Kind = &KINDS[0];
const PATTERNS: [&str; 3] = ["configure", "write", "read"];

impl Kind {
    pub(super) fn grants_access(&self) -> bool {
        matches!(self.key, "users" | "permissions" | "topic_permissions")
    }
}

/// Returns the tags of a user or the patterns of a permission, and nothing for other kinds.
pub(super) fn grants(kind: &Kind, entry: &Value) -> Vec<String> {
    match kind.key {
        "users" => vec![format!("tags {}", Value::from_iter(tags(entry)))],
        "permissions" | "topic_permissions" => PATTERNS
            .into_iter()
            .filter(|field| entry[*field].is_string())
            .map(|field| format!("{field} {}", entry[field]))
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns a line with its grants for each user and each permission that `is_listed` accepts.
pub(super) fn lines(
    document: &DefinitionsDocument,
    sign: char,
    is_listed: impl Fn(&Kind, &Value) -> bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    for kind in KINDS.iter().filter(|kind| kind.grants_access()) {
        for entry in document.entries(kind.key).filter(|entry| is_listed(kind, entry)) {
            let grants = grants(kind, &entry).join(", ");
            lines.push(format!("{sign} {}: {grants}", kind.describe(&entry)));
        }
    }
    lines
}

/// Returns a line for each new virtual host to which the import admits the administrator, although
/// the file doesn't say so.
pub(super) fn admissions(
    document: &DefinitionsDocument,
    administrator: Option<&str>,
    is_new: impl Fn(&Value) -> bool,
) -> Vec<String> {
    let Some(administrator) = administrator else { return Vec::new() };
    let permissions = document.entries("permissions").filter(|it| it["user"] == administrator);
    let settled: Vec<Value> = permissions.map(|permission| permission["vhost"].clone()).collect();

    document
        .entries("vhosts")
        .filter(|vhost| is_new(vhost) && !settled.contains(&vhost["name"]))
        .map(|vhost| format!("+ full access for `{administrator}` to {}", VHOSTS.describe(&vhost)))
        .collect()
}

/// Returns the name of the user that an entry is about.
pub(super) fn user<'a>(kind: &Kind, entry: &'a Value) -> Option<&'a str> {
    match kind.key {
        "users" => entry["name"].as_str(),
        "permissions" | "topic_permissions" => entry["user"].as_str(),
        _ => None,
    }
}

/// Returns the lines for what these users keep. A new password hands all of that over.
pub(super) fn kept(
    exported: &DefinitionsDocument,
    users: &BTreeSet<String>,
    changed: &BTreeSet<String>,
) -> Vec<String> {
    if users.is_empty() {
        return Vec::new();
    }
    lines(exported, '=', |kind, entry| {
        user(kind, entry).is_some_and(|name| users.contains(name))
            && !changed.contains(&kind.describe(entry))
    })
}

/// Returns whether the entry may refuse what its user can do now. Without a topic permission, all
/// topics are allowed.
pub(super) fn may_take_access(kind: &Kind, desired: &Value, existing: Option<&Value>) -> bool {
    let unset = match kind.key {
        "permissions" => "",
        "topic_permissions" => ".*",
        _ => return false,
    };
    PATTERNS.into_iter().any(|field| {
        let old = existing.and_then(|existing| existing[field].as_str()).unwrap_or(unset);
        desired[field].as_str().is_some_and(|new| may_restrict(old, new))
    })
}
