//! How an import can harm messages and connected clients.

use std::fmt;

use serde_json::Value;

use super::{Definitions, DefinitionsDocument, KINDS, Kind, access, known, left_out};
use crate::rabbitmq::connections::Connections;
use crate::rabbitmq::definitions::Identity;
use crate::rabbitmq::versions::{Series, Version};
use crate::text::printable::one_line;

/// What a broker does with a user's connections to a virtual host when their access to it changes.
///
/// A broker that closes them does so for every protocol, and even if the user gains access. The
/// triggers are importing a different permission, importing a new or different topic permission,
/// and deleting a permission. Passwords, tags, new permissions and unchanged entries don't count,
/// and neither does the `set_permissions/6` that mqctl calls directly.
///
/// Source: `close_connections_on_change` in `rabbit_auth_backend_internal`, and
/// `permission_deleted` in `rabbit_connection_tracking`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnPermissionChange {
    KeepsConnections,
    ClosesConnections,
    Unknown,
}

impl OnPermissionChange {
    /// Takes the version that a broker reports, or an image tag.
    pub(crate) fn of(version: Option<&str>) -> Self {
        const SINCE: [Version; 2] = [Version(Series(4, 3), 9), Version(Series(4, 4), 2)];

        match version.and_then(known::release) {
            Some(version) if known::has_arrived(&SINCE, version) => Self::ClosesConnections,
            Some(_) => Self::KeepsConnections,
            None => Self::Unknown,
        }
    }

    /// For the broker that made this export.
    pub(crate) fn of_exporter(exported: &DefinitionsDocument) -> Self {
        Self::of(exported.version())
    }

    /// What to tell the user, right after mentioning the clients.
    pub(crate) fn outcome(self) -> Option<&'static str> {
        match self {
            Self::KeepsConnections => None,
            Self::ClosesConnections => Some("RabbitMQ will disconnect them"),
            Self::Unknown => Some("RabbitMQ may disconnect them, depending on its version"),
        }
    }
}

/// The imported permissions and topic permissions that can affect a connected client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PermissionChanges(Vec<PermissionChange>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct PermissionChange {
    permission: Identity,
    may_restrict: bool,
    /// False if the brokers' permissions are unknown, so that they may already match.
    is_certain: bool,
}

impl PermissionChanges {
    /// The changes that importing all of `file` makes. `exported` is `None` if the brokers'
    /// definitions are unknown.
    pub(crate) fn of(file: &Definitions, exported: Option<&DefinitionsDocument>) -> Self {
        let mut changes = Self::default();
        for kind in KINDS.iter().filter(|kind| kind.is_permission()) {
            let index = exported.map(|exported| exported.index(kind));
            for entry in file.document.entries(kind.key) {
                match &index {
                    Some(index) => {
                        changes.add(kind, &entry, index.find(&kind.describe(&entry)).first());
                    }
                    None => changes.0.push(PermissionChange {
                        permission: kind.identify(&entry),
                        may_restrict: left_out::restricts(&entry),
                        is_certain: false,
                    }),
                }
            }
        }
        changes
    }

    pub(super) fn add(&mut self, kind: &Kind, desired: &Value, existing: Option<&Value>) {
        if access::replaces_access(kind, desired, existing) {
            self.0.push(PermissionChange {
                permission: kind.identify(desired),
                may_restrict: access::may_revoke_access(kind, desired, existing),
                is_certain: true,
            });
        }
    }

    /// Whether it matters who is connected.
    pub(crate) fn affect_clients(&self, broker: OnPermissionChange) -> bool {
        self.0.iter().any(|change| change.may_restrict || broker.outcome().is_some())
    }

    pub(crate) fn cut_offs(
        &self,
        broker: OnPermissionChange,
        connections: &Connections,
    ) -> Vec<CutOff> {
        self.0.iter().filter_map(|change| change.cut_off(broker, connections)).collect()
    }
}

impl PermissionChange {
    fn cut_off(&self, broker: OnPermissionChange, connections: &Connections) -> Option<CutOff> {
        let outcome = broker.outcome();
        let (harm, change) = match (self.may_restrict, outcome) {
            (true, _) => (ClientHarm::LostAccess, "may become more restrictive"),
            (false, None) => return None,
            (false, Some(_)) if self.is_certain => (ClientHarm::Disconnect, "will change"),
            (false, Some(_)) => (ClientHarm::Disconnect, "may change"),
        };
        let usage = connections.describe_use(&self.permission.clients()?)?;

        let mut warning = format!("{} {change}, and {usage}", self.permission.description);
        if let Some(outcome) = outcome {
            let condition = if self.is_certain { "" } else { "if it changes, " };
            warning.push_str(&format!("; {condition}{outcome}"));
        }
        Some(CutOff { harm, warning })
    }
}

/// A change that affects clients that are, or may be, connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CutOff {
    harm: ClientHarm,
    pub(crate) warning: String,
}

impl CutOff {
    /// Clients that aren't connected right now have the old password too.
    pub(super) fn by_password(user: &str) -> Self {
        let warning = format!("the current password for `{}` will stop working", one_line(user));
        Self { harm: ClientHarm::LostAccess, warning }
    }
}

/// From least to most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub(crate) enum ClientHarm {
    #[strum(to_string = "clients may be disconnected")]
    Disconnect,
    #[strum(to_string = "clients may lose access")]
    LostAccess,
}

/// Why the user has to confirm an import with the release name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    Clients(ClientHarm),
    /// A policy may delete messages. The import may affect clients as well.
    Messages(Option<ClientHarm>),
}

impl Harm {
    pub(crate) fn of(adds_limits: bool, cut_offs: &[CutOff]) -> Option<Self> {
        let clients = cut_offs.iter().map(|cut_off| cut_off.harm).max();
        if adds_limits { Some(Self::Messages(clients)) } else { clients.map(Self::Clients) }
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clients(clients) => clients.fmt(f),
            Self::Messages(None) => f.write_str("a policy may delete messages"),
            Self::Messages(Some(clients)) => write!(f, "{}, and {clients}", Self::Messages(None)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::OnPermissionChange::{self, ClosesConnections, KeepsConnections, Unknown};

    #[test]
    fn knows_which_versions_close_connections() {
        for (expected, versions) in [
            (KeepsConnections, &["3.8.19", "3.13.7", "4.2.9", "4.3.8", "4.4.0", "4.4.1"][..]),
            (ClosesConnections, &["4.3.9", "4.3.10", "4.3-management", "4.4.2", "4.5.0", "5.0.0"]),
            (Unknown, &["latest", "4.3.8+2.g1a2b3c", "1.2.3"]),
        ] {
            for version in versions {
                assert_eq!(OnPermissionChange::of(Some(version)), expected, "{version}");
            }
        }
        assert_eq!(OnPermissionChange::of(None), Unknown);
    }
}
