//! Exports, imports and deletes definitions.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::broker::{self, Call, Function};
use super::connections::ClientFilter;
use super::known_failure::KnownFailure;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::system::process::{CommandOutput, StdinPart, StdinSource};
use crate::text::Command;

/// Importing ten thousand quorum queues takes 261 seconds.
const LIMIT: Duration = Duration::from_secs(600);

/// Identifies one definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Identity {
    /// Its section in a definitions file, such as `queues`.
    pub kind: &'static str,
    /// The values of the fields that identify it, such as the virtual host and the name.
    pub names: Vec<String>,
    /// The arguments of a binding.
    pub arguments: Map<String, Value>,
    pub description: String,
}

impl Identity {
    /// Returns the clients that can fail without this entry. `None` if its use does not depend on
    /// connections.
    pub(crate) fn clients(&self) -> Option<ClientFilter> {
        let name = |position: usize| self.names.get(position).cloned();
        match self.kind {
            "users" => Some(ClientFilter { user: name(0), vhost: None }),
            "permissions" | "topic_permissions" => {
                Some(ClientFilter { user: name(1), vhost: name(0) })
            }
            "vhosts" | "exchanges" => Some(ClientFilter { user: None, vhost: name(0) }),
            _ => None,
        }
    }
}

/// Exports the definitions of the broker's cluster: users with password hashes, queues and
/// policies, but no messages.
pub fn export() -> Call<Value> {
    Function::ExportDefinitions.without_input().within(Duration::from_secs(60))
}

/// Returns the result of an [`export`] as unparsed JSON, because it can run to many megabytes.
pub(crate) fn exported_json(reply: &CommandOutput) -> Result<&str, Failure> {
    if reply.success() {
        return Ok(broker::answer(reply).unwrap_or_default());
    }

    let failure = broker::failure("export the definitions", reply);
    Err(match broker::refusal(reply).and_then(KnownFailure::of) {
        Some(KnownFailure::UnexportableParameter) => {
            let list = Command::new(["rabbitmqctl", "list_parameters"]);
            failure.hint(list.comment("in a pod, then use clear_parameter"))
        }
        Some(KnownFailure::MemoryLimit) => failure
            .hint("first raise the brokers' memory limit, in an upgrade that changes nothing else"),
        Some(KnownFailure::Recreating) => Failure { kind: ErrorKind::Mismatch, ..failure }
            .code(ErrorCode::Unfinished)
            .hint("`mqctl status` shows how to finish or abandon that"),
        _ => failure,
    })
}

/// Imports JSON definitions. `administrator` gets full access to each new virtual host, unless the
/// definitions set its permissions there. With `keeps_passwords`, existing users keep theirs. A
/// failure includes RabbitMQ's own reason.
pub fn import(
    definitions: impl StdinSource + 'static,
    administrator: Option<&str>,
    keeps_passwords: bool,
) -> Call {
    let input = json!({"administrator": administrator, "keepsPasswords": keeps_passwords});
    with_definitions(Function::ImportDefinitions.with(input), definitions)
}

/// How many brokers RabbitMQ was waiting for, if it skipped the queues and bindings of an
/// [`import`].
pub(crate) fn awaited_brokers(reply: &CommandOutput) -> Option<u32> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Imported {
        expected_brokers: Option<u32>,
    }

    broker::read::<Imported>(reply).ok()?.expected_brokers
}

/// The entry that makes an import fail.
#[derive(Debug, Deserialize)]
pub(crate) struct RefusedEntry {
    /// Its section in a definitions file, such as `queues`.
    pub(crate) kind: String,
    /// The zero-based index within that section.
    pub(crate) position: usize,
    pub(crate) reason: String,
}

/// Retries a rejected import piece by piece to find the offending entry. This replaces no password.
pub(crate) fn find_refused(definitions: impl StdinSource + 'static) -> Call<Option<RefusedEntry>> {
    with_definitions(Function::FindRefusedDefinition.without_input(), definitions)
}

fn with_definitions<T>(call: Call<T>, definitions: impl StdinSource + 'static) -> Call<T> {
    let source = StdinPart::Source(Arc::new(definitions));
    call.within(LIMIT).hiding("definitions", source)
}

/// Deletes the entries in reverse order. Fails on a queue with messages or consumers and on an
/// entry with connected clients, unless it's listed in `in_use`. Also fails on a virtual host that
/// still contains queues.
pub(crate) fn delete(entries: &[Identity], in_use: &[&Identity]) -> Call {
    let mut input = Vec::new();
    for entry in entries {
        let mut fields = json!(entry);
        fields["inUse"] = in_use.contains(&entry).into();
        fields["clients"] = json!(entry.clients());
        input.push(fields);
    }

    // Binding arguments can contain secrets.
    let input = StdinPart::hidden("definitions", Value::Array(input).to_string());
    Function::DeleteDefinitions.without_input().within(LIMIT).hiding("entries", input)
}
