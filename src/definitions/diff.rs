//! Finds the entries in a definitions file that are missing or different on a broker. An upgrade
//! imports only those.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::changes::{Change, ChangeKind};
use super::conflict::Conflict;
use super::document::text_field;
use super::exported::{is_same, pairs, tags};
use super::harm::{CutOff, Harm, PermissionChanges};
use super::left_out::{is_built_in, restricts};
use super::{Definitions, DefinitionsDocument, KINDS, Kind, OtherPasswords, access, limits};
use crate::rabbitmq::versions::Series;
use crate::rabbitmq::well_known_passwords::{self, HashFault};
use crate::text::plurals::named;

/// Entries beyond this many are only counted.
const MAX_LISTED: usize = 20;

/// The entries that an import would add or change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DefinitionsDiff {
    added: Vec<Change>,
    changed: Vec<Change>,
    /// Existing queues and exchanges with different properties, which an import can't change.
    pub(crate) conflicts: Vec<Conflict>,
    /// Permissions of the profile's user that the file would restrict. An import leaves them alone.
    kept: Vec<Change>,
    /// Existing users whose password and tags come from the profile's `users`. An import leaves
    /// them alone.
    managed: Vec<Change>,
    /// A warning for each added or changed policy that can delete existing messages.
    limits: Vec<String>,
    /// A line for each added or changed user and permission, and for the access those users keep.
    access: Vec<String>,
    pub(crate) permissions: PermissionChanges,
    /// The existing users whose password differs from the file's, and stays as it is.
    pub(crate) kept_passwords: Vec<String>,
    /// The replaced passwords, and the changes in `permissions` that affect connected clients. It
    /// takes a broker to tell which those are.
    pub(crate) cut_offs: Vec<CutOff>,
}

impl DefinitionsDiff {
    /// Compares only the kinds that `exported` contains. A real export contains every kind, but a
    /// broker's status includes just a few.
    pub(crate) fn for_restore(content: &Definitions, exported: &DefinitionsDocument) -> Self {
        // An import into 3.10 does not change the default queue type of an existing virtual host.
        let can_change_vhosts = exported.version().and_then(Series::parse) >= Series::parse("4.0");

        let mut diff = Self::default();
        let mut changed_users = BTreeSet::new();
        for kind in KINDS.iter().filter(|kind| exported.has_list(kind.key)) {
            let index = exported.index(kind);
            for mut entry in content.document.entries(kind.key) {
                if is_implicit(kind, &entry) {
                    continue;
                }

                // The bindings of a headers exchange differ only in their arguments.
                let candidates = index.find(&kind.describe(&entry));
                let existing = candidates
                    .iter()
                    .find(|other| kind.key != "bindings" || has_same_properties(&entry, other));

                if let Some(existing) = existing.filter(|_| kind.key == "users") {
                    diff.settle_password(content, &mut entry, existing);
                }

                let is_imported = match existing {
                    None => {
                        diff.added.push(Change::of_entry(ChangeKind::Added, kind, &entry));
                        true
                    }
                    Some(_) if kind.key == "vhosts" && !can_change_vhosts => false,
                    Some(existing) if differs(kind, &entry, existing) => {
                        diff.add_change(content, kind, &entry, existing)
                    }
                    Some(_) => false,
                };
                if !is_imported {
                    continue;
                }

                diff.limits.extend(limits::warning(kind, &entry, existing, exported));
                if let Some(user) = access::user(kind, &entry) {
                    changed_users.insert(user.to_owned());
                    diff.add_access(kind, &entry, existing);
                }
            }
        }

        if !diff.is_empty() {
            diff.access.extend(access::kept(exported, &changed_users, &diff.names()));
            diff.limits.extend(limits::displaced_by_import(&content.document, exported));
        }
        diff
    }

