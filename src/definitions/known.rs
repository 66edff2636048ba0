//! Definitions that RabbitMQ is known to reject or that require a plugin. Everything else is left
//! to the broker, because any plugin can add exchange types and policy keys.
//!
//! Source: the registries in RabbitMQ 3.10.8, 4.0.5 and 4.3.6 (`rabbit_registry:register`, and each
//! queue type's `capabilities/0`).

use crate::rabbitmq::plugins::LinkKind;
use crate::rabbitmq::versions::Series;

/// Whether RabbitMQ accepts a policy key, exchange type or parameter component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// Accepted, as far as mqctl knows.
    Yes,
    /// Requires `provider` to run. `plugin` is the one to suggest, which starts it.
    Plugin { provider: &'static str, plugin: &'static str },
    /// Rejected before this series.
    Added(Series),
    /// Rejected from this series on.
    Removed(Series),
    /// Either a typo or part of a plugin that mqctl doesn't know.
    Unknown,
}

const V3_11: Series = Series(3, 11);
const V4_0: Series = Series(4, 0);
const V4_1: Series = Series(4, 1);
const V4_3: Series = Series(4, 3);

/// The policy keys for mirrored queues, which RabbitMQ 4.0 removed.
const MIRRORING: [&str; 6] = [
    "ha-mode",
    "ha-params",
    "ha-sync-mode",
    "ha-sync-batch-size",
    "ha-promote-on-shutdown",
    "ha-promote-on-failure",
];

const FEDERATION: Support =
    Support::Plugin { provider: LinkKind::Federation.plugin(), plugin: "rabbitmq_federation" };
const SHOVEL: Support = plugin(LinkKind::Shovel.plugin());
const SHARDING: Support = plugin("rabbitmq_sharding");

const fn plugin(name: &'static str) -> Support {
    Support::Plugin { provider: name, plugin: name }
}

pub(super) fn policy_key(key: &str, series: Series) -> Support {
    match key {
        "federation-upstream" | "federation-upstream-set" | "federation-upstream-pattern" => {
            FEDERATION
        }
        "shards-per-node" | "routing-key" => SHARDING,
        "consumer-timeout" | "stream-filter-size-bytes" | "target-group-size" if series < V3_11 => {
            Support::Added(V3_11)
        }
        "consumer-disconnected-timeout" if series < V4_1 => Support::Added(V4_1),
        _ if key.starts_with("delayed-retry-") && series < V4_1 => Support::Added(V4_1),
        _ if MIRRORING.contains(&key) && series >= V4_0 => Support::Removed(V4_0),
        _ => Support::Yes,
    }
}

/// Returns whether RabbitMQ accepts runtime parameters for this component.
pub(super) fn component(name: &str) -> Support {
    match name {
        "shovel" => SHOVEL,
        "federation" | "federation-upstream" | "federation-upstream-set" => FEDERATION,
        _ => Support::Yes,
    }
}

pub(super) fn exchange_type(name: &str, series: Series) -> Support {
    match name {
        "x-modulus-hash" if series >= V4_3 => Support::Yes,
        "x-modulus-hash" => SHARDING,
        "x-consistent-hash" => plugin("rabbitmq_consistent_hash_exchange"),
        "x-delayed-message" => plugin("rabbitmq_delayed_message_exchange"),
        "x-jms-topic" => plugin("rabbitmq_jms_topic_exchange"),
        "x-random" => plugin("rabbitmq_random_exchange"),
        "x-recent-history" => plugin("rabbitmq_recent_history_exchange"),
        "x-federation-upstream" => FEDERATION,
        "x-local-random" if series < V4_0 => Support::Added(V4_0),
        "direct" | "fanout" | "topic" | "headers" | "x-local-random" => Support::Yes,
        _ => Support::Unknown,
    }
}

/// The plugin that provides an exchange type wherever it isn't built in.
pub(crate) fn exchange_plugin(name: &str) -> Option<&'static str> {
    match exchange_type(name, V4_0) {
        Support::Plugin { plugin, .. } => Some(plugin),
        _ => None,
    }
}

/// Returns the arguments that this queue type rejects but others accept.
pub(super) fn refused_arguments(queue_type: &str) -> &'static [&'static str] {
    match queue_type {
        "classic" => &[
            "x-max-in-memory-length",
            "x-max-in-memory-bytes",
            "x-delivery-limit",
            "x-quorum-initial-group-size",
            "x-dead-letter-strategy",
            "x-max-age",
            "x-stream-max-segment-size-bytes",
            "x-initial-cluster-size",
        ],
        "quorum" => &[
            "x-max-priority",
            "x-queue-mode",
            "x-queue-version",
            "x-queue-master-locator",
            "x-max-age",
            "x-stream-max-segment-size-bytes",
            "x-initial-cluster-size",
        ],
        "stream" => &[
            "x-expires",
            "x-message-ttl",
            "x-dead-letter-exchange",
            "x-dead-letter-routing-key",
            "x-max-length",
            "x-max-priority",
            "x-overflow",
            "x-queue-mode",
            "x-single-active-consumer",
            "x-delivery-limit",
        ],
        _ => &[],
    }
}
