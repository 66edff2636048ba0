//! Fixes for what a definitions file sets on every boot. A change to the running brokers would only
//! last until the next restart.
//!
//! Source: RabbitMQ documentation, Definitions, "Definition Import at Node Boot Time".

use super::dispatch;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::live::boot_definitions::BootDefinitions;
use crate::text::mqctl;
use crate::text::printable::one_line;

/// The file is often a ConfigMap, so it gets a hash instead of the password.
pub(crate) fn set_password(snapshot: &Snapshot, file: &BootDefinitions, user: &str) -> Fix {
    let hash = mqctl!["ctl", snapshot.profile.name, "--", "hash_password"];
    let what = format!(
        "give the user `{}` that `password_hash` and no `password` in {}, and keep its tags",
        one_line(user),
        place(snapshot, file, "users")
    );
    Fix::inspect(hash)
        .note("the first command asks for the password and prints its hash")
        .then(dispatch::edit_file(snapshot, file, &what))
}

pub(crate) fn remove_connection_limit(snapshot: &Snapshot, file: &BootDefinitions) -> Fix {
    let place = place(snapshot, file, "vhosts");
    dispatch::edit_file(
        snapshot,
        file,
        &format!("remove the `max-connections` limit of 0 from {place}"),
    )
}

/// The `cloudpirates` chart has a value for each section of the file.
fn place(snapshot: &Snapshot, file: &BootDefinitions, section: &str) -> String {
    match &snapshot.records.chart {
        Some(source) if file.is_from_helm && source.has_value("definitions.enabled") => {
            let path = [&source.prefix[..], &["definitions".to_owned(), section.to_owned()]];
            format!("the value `{}`", path.concat().join("."))
        }
        Some(_) => format!("the value that becomes {file}"),
        None => file.to_string(),
    }
}
