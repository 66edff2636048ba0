//! Rejects a bundle with an object name that Kubernetes would not accept. Findings repeat these
//! names in their fixes, where even a quoted name could be a flag of kubectl.

use std::sync::LazyLock;

use anyhow::{Result, ensure};
use regex::Regex;
use serde_json::Value;

use crate::kube::{kubectl, objects};
use crate::system::pattern::pattern;
use crate::system::process::CommandOutput;
use crate::text::printable::escaped;

/// The fields that name another object.
const REFERENCES: [&str; 7] = [
    "claimName",
    "nodeName",
    "secretName",
    "serviceAccountName",
    "serviceName",
    "storageClassName",
    "volumeName",
];
/// The fields whose `name` is that of an object or a container.
const NAMED: [&str; 5] =
    ["metadata", "containers", "initContainers", "containerStatuses", "initContainerStatuses"];
/// The fields whose keys the user chooses.
const FREE_FORM: [&str; 4] = ["annotations", "labels", "data", "managedFields"];

static MASK: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{MASKED[_0-9]*\}"));

pub(super) fn check_reply(reply: &CommandOutput) -> Result<()> {
    for object in kubectl::items(reply) {
        // Events belong to all applications in the namespace, and no finding repeats their own
        // names.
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
    // A name that contains a secret was masked.
    let without_masks = MASK.replace_all(name, "");
    let is_plain = without_masks.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));

    ensure!(
        is_plain && !name.starts_with('-'),
        "`{}` is no name of a Kubernetes object",
        escaped(name)
    );
    Ok(())
}
