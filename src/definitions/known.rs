//! Definitions that RabbitMQ is known to reject or that require a plugin. Everything else is left
//! to the broker, because any plugin can add exchange types and policy keys.
//!
//! Source: the registries in every RabbitMQ release from 3.8.19 to 4.4.2
//! (`rabbit_registry:register`, and each queue type's `capabilities/0`).

use crate::rabbitmq::plugins::LinkKind;
use crate::rabbitmq::versions::{OLDEST, Series, Version};

/// The newest series that these tables cover.
pub(super) const NEWEST: Series = Series(4, 4);

/// Whether RabbitMQ accepts a policy key, exchange type or parameter component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// Accepted, as far as mqctl knows.
    Yes,
    /// Requires `provider` to run. `plugin` is the one to suggest, which starts it.
    Plugin { provider: &'static str, plugin: &'static str },
    /// Rejected before this version.
    Added(Version),
    /// Rejected from this series on.
    Removed(Series),
    /// Rejected in operator policies, but not in regular ones.
    NotForOperators,
    /// Either a typo or part of a plugin that mqctl doesn't know.
    Unknown,
}

const fn v(major: u64, minor: u64, patch: u64) -> Version {
    Version(Series(major, minor), patch)
}

/// The releases that introduced something, oldest first. There's more than one if it was added to
/// several series in patch releases.
type Since = &'static [Version];

/// The policy keys that not every version accepts.
const POLICY_KEYS: [(&str, Since); 14] = [
    ("initial-cluster-size", &[v(3, 9, 0)]),
    ("max-age", &[v(3, 9, 0)]),
    ("queue-leader-locator", &[v(3, 9, 0)]),
    ("stream-max-segment-size-bytes", &[v(3, 9, 0)]),
    ("dead-letter-strategy", &[v(3, 10, 0)]),
    ("queue-version", &[v(3, 10, 0)]),
    ("consumer-timeout", &[v(3, 12, 0)]),
    ("stream-filter-size-bytes", &[v(3, 13, 0)]),
    ("target-group-size", &[v(3, 13, 0)]),
    ("consumer-disconnected-timeout", &[v(4, 3, 0)]),
    // 4.3.0 only accepts these three as queue arguments.
    ("delayed-retry-max", &[v(4, 3, 1)]),
    ("delayed-retry-min", &[v(4, 3, 1)]),
    ("delayed-retry-type", &[v(4, 3, 1)]),
    ("member-placement-tag", &[v(4, 4, 0)]),
];

/// The keys that operator policies got later than regular policies did.
const OPERATOR_KEYS: [(&str, Since); 6] = [
    ("ha-mode", &[v(3, 11, 10)]),
    ("ha-params", &[v(3, 11, 10)]),
    ("ha-sync-mode", &[v(3, 11, 15)]),
    ("queue-version", &[v(3, 11, 24), v(3, 12, 7)]),
    ("overflow", &[v(3, 12, 7)]),
    ("queue-master-locator", &[v(4, 0, 0)]),
];

/// The policy keys that no version accepts in an operator policy.
const NOT_FOR_OPERATORS: [&str; 20] = [
    "alternate-exchange",
    "consumer-disconnected-timeout",
    "consumer-timeout",
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "dead-letter-strategy",
    "federation-upstream",
    "federation-upstream-pattern",
    "federation-upstream-set",
    "ha-promote-on-failure",
    "ha-promote-on-shutdown",
    "ha-sync-batch-size",
    "initial-cluster-size",
    "max-age",
    "queue-leader-locator",
    "queue-mode",
    "routing-key",
    "shards-per-node",
    "stream-filter-size-bytes",
    "stream-max-segment-size-bytes",
];

/// The policy keys for mirrored queues, which RabbitMQ 4.0 removed.
const MIRRORING: [&str; 6] = [
    "ha-mode",
    "ha-params",
    "ha-sync-mode",
    "ha-sync-batch-size",
    "ha-promote-on-shutdown",
    "ha-promote-on-failure",
];

const CLASSIC: &str = "classic";
const QUORUM: &str = "quorum";
const STREAM: &str = "stream";