    /// Removes the file's password from `desired` if the user keeps the current one.
    fn settle_password(&mut self, content: &Definitions, desired: &mut Value, existing: &Value) {
        if let Some(fields) = desired.as_object_mut() {
            fields.retain(|key, value| key != "password_hash" || *value != "");
        }

        let name = text_field(desired, "name").to_owned();
        if !password_differs(desired, existing) || content.managed_users.contains(&name) {
            return;
        }

        match content.other_passwords {
            OtherPasswords::Restore => {}
            OtherPasswords::Replace => self.cut_offs.push(CutOff::by_password(&name)),
            OtherPasswords::Keep => {
                self.kept_passwords.push(name);
                if let Some(fields) = desired.as_object_mut() {
                    fields.retain(|key, _| {
                        !key.starts_with("password") && key != "hashing_algorithm"
                    });
                }
            }
        }
    }

    /// Returns whether an import applies the change.
    fn add_change(
        &mut self,
        content: &Definitions,
        kind: &Kind,
        desired: &Value,
        existing: &Value,
    ) -> bool {
        let change = Change::between(kind, existing, &completed(desired, existing));
        let (list, is_imported) = match kind.key {
            "queues" | "exchanges" => {
                self.conflicts.push(Conflict::new(change, desired, existing));
                return false;
            }
            "users" if content.managed_users.iter().any(|name| desired["name"] == *name) => {
                (&mut self.managed, false)
            }
            _ if desired["user"] == content.own_user && restricts(desired) => {
                (&mut self.kept, false)
            }
            _ => (&mut self.changed, true),
        };
        list.push(change);
        is_imported
    }

    fn add_access(&mut self, kind: &Kind, desired: &Value, existing: Option<&Value>) {
        let line = match existing {
            None => Change::of_entry(ChangeKind::Added, kind, desired).to_string(),
            Some(existing) => {
                let result = completed(desired, existing);
                let change = Change::between(kind, existing, &result);
                format!("{change}; now {}", access::grants(kind, &result).join(", "))
            }
        };
        self.access.push(line);
        self.permissions.add(kind, desired, existing);
    }

    /// Summarizes how the import could harm messages and clients.
    pub(crate) fn harm(&self) -> Option<Harm> {
        Harm::of(self.adds_limits(), &self.cut_offs)
    }

    /// Returns whether a policy in the file may delete messages or queues.
    pub(crate) fn adds_limits(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Returns the reasons for `harm`.
    pub(crate) fn risk_warnings(&self) -> Vec<String> {
        let cut_offs = self.cut_offs.iter().map(|cut_off| &cut_off.warning);
        self.limits.iter().chain(cut_offs).cloned().collect()
    }

    pub(super) fn access(&self) -> &[String] {
        &self.access
    }

    pub(super) fn adds(&self, object: &str) -> bool {
        self.added.iter().any(|change| change.object == object)
    }

    /// Operator policies are parameters.
    pub(crate) fn changes_policies(&self) -> bool {
        let mut changes = self.added.iter().chain(&self.changed);
        changes.any(|change| matches!(change.list, "policies" | "parameters"))
    }

    pub(crate) fn adds_queues(&self) -> bool {
        self.added.iter().any(|change| change.list == "queues")
    }

    /// Returns the existing queues and exchanges that differ from the file.
    pub(crate) fn conflicts(&self) -> Vec<String> {
        self.conflicts.iter().map(|conflict| conflict.change.object.clone()).collect()
    }

    /// Warns about differences that will remain after the import, and about messages it may delete.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let remaining = [
            (
                &self.kept,
                "the file would restrict the profile's user, so mqctl will keep the existing",
            ),
            (
                &self.managed,
                "the password and tags come from the profile's `users`, so mqctl will keep \
                 the existing",
            ),
        ];

