//! Rejects a bundle with an object name that Kubernetes would not accept. Findings repeat these names in their fixes,
//! where even a quoted name could be a flag of kubectl. Pure.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::terminal::printable::escaped;
use crate::tools::kubectl::{self, objects};
use crate::tools::pattern::pattern;
use crate::tools::process::CommandOutput;

/// The fields that name another object.
const REFERENCES: [&str; 7] =
    ["claimName", "nodeName", "secretName", "serviceAccountName", "serviceName", "storageClassName", "volumeName"];
/// The fields whose `name` is that of an object or a container.
const NAMED: [&str; 5] = ["metadata", "containers", "initContainers", "containerStatuses", "initContainerStatuses"];
/// The fields whose keys the user chooses.
const FREE_FORM: [&str; 4] = ["annotations", "labels", "data", "managedFields"];

pub(super) fn check_reply(reply: &CommandOutput) -> Result<()> {
    // Events belong to all applications in the namespace, and no finding repeats their own names.
    let all = kubectl::items(reply);
    all.iter().filter(|object| objects::kind(object) != "Event").try_for_each(|object| check_field("", "", object))
}

fn check_field(parent: &str, key: &str, value: &Value) -> Result<()> {
    match value {
        Value::String(name) if REFERENCES.contains(&key) || (key == "name" && NAMED.contains(&parent)) => check(name),
        Value::Array(items) => items.iter().try_for_each(|item| check_field(parent, key, item)),
        Value::Object(fields) if !FREE_FORM.contains(&key) => {
            fields.iter().try_for_each(|(inner, value)| check_field(key, inner, value))
        }
        _ => Ok(()),
    }
}

pub(super) fn check(name: &str) -> Result<()> {
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
    // A name that contains a secret was masked.
    let is_masked = || is_plain(&pattern(r"\$\{MASKED[_0-9]*\}").replace_all(name, ""));
    ensure!(
        !name.starts_with('-') && (is_plain(name) || is_masked()),
        "`{}` is no name of a Kubernetes object",
        escaped(name)
    );
    Ok(())
}