/// RabbitMQ checks arguments against the queue type from this version on.
const TYPED_ARGUMENTS: Since = &[v(3, 10, 0)];

/// Queue arguments, the types that support them, and since when the other types reject them. Until
/// then, RabbitMQ ignores them.
const ARGUMENTS: [(&str, &[&str], Since); 28] = [
    ("x-max-priority", &[CLASSIC], TYPED_ARGUMENTS),
    ("x-queue-master-locator", &[CLASSIC], TYPED_ARGUMENTS),
    ("x-queue-mode", &[CLASSIC], TYPED_ARGUMENTS),
    ("x-queue-version", &[CLASSIC], TYPED_ARGUMENTS),
    ("x-dead-letter-exchange", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-dead-letter-routing-key", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-expires", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-max-length", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-message-ttl", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-overflow", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-single-active-consumer", &[CLASSIC, QUORUM], TYPED_ARGUMENTS),
    ("x-dead-letter-strategy", &[QUORUM], TYPED_ARGUMENTS),
    ("x-delivery-limit", &[QUORUM], TYPED_ARGUMENTS),
    ("x-max-in-memory-bytes", &[QUORUM], TYPED_ARGUMENTS),
    ("x-max-in-memory-length", &[QUORUM], TYPED_ARGUMENTS),
    ("x-quorum-initial-group-size", &[QUORUM], TYPED_ARGUMENTS),
    ("x-consumer-disconnected-timeout", &[QUORUM], &[v(4, 3, 0)]),
    ("x-delayed-retry-max", &[QUORUM], &[v(4, 3, 0)]),
    ("x-delayed-retry-min", &[QUORUM], &[v(4, 3, 0)]),
    ("x-delayed-retry-type", &[QUORUM], &[v(4, 3, 0)]),
    ("x-consumer-timeout", &[QUORUM], &[v(4, 3, 2)]),
    ("x-member-placement-tag", &[QUORUM], &[v(4, 4, 0)]),
    ("x-queue-leader-locator", &[QUORUM, STREAM], TYPED_ARGUMENTS),
    ("x-initial-cluster-size", &[STREAM], TYPED_ARGUMENTS),
    ("x-max-age", &[STREAM], TYPED_ARGUMENTS),
    ("x-stream-max-segment-size-bytes", &[STREAM], TYPED_ARGUMENTS),
    ("x-stream-filter-size-bytes", &[STREAM], &[v(4, 2, 7), v(4, 3, 1)]),
    ("x-stream-initial-offset", &[STREAM], &[v(4, 4, 0)]),
];

/// The queue arguments that RabbitMQ acts on.
pub(super) fn queue_arguments() -> impl Iterator<Item = &'static str> {
    let for_all_types = ["x-queue-type", "x-max-length-bytes"];
    ARGUMENTS.iter().map(|(name, ..)| *name).chain(for_all_types)
}

const FEDERATION: Support =
    Support::Plugin { provider: LinkKind::Federation.plugin(), plugin: "rabbitmq_federation" };
const SHOVEL: Support = plugin(LinkKind::Shovel.plugin());
const SHARDING: Support = plugin("rabbitmq_sharding");

const fn plugin(name: &'static str) -> Support {
    Support::Plugin { provider: name, plugin: name }
}

/// Returns the RabbitMQ release that a version or image tag stands for. A number below any
/// supported series is taken to be a custom image's own.
pub(super) fn release(text: &str) -> Option<Version> {
    Version::parse(text).filter(|version| version.0 >= OLDEST.0)
}

/// Returns whether `version` has what the releases in `since` introduced, oldest first.
pub(super) fn has_arrived(since: &[Version], version: Version) -> bool {
    let in_series = since.iter().find(|first| first.0 == version.0);
    in_series.or(since.last()).is_none_or(|first| version >= *first)
}

fn added(since: Since, version: Version) -> Support {
    match since.iter().find(|first| **first > version) {
        Some(next) if !has_arrived(since, version) => Support::Added(*next),
        _ => Support::Yes,
    }
}

fn look_up(table: &[(&str, Since)], key: &str) -> Option<Since> {
    table.iter().find(|(other, _)| *other == key).map(|(_, since)| *since)
}

