//! Compares two brokers' settings. Any difference that isn't known to be harmless is breaking.
//!
//! In the tables, a name also covers the settings nested in it, and `*` stands for any application.

use std::collections::BTreeSet;

use crate::diagnosis::forecast::compatibility::restrictions;
use crate::operations::deploy::omission::Omission;
use crate::rabbitmq::effective::{EffectiveSetup, Environment, SettingValue};
use crate::rabbitmq::service_level::Restriction;

const IGNORED: &[&str] = &[
    // These only matter for a broker without data.
    "rabbit.cluster_formation",
    "rabbit.cluster_nodes",
    "rabbit.default_user",
    "rabbit.default_pass",
    "rabbit.default_user_tags",
    "rabbit.default_permissions",
    "rabbit.forced_feature_flags_on_init",
    // A trial broker imports nothing.
    "rabbit.definitions",
    "*.load_definitions",
    // Logging.
    "rabbit.log",
    "rabbit.trace_vhosts",
    "rabbitmq_management.http_log_dir",
    // RabbitMQ or the chart derives these from the plugins and the pod's network.
    "amqp_client.gen_server_call_timeout",
    "rabbit.collect_statistics",
    "rabbit.initial_SSL_options",
    "osiris.replica_ip_address_family",
    "osiris.replication_client_ssl_options",
    "osiris.replication_server_ssl_options",
    // Setting any other socket option drops this one.
    "rabbit.tcp_listen_options.exit_on_close",
    // These can be written in many ways, so the resulting listeners and thresholds are compared.
    "*.tcp_listeners",
    "*.ssl_listeners",
    "*.tcp_config.ip",
    "*.tcp_config.port",
    "*.ssl_config.ip",
    "*.ssl_config.port",
    "rabbitmq_management.listener.ip",
    "rabbitmq_management.listener.port",
    "rabbit.disk_free_limit",
    "rabbit.total_memory_available_override_value",
    "rabbit.vm_memory_high_watermark",
    // Other versions' names for the deliberate changes below.
    "rabbit.queue_master_locator",
    "rabbit.quorum_wal_max_size_bytes",
];

/// The built-in chart makes its own choice, which clients don't depend on.
const DELIBERATE: &[&str] =
    &["rabbit.cluster_partition_handling", "rabbit.queue_leader_locator", "ra.wal_max_size_bytes"];

/// Each broker has its own value, so only a missing one is a difference.
const PER_BROKER: &[&str] = &[
    "rabbitmq_stream.advertised_host",
    "rabbitmq_stream.advertised_port",
    "rabbitmq_stream.advertised_tls_host",
    "rabbitmq_stream.advertised_tls_port",
];

/// Defaults that charts spell out, but that aren't in the environment otherwise.
const DEFAULTS: &[(&str, &str)] = &[
    ("rabbit.default_queue_type", "classic"),
    ("rabbit.ssl_options.fail_if_no_peer_cert", "false"),
    ("rabbit.ssl_options.verify", "verify_none"),
    ("rabbit.tcp_listen_options.keepalive", "false"),
    ("rabbit.tcp_listen_options.nodelay", "true"),
];

pub(super) fn changes(old: &EffectiveSetup, new: &EffectiveSetup) -> Vec<Omission> {
    let mut omissions = Vec::new();
    for (application, before) in &old.settings {
        // A missing plugin is reported as a whole.
        let Some(after) = new.settings.get(application) else { continue };

        for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            let setting = Setting { application, key, before, after };
            if setting.matters_to(old) {
                omissions.extend(setting.change());
            }
        }
    }
    omissions
}

struct Setting<'a> {
    application: &'a str,
    key: &'a str,
    before: &'a Environment,
    after: &'a Environment,
}

impl Setting<'_> {
    fn matters_to(&self, running: &EffectiveSetup) -> bool {
        if self.is_any(IGNORED) {
            return false;
        }
        if self.is_any(PER_BROKER) {
            return !self.after.contains_key(self.key);
        }

        // Given a certificate, the chart adds TLS listeners that no client has used yet.
        if self.is("*.ssl_config") {
            return self.before.keys().any(|key| is_within(key, "ssl_config"));
        }

        match (self.application, self.key) {
            // The database remembers the name, unless another one is set.
            ("rabbit", "cluster_name") => self.after.contains_key(self.key),
            ("rabbit", "cluster_partition_handling") => running.service.peers != Some(0),
            ("rabbit", "loopback_users.guest") => running.has_guest,
            _ => true,
        }
    }

    fn change(&self) -> Option<Omission> {
        use SettingValue::{Digest, Plain};

        let change = match (self.value_in(self.before), self.value_in(self.after)) {
            (old, new) if old == new => return None,
            (Some(Plain(old)), Some(Plain(new))) => format!("changes from {old} to {new}"),
            (Some(Plain(old)), None) => format!("is no longer set to {old}"),
            (None, Some(Plain(new))) => format!("is set to {new}"),
            (Some(Digest(_)), None) => "is no longer set".to_owned(),
            _ => "gets a different value".to_owned(),
        };

        let text = format!("`{}.{}` {change}", self.application, self.key);
        if self.is_any(DELIBERATE) {
            return Some(Omission::harmless(text));
        }

        // A lost listener has its own line, which only covers its port.
        let mut omission = Omission::breaking(text);
        let possible = restrictions::possible_with(self.key);
        omission.intended.confirmed.extend(possible.filter(|it| *it != Restriction::Listeners));
        Some(omission)
    }

    fn value_in(&self, environment: &Environment) -> Option<SettingValue> {
        environment.get(self.key).cloned().or_else(|| {
            let (_, default) = DEFAULTS.iter().find(|(name, _)| self.is(name))?;
            Some(SettingValue::Plain((*default).to_owned()))
        })
    }

    fn is_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.is(name))
    }

    fn is(&self, name: &str) -> bool {
        name.split_once('.').is_some_and(|(application, group)| {
            [self.application, "*"].contains(&application) && is_within(self.key, group)
        })
    }
}

fn is_within(key: &str, group: &str) -> bool {
    key.strip_prefix(group).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}
