//! The definitions that RabbitMQ is known to refuse, and the plugins that some of them need. The
//! broker judges the rest, because any plugin can add exchange types and policy keys.
//!
//! Source: the registries of RabbitMQ 3.10.8, 4.0.5 and 4.3.6 (`rabbit_registry:register`,
//! `capabilities/0` of the queue types).

use crate::rabbitmq::versions::Series;

/// Whether RabbitMQ accepts a policy key, an exchange type or the component of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// mqctl knows no reason for a refusal.
    Yes,
    /// RabbitMQ accepts it if a plugin is enabled whose name contains `stem`. `plugin` is the one
    /// that mqctl suggests.
    Plugin { stem: &'static str, plugin: &'static str },
    /// RabbitMQ refuses it before this series.
    Added(Series),
    /// RabbitMQ refuses it since this series.
    Removed(Series),
    /// It is a typo, or belongs to a plugin that mqctl doesn't know.
    Unfamiliar,
}

const V3_11: Series = Series(3, 11);
const V4_0: Series = Series(4, 0);
const V4_1: Series = Series(4, 1);
const V4_3: Series = Series(4, 3);

/// The policy keys of mirrored queues, which RabbitMQ 4.0 removed.
const MIRRORING: [&str; 6] = [
    "ha-mode",
    "ha-params",
    "ha-sync-mode",
    "ha-sync-batch-size",
    "ha-promote-on-shutdown",
    "ha-promote-on-failure",
];

const FEDERATION: Support = Support::Plugin { stem: "federation", plugin: "rabbitmq_federation" };
const SHOVEL: Support = Support::Plugin { stem: "shovel", plugin: "rabbitmq_shovel" };
const SHARDING: Support = Support::Plugin { stem: "sharding", plugin: "rabbitmq_sharding" };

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

/// Returns whether RabbitMQ accepts runtime parameters of this component.
pub(super) fn component(name: &str) -> Support {
    match name {
        "shovel" => SHOVEL,
        "federation" | "federation-upstream" | "federation-upstream-set" => FEDERATION,
        _ => Support::Yes,
    }
}

pub(super) fn exchange_type(name: &str, series: Series) -> Support {
    let plugin = |stem, plugin| Support::Plugin { stem, plugin };
    match name {
        "x-modulus-hash" if series >= V4_3 => Support::Yes,
        "x-modulus-hash" => SHARDING,
        "x-consistent-hash" => plugin("consistent_hash", "rabbitmq_consistent_hash_exchange"),
        "x-delayed-message" => plugin("delayed_message", "rabbitmq_delayed_message_exchange"),
        "x-jms-topic" => plugin("jms_topic", "rabbitmq_jms_topic_exchange"),
        "x-random" => plugin("random_exchange", "rabbitmq_random_exchange"),
        "x-recent-history" => plugin("recent_history", "rabbitmq_recent_history_exchange"),
        "x-federation-upstream" => FEDERATION,
        "x-local-random" if series < V4_0 => Support::Added(V4_0),
        "direct" | "fanout" | "topic" | "headers" | "x-local-random" => Support::Yes,
        _ => Support::Unfamiliar,
    }
}

/// Returns the arguments that this queue type refuses, although other queue types accept them.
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
