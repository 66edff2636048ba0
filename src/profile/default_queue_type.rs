//! The type of durable queues that clients declare without one.

use std::str::FromStr;

use super::{Profile, Warning};
use crate::chart::ChartRef;
use crate::system::conf;
use crate::system::units::ParseError;

/// The field of the profile, and the value of the built-in chart that it stands for.
pub(crate) const KEY: &str = "defaultQueueType";

pub(super) const EXPECTED: &str = "`classic` or `quorum`";

/// What clients notice if their queues become quorum queues.
pub(crate) const QUORUM_EFFECTS: &str = "quorum queues refuse `x-max-priority` and a global \
    prefetch; on RabbitMQ 4 they drop a message after 20 redeliveries, unless it has a dead-letter \
    exchange";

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

/// The type that these lines of rabbitmq.conf set.
pub(crate) fn in_configuration(lines: &str) -> Option<&str> {
    let last = conf::settings(lines).filter(|it| it.key == "default_queue_type").last()?;
    last.value.split_whitespace().next()
}

impl Profile {
    /// The type that the profile chooses for the built-in chart. Without one, a release keeps its
    /// type.
    pub(crate) fn default_queue_type(&self) -> Option<DefaultQueueType> {
        if self.chart != ChartRef::Builtin {
            return None;
        }
        self.values.get(KEY)?.as_str()?.parse().ok()
    }
}

/// Warns about quorum together with MQTT. Seen on 4.0.5 and 4.3.6.
pub(super) fn mqtt_warning(profile: &Profile) -> Option<Warning> {
    let is_quorum = profile.default_queue_type() == Some(DefaultQueueType::Quorum);
    let has_mqtt = profile.builtin_plugins().iter().any(|plugin| plugin.contains("mqtt"));
    if !is_quorum || !has_mqtt {
        return None;
    }

    let text = "with quorum, the brokers refuse MQTT subscriptions with QoS 1 and a clean session";
    Some(Warning { path: KEY.to_owned(), text: text.to_owned() })
}