        let mut warnings = Vec::new();
        if !self.conflicts.is_empty() {
            let kept = named(&self.conflicts());
            warnings
                .push(format!("RabbitMQ will keep the type and arguments of the existing {kept}"));
        }
        for (changes, reason) in remaining {
            if !changes.is_empty() {
                warnings.push(format!("{reason} {}", named(&objects(changes))));
            }
        }
        warnings.extend(self.risk_warnings());
        warnings
    }

    /// Returns all differences, including those that an import can't resolve.
    pub(crate) fn into_changes(self) -> Vec<Change> {
        let conflicts = self.conflicts.into_iter().map(|conflict| conflict.change).collect();
        let lists = [self.added, self.changed, conflicts, self.kept, self.managed];
        lists.into_iter().flatten().collect()
    }

    /// Returns the number of entries that an import would add or change.
    pub(super) fn len(&self) -> usize {
        self.added.len() + self.changed.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn names(&self) -> BTreeSet<String> {
        self.added.iter().chain(&self.changed).map(|change| change.object.clone()).collect()
    }

    /// Summarizes the missing entries and the changed entries, in that order.
    pub(crate) fn summaries(&self) -> [Option<String>; 2] {
        [&self.added, &self.changed].map(|changes| {
            let mut names = objects(changes);
            if names.len() > MAX_LISTED {
                names.truncate(MAX_LISTED);
                names.push(format!("{} more", changes.len() - MAX_LISTED));
            }
            (!names.is_empty()).then(|| names.join(", "))
        })
    }

    /// Returns one line per entry: `+ policy …` if it's new, `~ policy …` if it changed. Users and
    /// permissions go in `access` instead, which is never truncated.
    pub(crate) fn lines(&self) -> Vec<String> {
        let changes: Vec<&Change> =
            self.added.iter().chain(&self.changed).filter(|change| !is_access(change)).collect();

        let mut lines: Vec<String> =
            changes.iter().take(MAX_LISTED).map(ToString::to_string).collect();
        if changes.len() > MAX_LISTED {
            lines.push(format!("and {} more", changes.len() - MAX_LISTED));
        }
        lines
    }
}

/// Whether the change affects a user or a permission.
fn is_access(change: &Change) -> bool {
    KINDS.iter().any(|kind| kind.grants_access() && kind.key == change.list)
}

fn objects(changes: &[Change]) -> Vec<String> {
    changes.iter().map(|change| change.object.clone()).collect()
}

/// Returns whether exports omit this entry because every virtual host or queue has it.
fn is_implicit(kind: &Kind, entry: &Value) -> bool {
    match kind.key {
        "exchanges" => entry["name"].as_str().is_some_and(is_built_in),
        "bindings" => entry["source"] == "",
        _ => false,
    }
}

/// Returns the file's entry, with any omitted fields filled in from the broker.
fn completed(desired: &Value, existing: &Value) -> Value {
    let fields = [existing, desired].into_iter().filter_map(Value::as_object).flatten();
    Value::Object(fields.map(|(key, value)| (key.clone(), value.clone())).collect())
}

fn differs(kind: &Kind, desired: &Value, existing: &Value) -> bool {
    let fields: &[&str] = match kind.key {
        "permissions" => &["configure", "write", "read"],
        "topic_permissions" => &["write", "read"],
        "policies" => &["pattern", "apply-to", "priority", "definition"],
        "users" => return password_differs(desired, existing) || tags_differ(desired, existing),
        "queues" | "exchanges" => return !has_same_properties(desired, existing),
        "parameters" | "global_parameters" => &["value"],
        "vhosts" => return default_queue_type_differs(desired, existing),
        _ => &[],
    };
    fields
        .iter()
        .any(|field| !desired[*field].is_null() && !is_same(&desired[*field], &existing[*field]))
}

