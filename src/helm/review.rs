//! Reviews what a Helm operation would run, grant and delete, both for plans and for advice.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::documents;
use super::hooks::{Hook, Operation, RevisionHooks};
use super::manifest_diff::masked_removal;
use super::privileges::{self, Privilege, PrivilegeKind};
use super::record::ReleaseRecord;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::system::dns_names::is_dns_name;
use crate::system::yaml;
use crate::text::printable::one_line;

/// What a reviewer needs to know about one Helm operation.
pub(crate) struct Review {
    pub(crate) operation: Operation,
    pub(crate) hooks: Vec<Hook>,
    /// They can contain secrets.
    pub(crate) hook_objects: Vec<Value>,
    /// Helm recreates hooks on every run, so their privileges always need a review.
    pub(crate) hook_privileges: BTreeSet<Privilege>,
    pub(crate) object_privileges: BTreeSet<Privilege>,
    /// Why objects that Helm deletes matter: they may be outside the namespace, or grant access.
    pub(crate) deletions: BTreeSet<Privilege>,
    /// The `object_privileges` that only let the brokers find each other.
    pub(crate) peer_discovery: BTreeSet<Privilege>,
}

impl Review {
    pub(crate) fn new(
        operation: Operation,
        hooks: &[Value],
        manifest: &str,
        target: &Target,
    ) -> Self {
        let mut running = hooks.to_vec();
        running.retain(|hook| !operation.events_of(hook).is_empty());

        // The hook's own line already lists its images.
        let mut hook_privileges = privileges::in_objects(&running, &target.namespace);
        hook_privileges.retain(|privilege| privilege.kind != PrivilegeKind::Image);

        Self {
            operation,
            hooks: operation.hooks(&running),
            hook_objects: running,
            hook_privileges,
            object_privileges: privileges::in_manifest(manifest, &target.namespace),
            deletions: BTreeSet::new(),
            peer_discovery: BTreeSet::new(),
        }
    }

    /// For a revision that comes from Helm's records, and replaces the manifest `last`. This names
    /// every role and binding, however harmless it looks.
    pub(crate) fn of_stored(
        operation: Operation,
        last: &str,
        next: &RevisionHooks,
        target: &Target,
    ) -> Self {
        let mut review = Self::of_revision(operation, next, target);
        let [mut revoked, granted] = [last, &next.manifest]
            .map(|manifest| privileges::grants(&documents::readable(manifest)));

        revoked.retain(|old| granted.iter().all(|new| new.object != old.object));
        review.deletions.extend(revoked);
        review.add_deletions(&privileges::in_manifest(last, &target.namespace));

        // An ordinary review leaves out exactly the grants for peer discovery.
        review.peer_discovery = &granted - &review.object_privileges;
        review.object_privileges.extend(granted);
        review
    }

    /// Helm deletes whatever the last revision lists and the next one doesn't, and that record is
    /// only a Secret in the namespace.
    pub(crate) fn add_deletions(&mut self, last: &BTreeSet<Privilege>) {
        for old in last {
            let may_be_outside = old.is_outside_namespace() || old.kind == PrivilegeKind::Unknown;
            let is_same = |new: &Privilege| new.object == old.object && new.detail == old.detail;
            if may_be_outside && !self.object_privileges.iter().any(is_same) {
                self.deletions.insert(old.clone());
            }
        }
    }

    pub(crate) fn of_revision(
        operation: Operation,
        revision: &RevisionHooks,
        target: &Target,
    ) -> Self {
        Self::new(operation, &revision.objects, &revision.manifest, target)
    }

    /// Warns if rendering with the real secrets turns up more to review. That output must never be
    /// quoted.
    pub(crate) fn warn_unless_covering(&mut self, real: Option<&Self>) {
        let covers = real.is_some_and(|real| {
            real.hooks.iter().all(|hook| self.hooks.contains(hook))
                && real.hook_privileges.is_subset(&self.hook_privileges)
                && real.object_privileges.is_subset(&self.object_privileges)
        });
        if !covers {
            let why = "has additional hooks or privileges when rendered with the real secrets, so \
                 they can't be shown";
            self.hook_privileges.insert(Privilege::unknown(why));
        }
    }
}

