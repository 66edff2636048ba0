//! Rejects bundles containing object names that Kubernetes wouldn't accept. These names end up in
//! suggested fixes, where kubectl could take even a quoted name for a flag.

use std::sync::LazyLock;

use anyhow::{Result, ensure};
use regex::Regex;
use serde_json::Value;

use crate::kube::{kubectl, objects};
use crate::system::pattern::pattern;
use crate::system::process::CommandOutput;
use crate::text::printable::escaped;

/// Fields that refer to another object by name.
const REFERENCES: [&str; 7] = [
    "claimName",
    "nodeName",
    "secretName",
    "serviceAccountName",
    "serviceName",
    "storageClassName",
    "volumeName",
];
/// Fields whose `name` identifies an object or a container.
const NAMED: [&str; 5] =
    ["metadata", "containers", "initContainers", "containerStatuses", "initContainerStatuses"];
/// Fields with user-defined keys.
const FREE_FORM: [&str; 4] = ["annotations", "labels", "data", "managedFields"];

static MASK: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{MASKED[_0-9]*\}"));

pub(super) fn check_reply(reply: &CommandOutput) -> Result<()> {
    for object in kubectl::items(reply) {
        // Events can come from any application in the namespace, and their names never appear in a
        // finding.
        if objects::kind(&object) != "Event" {
            check_field("", "", &object)?;
        }
    }
    Ok(())
}

fn check_field(parent: &str, key: &str, value: &Value) -> Result<()> {
    match value {
        Value::String(name)
            if REFERENCES.contains(&key) || (key == "name" && NAMED.contains(&parent)) =>
        {
            check(name)
        }
        Value::Array(items) => items.iter().try_for_each(|item| check_field(parent, key, item)),
        Value::Object(fields) if !FREE_FORM.contains(&key) => {
            fields.iter().try_for_each(|(inner, value)| check_field(key, inner, value))
        }
        _ => Ok(()),
    }
}

pub(super) fn check(name: &str) -> Result<()> {
    // A valid name may have been partly masked because it contained a secret.
    let without_masks = MASK.replace_all(name, "");
    let is_plain = without_masks.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));

    ensure!(is_plain && !name.starts_with('-'), "`{}` is not a valid object name", escaped(name));
    Ok(())
}