/// Compares two queues, exchanges or bindings. Some RabbitMQ versions add the queue type to the
/// arguments.
pub(super) fn has_same_properties(desired: &Value, existing: &Value) -> bool {
    let (desired_type, desired_arguments) = type_and_arguments(desired);
    let (existing_type, existing_arguments) = type_and_arguments(existing);

    desired_arguments == existing_arguments
        && is_equal_or_missing(desired_type, existing_type)
        && ["durable", "auto_delete", "internal"]
            .into_iter()
            .all(|field| is_equal_or_missing(&desired[field], &existing[field]))
}

fn type_and_arguments(entry: &Value) -> (&Value, BTreeMap<&str, &Value>) {
    let mut arguments = pairs(&entry["arguments"]).unwrap_or_default();
    let kind = arguments.remove("x-queue-type").unwrap_or(&entry["type"]);
    (kind, arguments)
}

fn is_equal_or_missing(left: &Value, right: &Value) -> bool {
    left.is_null() || right.is_null() || left == right
}

/// A file without a usable hash says nothing about the password, which an operator may have set
/// since. If the broker reported only names, only names are compared.
fn password_differs(desired: &Value, existing: &Value) -> bool {
    let has_other_hash = match (password_hash(desired), password_hash(existing)) {
        (Some(desired), Some(existing)) => !desired.is_empty() && desired != existing,
        _ => false,
    };
    has_other_hash || plain_password_differs(desired, existing)
}

fn tags_differ(desired: &Value, existing: &Value) -> bool {
    !existing["tags"].is_null() && tags(desired) != tags(existing)
}

/// Returns the hash without the whitespace that base64 allows.
fn password_hash(user: &Value) -> Option<String> {
    Some(user["password_hash"].as_str()?.split_ascii_whitespace().collect())
}

/// Returns whether the user's current password differs from the plaintext one in the file. MD5
/// hashes are skipped, because mqctl can't compute them.
fn plain_password_differs(desired: &Value, existing: &Value) -> bool {
    let Some(password) = desired["password"].as_str().filter(|password| !password.is_empty())
    else {
        return false;
    };
    existing["password_hash"].is_string()
        && well_known_passwords::fault(existing, None) != Some(HashFault::Md5)
        && !well_known_passwords::has_password(existing, None, password)
}

