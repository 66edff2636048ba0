//! The plugins that ship with RabbitMQ, and what enabling each one starts.
//!
//! Source: the `.app` files in RabbitMQ 3.10.8 to 4.3.6. `scripts/rabbitmq-names` reports any plugin
//! that's missing here.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub(crate) const LDAP: &str = "rabbitmq_auth_backend_ldap";

pub(crate) struct Plugin {
    pub(crate) name: &'static str,
    /// The plugins that start along with this one.
    dependencies: &'static [&'static str],
    /// Whether a migration carries it over. The others are up to the chart, mqctl or another plugin.
    pub(crate) is_feature: bool,
}

/// No version since 3.10 has dropped a plugin.
pub(crate) const BUNDLED: &[Plugin] = &[
    feature("rabbitmq_amqp1_0", &[]),
    support("rabbitmq_amqp_client", &[]),
    feature("rabbitmq_auth_backend_cache", &[]),
    feature("rabbitmq_auth_backend_http", &[]),
    feature("rabbitmq_auth_backend_internal_loopback", &[]),
    feature("rabbitmq_auth_backend_ldap", &[]),
    feature("rabbitmq_auth_backend_oauth2", &[]),
    feature("rabbitmq_auth_mechanism_ssl", &[]),
    support("rabbitmq_aws", &[]),
    feature("rabbitmq_consistent_hash_exchange", &[]),
    feature("rabbitmq_event_exchange", &[]),
    feature("rabbitmq_exchange_federation", &["rabbitmq_federation_common"]),
    feature("rabbitmq_federation", &["rabbitmq_exchange_federation", "rabbitmq_queue_federation"]),
    support("rabbitmq_federation_common", &[]),
    feature("rabbitmq_federation_management", &["rabbitmq_federation", "rabbitmq_management"]),
    feature("rabbitmq_federation_prometheus", &["rabbitmq_federation", "rabbitmq_prometheus"]),
    feature("rabbitmq_jms_topic_exchange", &[]),
    support("rabbitmq_management", &["rabbitmq_management_agent", "rabbitmq_web_dispatch"]),
    support("rabbitmq_management_agent", &[]),
    feature("rabbitmq_mqtt", &[]),
    support("rabbitmq_peer_discovery_aws", &["rabbitmq_aws", "rabbitmq_peer_discovery_common"]),
    support("rabbitmq_peer_discovery_common", &[]),
    support("rabbitmq_peer_discovery_consul", &["rabbitmq_peer_discovery_common"]),
    support("rabbitmq_peer_discovery_etcd", &["rabbitmq_peer_discovery_common"]),
    support("rabbitmq_peer_discovery_k8s", &["rabbitmq_peer_discovery_common"]),
    support("rabbitmq_prelaunch", &[]),
    support("rabbitmq_prometheus", &["rabbitmq_management_agent", "rabbitmq_web_dispatch"]),
    feature("rabbitmq_queue_federation", &["rabbitmq_federation_common"]),
    feature("rabbitmq_random_exchange", &[]),
    feature("rabbitmq_recent_history_exchange", &[]),
    feature("rabbitmq_sharding", &[]),
    support("rabbitmq_shovel", &[]),
    feature("rabbitmq_shovel_management", &["rabbitmq_shovel", "rabbitmq_management"]),
    feature("rabbitmq_shovel_prometheus", &["rabbitmq_shovel", "rabbitmq_prometheus"]),
    feature("rabbitmq_stomp", &[]),
    feature("rabbitmq_stream", &["rabbitmq_stream_common"]),
    support("rabbitmq_stream_common", &[]),
    feature("rabbitmq_stream_management", &["rabbitmq_stream", "rabbitmq_management"]),
    feature("rabbitmq_top", &["rabbitmq_management"]),
    feature("rabbitmq_tracing", &["rabbitmq_management"]),
    feature("rabbitmq_trust_store", &[]),
    support("rabbitmq_web_dispatch", &[]),
    feature("rabbitmq_web_mqtt", &["rabbitmq_mqtt"]),
    support("rabbitmq_web_mqtt_examples", &["rabbitmq_web_mqtt"]),
    feature("rabbitmq_web_stomp", &["rabbitmq_stomp"]),
    support("rabbitmq_web_stomp_examples", &["rabbitmq_web_stomp"]),
];

const fn feature(name: &'static str, dependencies: &'static [&'static str]) -> Plugin {
    Plugin { name, dependencies, is_feature: true }
}

const fn support(name: &'static str, dependencies: &'static [&'static str]) -> Plugin {
    Plugin { name, dependencies, is_feature: false }
}

pub(crate) fn find(name: &str) -> Option<&'static Plugin> {
    BUNDLED.iter().find(|plugin| plugin.name == name)
}

pub(crate) fn is_bundled(name: &str) -> bool {
    find(name).is_some()
}

/// Whether `wanted` runs once `enabled` is enabled, either as that plugin or as a dependency.
pub(crate) fn starts(enabled: &str, wanted: &str) -> bool {
    let dependencies = find(enabled).map_or(&[][..], |plugin| plugin.dependencies);
    enabled == wanted || dependencies.iter().any(|dependency| starts(dependency, wanted))
}

/// Whether enabling the plugin lets a broker take messages from other clusters.
pub(crate) fn starts_links(enabled: &str) -> bool {
    [LinkKind::Shovel, LinkKind::Federation].iter().any(|kind| starts(enabled, kind.plugin()))
}

/// Parses an `enabled_plugins` file, or names separated by commas or spaces.
pub(crate) fn parse_list(list: &str) -> BTreeSet<String> {
    let without_comments = list.lines().filter_map(|line| line.split('%').next());
    without_comments.flat_map(words).map(str::to_owned).collect()
}

/// Splits text at every character that can't be part of a plugin's name.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, strum::Display)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(crate) enum LinkKind {
    Shovel,
    Federation,
}

impl LinkKind {
    /// The plugin that all links of this kind depend on. Federation was split into several plugins,
    /// and the table treats older versions as if they had the same parts.
    pub(crate) const fn plugin(self) -> &'static str {
        match self {
            Self::Shovel => "rabbitmq_shovel",
            Self::Federation => "rabbitmq_federation_common",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shovel_and_federation_plugin_starts_links() {
        for Plugin { name, dependencies, .. } in BUNDLED {
            let sounds_like_it = name.contains("shovel") || name.contains("federation");
            assert_eq!(starts_links(name), sounds_like_it, "{name}");
            assert!(dependencies.iter().all(|dependency| is_bundled(dependency)), "{name}");
        }
    }
}
