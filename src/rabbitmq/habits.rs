//! What later versions of RabbitMQ refuse, or treat differently.
//!
//! Both tables are measured. The end-to-end test `applications::forecast` runs each habit on real
//! brokers from 3.13 to 4.3, and compares the settings that they accept. Only the row for
//! the settings of 3.13 is older than that test. Don't add a row from release notes alone:
//! those of 4.3 say that `x-queue-mode` is refused, but it isn't.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use super::versions::{Series, Version};

/// Something that clients, queues or policies rely on. `mqctl_habits.erl` finds them.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Deserialize,
    Serialize,
    JsonSchema,
    VariantArray,
)]
#[serde(rename_all = "camelCase")]
pub enum Habit {
    Mirroring,
    LargeMessages,
    UnlimitedRedelivery,
    SmallFrames,
    TransientQueue,
    MasterLocator,
    QueueVersionOne,
    OldAmqpAddress,
    GlobalPrefetch,
    StreamFilterSize,
    ConsumerTimeout,
}

/// What a newer RabbitMQ does about a habit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Treatment {
    /// The client gets an error.
    Refused,
    /// The client gets no error, but RabbitMQ behaves differently.
    Changed,
}

/// How a habit ends.
pub struct Ending {
    pub since: Version,
    pub treatment: Treatment,
    /// Completes a sentence that begins with "RabbitMQ 4.3".
    pub description: &'static str,
    pub advice: &'static str,
    pub exemption: Option<Exemption>,
}

