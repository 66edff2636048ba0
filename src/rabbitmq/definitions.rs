//! Exports, imports and deletes definitions.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::broker::{self, Call, Function};
use super::connections::ClientFilter;
use crate::error::Failure;
use crate::system::process::{CommandOutput, StdinPart, StdinSource};
use crate::text::Command;

/// Importing ten thousand quorum queues takes 261 seconds.
const LIMIT: Duration = Duration::from_secs(600);

/// Identifies one definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Identity {
    /// The key of its kind in a definitions file, such as `queues`.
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

/// Returns the answer to an [`export`] as unparsed JSON, because it can be many megabytes long.
pub(crate) fn exported_json(reply: &CommandOutput) -> Result<&str, Failure> {
    if reply.success() {
        return Ok(broker::answer(reply).unwrap_or_default());
    }

    let failure = broker::failure("export the definitions", reply);
    if broker::refusal(reply).is_some_and(|reason| reason.contains("fails at a parameter")) {
        let list = Command::new(["rabbitmqctl", "list_parameters"]);
        return Err(failure.hint(list.comment("in a pod; then clear_parameter")));
    }
    Err(failure)
}

/// The source provides the definitions as JSON. `administrator` gets full access to each new virtual
/// host for which they give it no permissions. A failure contains RabbitMQ's own reason.
pub fn import(definitions: impl StdinSource + 'static, administrator: Option<&str>) -> Call {
    let call = Function::ImportDefinitions.with(json!({"administrator": administrator}));
    with_definitions(call, definitions)
}

/// The entry at which an import fails.
#[derive(Debug, Deserialize)]
pub(crate) struct RefusedEntry {
    /// The key of its kind in a definitions file, such as `queues`.
    pub(crate) kind: String,
    /// Counted from 0 within its kind.
    pub(crate) position: usize,
    pub(crate) reason: String,
}

/// Repeats a refused import in parts.
pub(crate) fn find_refused(definitions: impl StdinSource + 'static) -> Call<Option<RefusedEntry>> {
    with_definitions(Function::FindRefusedDefinition.without_input(), definitions)
}

fn with_definitions<T>(call: Call<T>, definitions: impl StdinSource + 'static) -> Call<T> {
    let source = StdinPart::Source(Arc::new(definitions));
    call.within(LIMIT).hiding("definitions", source)
}

/// Deletes the entries, last one first. Fails at a queue with messages or consumers and at an entry
/// with connected clients, unless it is in `in_use`. Also fails at a virtual host that still has
/// queues.
pub(crate) fn delete(entries: &[Identity], in_use: &[&Identity]) -> Call {
    let mut input = Vec::new();
    for entry in entries {
        let mut fields = json!(entry);
        fields["inUse"] = in_use.contains(&entry).into();
        fields["clients"] = json!(entry.clients());
        input.push(fields);
    }

    // The arguments of a binding can contain secrets.
    let input = StdinPart::hidden("definitions", Value::Array(input).to_string());
    Function::DeleteDefinitions.without_input().within(LIMIT).hiding("entries", input)
}