/// Returns a reason not to let Helm go from one manifest to the other: someone changed a Secret
/// directly, so it may hold the only copy of a password or an Erlang cookie.
pub(crate) fn concern_about_secrets(
    tools: &Tools,
    target: &Target,
    last: &str,
    next: &str,
) -> Option<String> {
    let [Ok(last), Ok(next)] = [last, next].map(secrets_in) else {
        return Some("mqctl couldn't read the Secrets in Helm's manifest".to_owned());
    };
    let names: BTreeSet<&String> = last.keys().chain(next.keys()).collect();

    let mut overwritten = Vec::new();
    for name in names {
        if !is_dns_name(name) {
            return Some(format!("`{}` is not a valid name for a Secret", one_line(name)));
        }

        // Unlike `read`, this stays out of bundles.
        let query =
            kubectl::list_all(target, "secrets").with_fields(&format!("metadata.name={name}"));
        let Ok(found) = tools.read_large::<Value>(&query) else {
            return Some(format!("mqctl couldn't read Secret/{name}"));
        };

        for live in found.iter().filter(|it| objects::name(it) == name) {
            let keys = masked_removal::overwritten_edits(live, last.get(name), next.get(name));
            overwritten.extend(keys.iter().map(|key| format!("`{key}` in Secret/{name}")));
        }
    }

    let keys = one_line(&overwritten.join(", "));
    (!keys.is_empty()).then(|| format!("Helm may overwrite the manual change to {keys}"))
}

fn secrets_in(manifest: &str) -> Result<BTreeMap<String, Value>, Unreadable> {
    let all = Manifest::parse(manifest)?.into_objects();
    let secrets = all.into_iter().filter(|object| objects::kind(object) == "Secret");
    Ok(secrets.map(|secret| (objects::name(&secret).to_owned(), secret)).collect())
}

/// Returns a reason not to suggest `helm upgrade --reuse-values`, which applies the record's values
/// and defaults, and may delete the objects in its manifest. There's no chart to render here, so
/// finding nothing doesn't prove that the record is harmless.
pub(crate) fn concern_about_reuse(record: &ReleaseRecord, target: &Target) -> Option<String> {
    let release = record.reveal();
    for (values, are_defaults) in [(&release["config"], false), (&release["chart"]["values"], true)]
    {
        for (path, value) in values.as_object().map(yaml::walk).unwrap_or_default() {
            // A chart's own defaults are full of templates.
            let is_concern = if are_defaults {
                adds_objects(&path, value, &target.namespace)
            } else {
                can_add_objects(&path, value, target)
            };
            if is_concern {
                let name = path.join(".");
                return Some(format!(
                    "the value `{}` can add objects or permissions",
                    one_line(&name)
                ));
            }
        }
    }

    privileges::in_manifest(record.manifest(), &target.namespace)
        .iter()
        .find(|it| it.is_outside_namespace() || it.kind == PrivilegeKind::Unknown)
        .map(ToString::to_string)
}

/// Whether a user's value can add objects or permissions, either directly or as a template.
pub(crate) fn can_add_objects(path: &[String], value: &Value, target: &Target) -> bool {
    let is_template = value.as_str().is_some_and(|text| text.contains("{{"));
    is_template || adds_objects(path, value, &target.namespace)
}

fn adds_objects(path: &[String], value: &Value, namespace: &str) -> bool {
    // Charts insert many values without quotes, so any of them could start a new YAML document.
    let is_separator = |line: &str| line.starts_with("---") && !line.starts_with("-----");
    let is_set = match value {
        Value::String(text) if text.lines().any(is_separator) => return true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    };

    let keys: Vec<&str> = path.iter().map(String::as_str).collect();
    match keys[..] {
        [.., "extraDeploy" | "extraObjects" | "extraManifests"] | [.., "rbac", "rules"] => is_set,
        [.., "namespaceOverride"] => is_set && value != namespace,
        _ => false,
    }
}