/// A setting of rabbitmq.conf that keeps the old behavior.
#[derive(Clone, Copy)]
pub enum Exemption {
    /// `deprecated_features.permit.FEATURE = true`
    Permit(&'static str),
    /// Only the default of this setting has changed.
    Setting(&'static str),
}

impl Habit {
    pub fn ending(self) -> Ending {
        use Exemption::{Permit, Setting};
        use Treatment::{Changed, Refused};

        match self {
            Self::Mirroring => Ending {
                since: Version(Series(4, 0), 0),
                treatment: Refused,
                description: "refuses policies with `ha-mode`, and keeps only one copy of a \
                              mirrored queue",
                advice: "use quorum queues where you need copies, then remove the `ha-` keys from \
                         the policies",
                exemption: None,
            },
            Self::LargeMessages => Ending {
                since: Version(Series(4, 0), 0),
                treatment: Refused,
                description: "refuses messages above 16 MiB",
                advice: "send smaller messages, or keep the old limit with `max_message_size = \
                         134217728`",
                exemption: Some(Setting("max_message_size")),
            },
            Self::UnlimitedRedelivery => Ending {
                since: Version(Series(4, 0), 0),
                treatment: Changed,
                description: "drops or dead-letters a message that a quorum queue has redelivered \
                              20 times",
                advice: "give these queues a dead-letter exchange, or a policy with a higher \
                         `delivery-limit`",
                exemption: None,
            },
            Self::SmallFrames => Ending {
                since: Version(Series(4, 1), 0),
                treatment: Refused,
                description: "refuses connections with a `frame_max` below 8192",
                advice: "raise `frame_max` in the client; amqplib for Node.js does so since 0.10.7",
                exemption: None,
            },
            // Debian patches its package to permit these queues. The official image doesn't.
            Self::TransientQueue => Ending {
                since: Version(Series(4, 3), 0),
                treatment: Refused,
                description: "refuses queues that are neither durable nor exclusive",
                advice: "declare them as durable or exclusive",
                exemption: Some(Permit("transient_nonexcl_queues")),
            },
            Self::MasterLocator => Ending {
                since: Version(Series(4, 3), 0),
                treatment: Refused,
                description: "refuses new queues and policies with `queue-master-locator`",
                advice: "remove it, or use `queue-leader-locator` once the brokers run 4.0",
                exemption: Some(Permit("queue_master_locator")),
            },
            Self::QueueVersionOne => Ending {
                since: Version(Series(4, 3), 0),
                treatment: Refused,
                description: "refuses new queues with `x-queue-version: 1`",
                advice: "remove the argument",
                exemption: None,
            },
            Self::OldAmqpAddress => Ending {
                since: Version(Series(4, 3), 0),
                treatment: Refused,
                description: "refuses the old addresses of AMQP 1.0, such as `/amq/queue/NAME`",
                advice: "use `/queues/NAME` and `/exchanges/NAME/KEY` once the brokers run 4.0",
                exemption: Some(Permit("amqp_address_v1")),
            },
            Self::GlobalPrefetch => Ending {
                since: Version(Series(4, 3), 0),
                treatment: Changed,
                description: "applies a global prefetch to each consumer instead of its channel",
                advice: "set a prefetch for each consumer",
                exemption: Some(Permit("global_qos")),
            },
            // The first patch releases of 4.3 are known only from their source code.
            Self::StreamFilterSize => Ending {
                since: Version(Series(4, 3), 1),
                treatment: Refused,
                description: "refuses new queues with `x-stream-filter-size-bytes`, except for \
                              streams",
                advice: "remove the argument",
                exemption: None,
            },
            Self::ConsumerTimeout => Ending {
                since: Version(Series(4, 3), 2),
                treatment: Refused,
                description: "refuses `x-consumer-timeout` for classic queues, streams and their \
                              consumers",
                advice: "remove the argument, or use a quorum queue",
                exemption: None,
            },
        }
    }

    /// Whether an upgrade between these versions ends the habit, unless a setting exempts it.
    pub fn ends_between(self, from: Version, to: Version) -> bool {
        let since = self.ending().since;
        from < since && since <= to
    }
}

/// The settings with which a broker no longer starts, and the first series that lacks each. `*`
/// stands for a part that the user chooses. A setting with a value is fine with any other value.
pub const REMOVED_SETTINGS: [(Series, &[&str]); 4] = [
    (
        Series(3, 13),
        &["management.enable_uaa", "management.uaa_client_id", "management.uaa_location"],
    ),
    (
        Series(4, 0),
        &[
            "amqp1_0.convert_amqp091_headers_to_app_props",
            "amqp1_0.convert_app_props_to_amqp091_headers",
            "amqp1_0.default_user",
            "amqp1_0.default_vhost",
            "amqp1_0.protocol_strict_mode",
            "classic_queue.default_version = 1",
            "cluster_formation.randomized_startup_delay_range.max",
            "cluster_formation.randomized_startup_delay_range.min",
            "mqtt.default_pass",
            "mqtt.default_user",
        ],
    ),
    (
        Series(4, 1),
        &[
            "cluster_formation.etcd.ssl_options.dh",
            "cluster_formation.etcd.ssl_options.dhfile",
            "cluster_formation.etcd.ssl_options.fail_if_no_peer_cert",
        ],
    ),
    (
        Series(4, 2),
        &[
            "auth_http.ssl_options.cacerts.*",
            "auth_ldap.ssl_options.cacerts.*",
            "cluster_formation.consul.ssl_options.cacerts.*",
            "cluster_formation.etcd.ssl_options.cacerts.*",
            "definitions.tls.cacerts.*",
            "log.syslog.ssl_options.cacerts.*",
            "management.listener.ssl_opts.cacerts.*",
            "ssl_options.cacerts.*",
            "trust_store.ssl_options.cacerts.*",
        ],
    ),
];

/// Returns the series that has removed this setting, if that is `to` or an earlier one.
pub fn removal_of(key: &str, value: &str, to: Series) -> Option<Series> {
    let matches = |removed: &&str| match removed.split_once(" = ") {
        Some(setting) => setting == (key, value),
        None => removed.strip_suffix('*').map_or(*removed == key, |start| key.starts_with(start)),
    };
    let mut removals = REMOVED_SETTINGS.iter().filter(|(series, _)| *series <= to);
    removals.find(|(_, settings)| settings.iter().any(matches)).map(|(series, _)| *series)
}
