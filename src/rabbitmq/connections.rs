//! Which users are connected to which virtual hosts. A change that affects such a client needs the
//! release's name.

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

/// The connections of a cluster. The default is unknown.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Connections(Option<Vec<Connection>>);

/// Asks one broker for the connections of its whole cluster.
pub(crate) fn list() -> Call<Connections> {
    Function::ListClients.without_input()
}

/// Closes the connections of these clients to one broker. The clients see the reason.
pub(crate) fn close(clients: &[&ClientId], reason: &str) -> Call {
    Function::CloseConnections.with(json!({"clients": clients, "reason": reason}))
}

impl Connections {
    pub(crate) fn count(&self) -> Option<usize> {
        self.0.as_ref().map(Vec::len)
    }

    /// Returns why these clients count as connected, or `None` if certainly none of them is.
    pub(crate) fn describe_use(&self, filter: &ClientFilter) -> Option<&'static str> {
        let Some(connections) = &self.0 else { return Some("clients may be connected") };
        let is_selected = |connection: &Connection| {
            filter.user.as_ref().is_none_or(|user| *user == connection.user)
                && filter.vhost.as_ref().is_none_or(|vhost| *vhost == connection.vhost)
        };
        connections.iter().any(is_selected).then_some("clients are connected")
    }
}

/// Returns whether the new pattern of a permission may refuse a name that the old one accepts.
/// Regular expressions cannot be compared, so only the obvious cases count as safe.
pub(crate) fn may_restrict(old: &str, new: &str) -> bool {
    old != new && !matches!(old, "" | "^$") && new != ".*"
}