/// Returns whether the file specifies a different default queue type for a virtual host. Nothing
/// else is compared, because 4.3.6 resets the type when it imports an existing virtual host without
/// one.
fn default_queue_type_differs(desired: &Value, existing: &Value) -> bool {
    const KEY: &str = "default_queue_type";
    // When the type is inherited from the broker, 4.0 exports it outside the metadata.
    let existing = existing["metadata"][KEY].as_str().or(existing[KEY].as_str());
    desired["metadata"][KEY].as_str().is_some_and(|desired| existing != Some(desired))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn finds_each_kind_that_was_added_or_changed() {
        let entry = |limit: u32, read: &str, tags: &Value, hash: &str| {
            json!({
                "vhosts": [{"name": "/"}],
                "users": [{"name": "shop", "tags": tags, "password_hash": hash}],
                "permissions": [
                    {"vhost": "/", "user": "shop", "configure": "", "write": "", "read": read},
                ],
                "policies": [{
                    "vhost": "/",
                    "name": "limit",
                    "pattern": ".*",
                    "definition": {"max-length": limit},
                }],
                "parameters": [{
                    "vhost": "/",
                    "component": "shovel",
                    "name": "s",
                    "value": {"src-uri": read, "ack": limit},
                }],
            })
        };
        let existing = entry(1, "", &json!([]), "AA==");
        assert_eq!(changes(&existing, &existing), [""; 0]);
        assert_eq!(
            changes(&entry(1, "", &json!(""), ""), &existing),
            [""; 0],
            "an empty hash is not a password change"
        );
        let changed = [
            r#"~ user `shop`: tags none -> ["monitoring"]"#,
            r#"~ permission `/ shop`: read "" -> "x""#,
            "~ parameter `/ shovel s`: value of ack, src-uri",
            r#"~ policy `/ limit`: definition {"max-length":1} -> {"max-length":2}"#,
        ];
        assert_eq!(changes(&entry(2, "x", &json!("monitoring"), "AA=="), &existing), changed);
        assert_eq!(
            changes(&json!({"vhosts": [{"name": "/"}, {"name": "new"}]}), &existing),
            ["+ virtual host `new`"]
        );
    }

    fn changes(desired: &Value, existing: &Value) -> Vec<String> {
        let content = Definitions::select(
            desired.as_object().unwrap().clone(),
            "user",
            crate::definitions::ImportPurpose::File,
        );
        let diff = DefinitionsDiff::for_restore(&content, &existing.into());
        diff.added.iter().chain(&diff.changed).map(Change::to_string).collect()
    }

    #[test]
    fn finds_a_changed_uri_and_a_removed_key_without_printing_them() {
        let upstream = |value: Value| {
            json!({"parameters": [
                {"vhost": "/", "component": "federation-upstream", "name": "f", "value": value},
            ]})
        };
        let existing = upstream(json!({"uri": "amqp://u:old@a", "expires": 5}));
        for (desired, key) in [
            (json!({"uri": "amqp://u:new@a", "expires": 5}), "uri"),
            (json!({"uri": "amqp://u:old@a"}), "expires"),
        ] {
            assert_eq!(
                changes(&upstream(desired), &existing),
                ["~ parameter `/ federation-upstream f`: value of ".to_owned() + key]
            );
        }
    }

    #[test]
    fn compares_a_default_queue_type_only_if_an_import_can_change_it() {
        let desired = |metadata: Value| json!({"vhosts": [{"name": "a", "metadata": metadata}]});
        let existing = |version: &str| {
            json!({
                "rabbit_version": version,
                "vhosts": [{"name": "a", "default_queue_type": "quorum", "metadata": {}}],
            })
        };
        let classic = desired(json!({"default_queue_type": "classic"}));
        assert_eq!(changes(&classic, &existing("4.0.5")).len(), 1);
        assert_eq!(changes(&classic, &existing("3.10.8")), [""; 0]);
        assert_eq!(
            changes(&desired(json!({"default_queue_type": "quorum"})), &existing("4.0.5")),
            [""; 0]
        );
        assert_eq!(changes(&desired(json!({"description": "shop"})), &existing("4.0.5")), [""; 0]);
    }

    #[test]
    fn accepts_values_that_rabbitmq_exports_as_text() {
        let parameter =
            |value: Value| json!({"global_parameters": [{"name": "g", "value": value}]});
        let existing = parameter(json!({"list": "hi", "none": "null"}));
        assert_eq!(
            changes(&parameter(json!({"list": [104, 105], "none": null})), &existing),
            [""; 0]
        );
        assert_eq!(changes(&parameter(json!({"list": [104], "none": null})), &existing).len(), 1);
    }

    /// Otherwise mqctl would plan the same import on every run.
    #[test]
    fn treats_pairs_and_objects_as_equal() {
        let parameters = |global: &Value, limits: &Value| {
            let policy = json!({"pattern": ".*", "definition": limits});
            json!({
                "global_parameters": [{"name": "mqtt_default_vhosts", "value": global}],
                "parameters": [
                    {"vhost": "/", "component": "operator_policy", "name": "p", "value": policy},
                ],
            })
        };
        let desired = parameters(&json!({"O=client": "/"}), &json!({"max-length": 10}));
        let lines = |global: &Value, limits: &Value| changes(&desired, &parameters(global, limits));
        assert_eq!(lines(&json!([["O=client", "/"]]), &json!([["max-length", 10]])), [""; 0]);
        let changed = [
            "~ global parameter `mqtt_default_vhosts`: value of O=client",
            "~ parameter `/ operator_policy p`: value of definition",
        ];
        assert_eq!(lines(&json!([]), &json!([["max-length", 11]])), changed);
    }
}
