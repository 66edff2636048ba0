//! The queue type used when a client declares a durable queue without specifying one.

use std::str::FromStr;

use super::{Profile, Warning};
use crate::chart::ChartRef;
use crate::rabbitmq::plugins;
use crate::system::conf;
use crate::system::parse_error::ParseError;

/// Both the profile field and the built-in chart value it maps to.
pub(crate) const KEY: &str = "defaultQueueType";

pub(super) const EXPECTED: &str = "`classic` or `quorum`";

/// What clients will notice when their queues become quorum queues.
pub(crate) const QUORUM_EFFECTS: &str = "quorum queues reject `x-max-priority` and global prefetch; on RabbitMQ 4, they drop a \
     message after 20 redeliveries unless a dead-letter exchange is set";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DefaultQueueType {
    /// RabbitMQ's own default.
    Classic,
    Quorum,
}

impl DefaultQueueType {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Quorum => "quorum",
        }
    }
}

impl FromStr for DefaultQueueType {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text {
            "classic" => Ok(Self::Classic),
            "quorum" => Ok(Self::Quorum),
            _ => Err(ParseError(EXPECTED.to_owned())),
        }
    }
}

/// The queue type set by these rabbitmq.conf lines.
pub(crate) fn in_configuration(lines: &str) -> Option<&str> {
    let last = conf::settings(lines).filter(|it| it.key == "default_queue_type").last()?;
    last.value.split_whitespace().next()
}

impl Profile {
    /// The queue type the profile selects for the built-in chart. If there is none, the release
    /// keeps its current type.
    pub(crate) fn default_queue_type(&self) -> Option<DefaultQueueType> {
        if self.chart != ChartRef::Builtin {
            return None;
        }
        self.values.get(KEY)?.as_str()?.parse().ok()
    }
}

/// Warns about combining quorum queues with MQTT. Seen on 4.0.5 and 4.3.6.
pub(super) fn mqtt_warning(profile: &Profile) -> Option<Warning> {
    let is_quorum = profile.default_queue_type() == Some(DefaultQueueType::Quorum);
    let has_mqtt =
        profile.builtin_plugins().iter().any(|plugin| plugins::starts(plugin, "rabbitmq_mqtt"));
    if !is_quorum || !has_mqtt {
        return None;
    }

    let text =
        "with `quorum`, the brokers reject MQTT subscriptions that use QoS 1 and a clean session";
    Some(Warning { path: KEY.to_owned(), text: text.to_owned() })
}
