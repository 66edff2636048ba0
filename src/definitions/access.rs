//! The access that an import grants or revokes.

use std::collections::BTreeSet;

use serde_json::Value;

use super::exported::tags;
use super::{DefinitionsDocument, KINDS, Kind};
use crate::rabbitmq::connections::may_restrict;

pub(super) const VHOSTS: &Kind = &KINDS[0];
const PATTERNS: [&str; 3] = ["configure", "write", "read"];

impl Kind {
    pub(super) fn grants_access(&self) -> bool {
        matches!(self.key, "users" | "permissions" | "topic_permissions")
    }

    pub(super) fn is_permission(&self) -> bool {
        matches!(self.key, "permissions" | "topic_permissions")
    }
}

/// Returns a user's tags or a permission's patterns. Other kinds grant nothing.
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

/// Returns one line, with its grants, for each user and permission that `is_listed` accepts.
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

/// Returns a line for each new virtual host where the import grants the administrator access that
/// the file doesn't specify.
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

/// Returns the user that an entry applies to.
pub(super) fn user<'a>(kind: &Kind, entry: &'a Value) -> Option<&'a str> {
    match kind.key {
        "users" => entry["name"].as_str(),
        "permissions" | "topic_permissions" => entry["user"].as_str(),
        _ => None,
    }
}

/// Lists the access that these users keep, since whoever knows a new password gets all of it.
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

/// Returns whether the entry changes the rules for a client that's already connected. A user's
/// first permission in a virtual host doesn't, but a first topic permission does.
pub(super) fn replaces_access(kind: &Kind, desired: &Value, existing: Option<&Value>) -> bool {
    let differs = |fields: &[&str], existing: &Value| {
        fields.iter().any(|field| desired[*field] != existing[*field])
    };
    match kind.key {
        "permissions" => existing.is_some_and(|existing| differs(&PATTERNS, existing)),
        "topic_permissions" => {
            existing.is_none_or(|existing| differs(&["write", "read"], existing))
        }
        _ => false,
    }
}

/// Returns whether the entry might deny something that its user can currently do. A user without a
/// topic permission can use every topic.
pub(super) fn may_revoke_access(kind: &Kind, desired: &Value, existing: Option<&Value>) -> bool {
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
