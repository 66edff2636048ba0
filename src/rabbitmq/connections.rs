//! Which users are connected to which virtual hosts. A change that affects a connected client must
//! be confirmed with the release name.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::broker::{Call, Function};
use super::traffic::ClientId;

/// Selects connections. `None` selects every user, or every virtual host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ClientFilter {
    pub(crate) user: Option<String>,
    pub(crate) vhost: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Connection {
    user: String,
    vhost: String,
}

/// A cluster's connections. The default value means that they're unknown.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Connections(Option<Vec<Connection>>);

/// Asks one broker for all connections in its cluster.
pub(crate) fn list() -> Call<Connections> {
    Function::ListClients.without_input()
}

/// Closes these clients' connections to one broker. The clients see the reason.
pub(crate) fn close(clients: &[&ClientId], reason: &str) -> Call {
    Function::CloseConnections.with(json!({"clients": clients, "reason": reason}))
}

impl Connections {
    pub(crate) fn count(&self) -> Option<usize> {
        self.0.as_ref().map(Vec::len)
    }

    /// Returns why these clients count as connected, or `None` if they definitely aren't.
    pub(crate) fn describe_use(&self, filter: &ClientFilter) -> Option<&'static str> {
        let Some(connections) = &self.0 else { return Some("clients may be connected") };
        let is_selected = |connection: &Connection| {
            filter.user.as_ref().is_none_or(|user| *user == connection.user)
                && filter.vhost.as_ref().is_none_or(|vhost| *vhost == connection.vhost)
        };
        connections.iter().any(is_selected).then_some("clients are connected")
    }
}

/// Returns whether a new permission pattern might reject a name that the old one accepts. Regular
/// expressions can't be compared, so only the obvious cases count as safe.
pub(crate) fn may_restrict(old: &str, new: &str) -> bool {
    old != new && !matches!(old, "" | "^$") && new != ".*"
}
