//! Whether a name that was refused or not found exists, according to a broker.

use std::fmt;

use crate::profile::errors::nearest;
use crate::rabbitmq::BrokerStatus;

/// With more names than this, a list wouldn't help anyone spot the right one.
const MAX_LISTED: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, strum::Display)]
pub(crate) enum NameKind {
    #[strum(to_string = "user")]
    User,
    #[strum(to_string = "virtual host")]
    VirtualHost,
    #[strum(to_string = "exchange type")]
    ExchangeType,
    /// A plugin exists if the image has it, whether or not it's enabled.
    #[strum(to_string = "plugin")]
    Plugin,
    #[strum(to_string = "client port")]
    Port,
}

/// Displays as a line of evidence.
pub(crate) struct Lookup {
    kind: NameKind,
    name: String,
    existing: Vec<String>,
}

impl NameKind {
    /// Returns `None` if the broker didn't report these names, or if `name` isn't an ordinary one.
    pub(crate) fn look_up(self, name: &str, status: &BrokerStatus) -> Option<Lookup> {
        let existing = match self {
            Self::User => status.names.as_ref()?.users.clone(),
            Self::VirtualHost => status.names.as_ref()?.vhosts.clone(),
            Self::ExchangeType => status.names.as_ref()?.exchange_types.clone(),
            Self::Plugin => status.names.as_ref()?.plugins.clone(),
            Self::Port => {
                let open = status.listeners.as_ref()?.open.iter();
                let for_clients = open.filter(|it| it.protocol.as_deref() != Some("clustering"));
                Some(for_clients.map(|it| it.port.to_string()).collect())
            }
        }?;
        is_ordinary(name).then(|| Lookup { kind: self, name: name.to_owned(), existing })
    }
}

/// Anyone can send any text as a name, and the log may have garbled it or had a secret masked in it.
/// Such a name proves nothing, and isn't worth repeating.
fn is_ordinary(name: &str) -> bool {
    (1..=80).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@/%".contains(c))
}

impl Lookup {
    pub(crate) fn exists(&self) -> bool {
        self.existing.contains(&self.name)
    }
}

impl fmt::Display for Lookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, existing } = self;
        let holder = if *kind == NameKind::Plugin { "the image has" } else { "RabbitMQ has" };
        if self.exists() {
            return write!(f, "{holder} the {kind} `{name}`");
        }
        write!(f, "{holder} no {kind} `{name}`")?;

        let others: Vec<&str> =
            existing.iter().map(String::as_str).filter(|it| is_ordinary(it)).collect();
        if let Some(closest) = nearest(name, &others) {
            write!(f, "; the closest is `{closest}`")
        } else if (1..=MAX_LISTED).contains(&others.len()) {
            write!(f, "; it has `{}`", others.join("`, `"))
        } else {
            Ok(())
        }
    }
}