pub(super) fn policy_key(key: &str, version: Version) -> Support {
    match key {
        "federation-upstream" | "federation-upstream-set" | "federation-upstream-pattern" => {
            FEDERATION
        }
        "shards-per-node" | "routing-key" => SHARDING,
        _ if MIRRORING.contains(&key) && version >= v(4, 0, 0) => Support::Removed(Series(4, 0)),
        _ => added(look_up(&POLICY_KEYS, key).unwrap_or_default(), version),
    }
}

pub(super) fn operator_policy_key(key: &str, version: Version) -> Support {
    match (policy_key(key, version), look_up(&OPERATOR_KEYS, key)) {
        (removed @ Support::Removed(_), _) => removed,
        _ if NOT_FOR_OPERATORS.contains(&key) => Support::NotForOperators,
        (_, Some(since)) => added(since, version),
        (support, None) => support,
    }
}

/// Returns whether a policy's `apply-to` can have this value.
pub(super) fn policy_target(name: &str, version: Version) -> Support {
    match name {
        "all" | "queues" | "exchanges" => Support::Yes,
        "classic_queues" | "quorum_queues" | "streams" => added(const { &[v(3, 12, 0)] }, version),
        _ => Support::Unknown,
    }
}

pub(super) fn queue_type(name: &str, version: Version) -> Support {
    match name {
        CLASSIC | QUORUM => Support::Yes,
        STREAM => added(const { &[v(3, 9, 0)] }, version),
        _ => Support::Unknown,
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

pub(super) fn exchange_type(name: &str, version: Version) -> Support {
    match name {
        "x-modulus-hash" if version >= v(4, 3, 0) => Support::Yes,
        "x-modulus-hash" => SHARDING,
        "x-consistent-hash" => plugin("rabbitmq_consistent_hash_exchange"),
        "x-delayed-message" => plugin("rabbitmq_delayed_message_exchange"),
        "x-jms-topic" => plugin("rabbitmq_jms_topic_exchange"),
        "x-random" => plugin("rabbitmq_random_exchange"),
        "x-recent-history" => plugin("rabbitmq_recent_history_exchange"),
        "x-federation-upstream" => FEDERATION,
        "x-local-random" if version < v(4, 0, 0) => Support::Added(v(4, 0, 0)),
        "direct" | "fanout" | "topic" | "headers" | "x-local-random" => Support::Yes,
        _ => Support::Unknown,
    }
}

/// The plugin that provides an exchange type wherever it isn't built in.
pub(crate) fn exchange_plugin(name: &str) -> Option<&'static str> {
    match exchange_type(name, v(4, 0, 0)) {
        Support::Plugin { plugin, .. } => Some(plugin),
        _ => None,
    }
}

/// Returns whether RabbitMQ refuses to create a queue of this type with this argument.
pub(super) fn refuses_argument(queue_type: &str, key: &str, version: Version) -> bool {
    // 3.8 has a short list of its own, and 3.9 has none.
    if version < v(3, 9, 0) {
        return queue_type == QUORUM
            && matches!(key, "x-max-priority" | "x-message-ttl" | "x-queue-mode");
    }
    if key == "x-queue-leader-locator" && version >= v(4, 0, 0) {
        return false;
    }

    [CLASSIC, QUORUM, STREAM].contains(&queue_type)
        && ARGUMENTS.iter().any(|(argument, types, since)| {
            *argument == key && !types.contains(&queue_type) && has_arrived(since, version)
        })
}

/// Returns whether the brokers could have such a queue from before a RabbitMQ upgrade, even though
/// they refuse to create one now.
pub(super) fn once_ignored_argument(queue_type: &str, key: &str) -> bool {
    !refuses_argument(queue_type, key, TYPED_ARGUMENTS[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> Version {
        release(text).unwrap()
    }

    /// Each row has a word, the last release that rejects it, and the first that accepts it.
    #[track_caller]
    fn assert_added(support: fn(&str, Version) -> Support, rows: &[(&str, &str, &str)]) {
        for (word, last_without, first) in rows {
            let expected = Support::Added(version(first));
            assert_eq!(support(word, version(last_without)), expected, "{word}");
            assert_eq!(support(word, version(first)), Support::Yes, "{word}");
        }
    }

    #[test]
    fn dates_policy_keys() {
        assert_added(
            policy_key,
            &[
                ("initial-cluster-size", "3.8.35", "3.9.0"),
                ("max-age", "3.8.35", "3.9.0"),
                ("queue-leader-locator", "3.8.35", "3.9.0"),
                ("stream-max-segment-size-bytes", "3.8.35", "3.9.0"),
                ("dead-letter-strategy", "3.9.29", "3.10.0"),
                ("queue-version", "3.9.29", "3.10.0"),
                ("consumer-timeout", "3.11.28", "3.12.0"),
                ("stream-filter-size-bytes", "3.12.14", "3.13.0"),
                ("target-group-size", "3.12.14", "3.13.0"),
                ("consumer-disconnected-timeout", "4.2.9", "4.3.0"),
                ("delayed-retry-max", "4.3.0", "4.3.1"),
                ("delayed-retry-min", "4.3.0", "4.3.1"),
                ("delayed-retry-type", "4.3.0", "4.3.1"),
                ("member-placement-tag", "4.3.9", "4.4.0"),
            ],
        );
        assert_eq!(policy_key("delayed-retry-min", version("4.3-management")), Support::Yes);
    }

    #[test]
    fn dates_operator_policy_keys() {
        assert_added(
            operator_policy_key,
            &[
                ("ha-mode", "3.11.9", "3.11.10"),
                ("ha-params", "3.10.25", "3.11.10"),
                ("ha-sync-mode", "3.11.14", "3.11.15"),
                ("queue-version", "3.11.23", "3.11.24"),
                ("queue-version", "3.12.6", "3.12.7"),
                ("overflow", "3.12.6", "3.12.7"),
                ("target-group-size", "3.12.14", "3.13.0"),
                ("queue-master-locator", "3.13.7", "4.0.0"),
                ("delayed-retry-type", "4.3.0", "4.3.1"),
                ("member-placement-tag", "4.3.9", "4.4.0"),
            ],
        );

        let support = |key| operator_policy_key(key, version("4.4.2"));
        assert_eq!(support("ha-mode"), Support::Removed(Series(4, 0)));
        assert_eq!(support("consumer-timeout"), Support::NotForOperators);
        assert_eq!([support("max-length"), support("from-a-plugin")], [Support::Yes; 2]);
    }

    #[test]
    fn dates_policy_targets_and_types() {
        assert_added(policy_target, &[("quorum_queues", "3.11.28", "3.12.0")]);
        assert_added(queue_type, &[("stream", "3.8.35", "3.9.0")]);
        assert_added(exchange_type, &[("x-local-random", "3.13.7", "4.0.0")]);
    }

    #[test]
    fn dates_refused_arguments() {
        for (queue_type, key, accepted, refused) in [
            (QUORUM, "x-message-ttl", "3.10.0", "3.8.35"),
            (QUORUM, "x-max-priority", "3.9.29", "3.8.35"),
            (CLASSIC, "x-delivery-limit", "3.8.35", "3.10.0"),
            (STREAM, "x-max-length", "3.9.29", "3.10.0"),
            (STREAM, "x-queue-version", "3.9.29", "3.10.0"),
            (CLASSIC, "x-queue-leader-locator", "4.0.0", "3.13.7"),
            (QUORUM, "x-stream-filter-size-bytes", "4.2.6", "4.2.7"),
            (QUORUM, "x-stream-filter-size-bytes", "4.3.0", "4.3.1"),
            (CLASSIC, "x-delayed-retry-min", "4.2.9", "4.3.0"),
            (CLASSIC, "x-consumer-timeout", "4.3.1", "4.3.2"),
            (STREAM, "x-member-placement-tag", "4.3.9", "4.4.0"),
        ] {
            assert!(!refuses_argument(queue_type, key, version(accepted)), "{key} {accepted}");
            assert!(refuses_argument(queue_type, key, version(refused)), "{key} {refused}");
        }
    }
}
