//! What later RabbitMQ versions refuse or treat differently.
//!
//! Both tables are based on measurements. The end-to-end test `applications::forecast` tries each
//! habit on real brokers from 3.13 to 4.3, and compares the settings that they accept. Only the
//! 3.13 settings row predates that test. Don't add a row based on release notes alone: the 4.3
//! notes say that `x-queue-mode` is refused, but it isn't.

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
pub enum Effect {
    /// The client gets an error.
    Refused,
    /// The client gets no error, but RabbitMQ behaves differently.
    Changed,
}

/// When and how a habit stops working.
pub struct BreakingChange {
    pub since: Version,
    pub effect: Effect,
    /// Completes a sentence that begins with "RabbitMQ 4.3".
    pub description: &'static str,
    pub advice: &'static str,
    pub exemption: Option<Exemption>,
}

/// A rabbitmq.conf setting that keeps the old behavior.
#[derive(Clone, Copy)]
pub enum Exemption {
    /// `deprecated_features.permit.FEATURE = true`
    Permit(&'static str),
    /// Only the default of this setting has changed.
    Setting(&'static str),
}

impl Habit {
    pub fn breaking_change(self) -> BreakingChange {
        use Effect::{Changed, Refused};
        use Exemption::{Permit, Setting};

        match self {
            Self::Mirroring => BreakingChange {
                since: Version(Series(4, 0), 0),
                effect: Refused,
                description: "refuses policies with `ha-mode`, and keeps only one copy of a \
                              mirrored queue",
                advice: "use quorum queues where you need replication, then remove the `ha-` \
                     keys from the policies",
                exemption: None,
            },
            Self::LargeMessages => BreakingChange {
                since: Version(Series(4, 0), 0),
                effect: Refused,
                description: "refuses messages larger than 16 MiB",
                advice: "send smaller messages, or keep the old limit with `max_message_size = \
                         134217728`",
                exemption: Some(Setting("max_message_size")),
            },
            Self::UnlimitedRedelivery => BreakingChange {
                since: Version(Series(4, 0), 0),
                effect: Changed,
                description: "drops a message that a quorum queue has redelivered 20 times",
                advice: "give these queues a dead-letter exchange, or a policy with a higher \
                         `delivery-limit`",
                exemption: None,
            },
            Self::SmallFrames => BreakingChange {
                since: Version(Series(4, 1), 0),
                effect: Refused,
                description: "refuses connections with a `frame_max` below 8192",
                advice: "raise `frame_max` in the client; with amqplib for Node.js, upgrade to \
                     0.10.7 or later",
                exemption: None,
            },
            // Debian patches its package to permit these queues. The official image doesn't.
            Self::TransientQueue => BreakingChange {
                since: Version(Series(4, 3), 0),
                effect: Refused,
                description: "refuses queues that are neither durable nor exclusive",
                advice: "declare them as durable or exclusive",
                exemption: Some(Permit("transient_nonexcl_queues")),
            },
            Self::MasterLocator => BreakingChange {
                since: Version(Series(4, 3), 0),
                effect: Refused,
                description: "refuses new queues and policies with `queue-master-locator`",
                advice: "remove it, or use `queue-leader-locator` once the brokers are on 4.0",
                exemption: Some(Permit("queue_master_locator")),
            },
            Self::QueueVersionOne => BreakingChange {
                since: Version(Series(4, 3), 0),
                effect: Refused,
                description: "refuses new queues with `x-queue-version: 1`",
                advice: "remove the argument",
                exemption: None,
            },
            Self::OldAmqpAddress => BreakingChange {
                since: Version(Series(4, 3), 0),
                effect: Refused,
                description: "refuses old-style AMQP 1.0 addresses, such as `/amq/queue/NAME`",
                advice: "use `/queues/NAME` and `/exchanges/NAME/KEY` once the brokers are on 4.0",
                exemption: Some(Permit("amqp_address_v1")),
            },
            Self::GlobalPrefetch => BreakingChange {
                since: Version(Series(4, 3), 0),
                effect: Changed,
                description: "applies a global prefetch per consumer instead of per channel",
                advice: "set a per-consumer prefetch",
                exemption: Some(Permit("global_qos")),
            },
            // The early 4.3 patch releases were only checked against their source code.
            Self::StreamFilterSize => BreakingChange {
                since: Version(Series(4, 3), 1),
                effect: Refused,
                description: "refuses new queues with `x-stream-filter-size-bytes`, except for \
                              streams",
                advice: "remove the argument",
                exemption: None,
            },
            Self::ConsumerTimeout => BreakingChange {
                since: Version(Series(4, 3), 2),
                effect: Refused,
                description: "refuses `x-consumer-timeout` for classic queues, streams and their \
                              consumers",
                advice: "remove the argument, or use a quorum queue",
                exemption: None,
            },
        }
    }

    /// Whether an upgrade between these versions breaks the habit, ignoring exemptions.
    pub fn breaks_between(self, from: Version, to: Version) -> bool {
        let since = self.breaking_change().since;
        from < since && since <= to
    }
}

/// Settings that keep a broker from starting, grouped by the series that removed them. `*` stands
/// for a user-chosen part. If an entry includes a value, other values are fine.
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

/// Returns the series that removed this setting, if that is `to` or earlier.
pub fn removal_of(key: &str, value: &str, to: Series) -> Option<Series> {
    let matches = |removed: &&str| match removed.split_once(" = ") {
        Some(setting) => setting == (key, value),
        None => removed.strip_suffix('*').map_or(*removed == key, |start| key.starts_with(start)),
    };
    let mut removals = REMOVED_SETTINGS.iter().filter(|(series, _)| *series <= to);
    removals.find(|(_, settings)| settings.iter().any(matches)).map(|(series, _)| *series)
}
