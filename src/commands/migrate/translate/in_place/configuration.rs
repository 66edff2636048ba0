//! RabbitMQ's own settings: rabbitmq.conf, advanced.config, TLS and plugins.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::extras::is_configuration;
use super::{Drafter, NEEDS_OLD_IMAGE};
use crate::chart;
use crate::profile::helm::chart_change;
use crate::rabbitmq::plugins::{self, LDAP};
use crate::system::conf;
use crate::system::secret::{Secret, references};

/// The lines of rabbitmq.conf, by key.
type Settings = BTreeMap<String, String>;

/// Lines that repeat what the built-in chart or RabbitMQ does anyway.
const IMPLIED: [(&str, &str); 4] = [
    ("default_queue_type", "classic"),
    ("log.console", "true"),
    ("prometheus.tcp.port", "15692"),
    ("queue_leader_locator", "balanced"),
];

/// RabbitMQ's defaults, which Bitnami's chart spells out.
const SOCKET_DEFAULTS: [(&str, &str); 5] = [
    ("tcp_listen_options.backlog", "128"),
    ("tcp_listen_options.keepalive", "false"),
    ("tcp_listen_options.linger.on", "true"),
    ("tcp_listen_options.linger.timeout", "0"),
    ("tcp_listen_options.nodelay", "true"),
];

/// What `tls.secret` sets.
const TLS_DEFAULTS: [(&str, &str); 3] = [
    ("ssl_options.certfile", "/mqctl/tls/tls.crt"),
    ("ssl_options.keyfile", "/mqctl/tls/tls.key"),
    ("ssl_options.verify", "verify_none"),
];

const MANAGEMENT: &str = "rabbitmq_management";
const PROMETHEUS: &str = "rabbitmq_prometheus";

impl Drafter<'_> {
    pub(super) fn configuration(&mut self) {
        let mut settings = Settings::new();
        for (path, content) in self.configuration_files() {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_drop_in = path.parent().is_some_and(|dir| dir.ends_with("conf.d"))
                && path.extension().is_some_and(|extension| extension == "conf");

            if is_drop_in || name == "rabbitmq.conf" || name == "custom.conf" {
                let lines = conf::settings(content.reveal());
                settings.extend(lines.map(|line| (line.key.to_owned(), line.value.to_owned())));
            } else if name == "advanced.config" && !self.needs_old_image(content.reveal()) {
                self.carry("values.advancedConfiguration", &json!(content.reveal()));
            } else if name != "enabled_plugins" {
                self.leave_behind(&format!("file `{name}`"), NEEDS_OLD_IMAGE);
            }
        }

        remove_boilerplate(&mut settings);
        if settings.get("default_queue_type").is_some_and(|kind| kind == "quorum") {
            settings.remove("default_queue_type");
            self.set("defaultQueueType", "quorum");
        }
        self.tls(&mut settings);
        self.alarm_thresholds(&mut settings);
        self.write_settings(&settings);
    }

    /// In the order that RabbitMQ reads them.
    fn configuration_files(&mut self) -> Vec<(PathBuf, Secret)> {
        let mut files = Vec::new();
        for mounted in self.workload.mounted_objects() {
            if !is_configuration(mounted.mount) {
                continue;
            }

            let (kind, name) = (mounted.kind, mounted.source.name());
            let Some(object) = self.source.object(kind, name) else {
                let why = "it isn't part of the release, so add its settings to the new profile";
                self.leave_behind(&format!("the configuration in {kind} `{name}`"), why);
                continue;
            };

            for field in ["data", "stringData"] {
                let is_encoded = (kind, field) == ("Secret", "data");
                let decode = if is_encoded { Secret::from_base64 } else { Secret::new };
                for (key, content) in object[field].as_object().into_iter().flatten() {
                    files
                        .extend(mounted.paths_of(key).pop().zip(content.as_str().and_then(decode)));
                }
            }
        }

        files.sort_by_key(|(path, _)| (!path.ends_with("rabbitmq.conf"), path.clone()));
        files
    }

    /// Uses the profile's `tls` field if the certificate fits it. Otherwise, the settings and the
    /// volume are carried over like any others.
    fn tls(&mut self, settings: &mut Settings) {
        let path = |key: &str| settings.get(key).map_or("", String::as_str);
        let certificate = self.workload.mounted_objects().into_iter().find(|mounted| {
            mounted.kind == "Secret"
                && mounted.has_at("tls.crt", path("ssl_options.certfile"))
                && mounted.has_at("tls.key", path("ssl_options.keyfile"))
        });
        let Some(certificate) = certificate else { return };

        // The chart's other TLS listeners couldn't read an encrypted key.
        let listeners = count(settings, "listeners.ssl.");
        if listeners == 0 || settings.contains_key("ssl_options.password") {
            return;
        }
        self.carry("tls.secret", &json!(certificate.source.name()));

        for value in settings.values_mut() {
            let mut keys = ["tls.crt", "tls.key", "ca.crt"].into_iter();
            if let Some(key) = keys.find(|key| certificate.has_at(key, value)) {
                *value = format!("/mqctl/tls/{key}");
            }
        }
        remove_lines(settings, &TLS_DEFAULTS);
        if listeners == 1 {
            remove_lines(settings, &[("listeners.ssl.default", "5671")]);
        }

        if settings.get("listeners.tcp").is_some_and(|value| value == "none") {
            settings.retain(|key, _| {
                let is_plain = key.contains("listeners.tcp") || key.ends_with(".tcp.port");
                !is_plain || key.starts_with("prometheus.")
            });
            self.set("tls.plainListeners", false);
            self.warn("like AMQP, the management API and all other protocols will require TLS");
        } else if count(settings, "management.ssl.") > 0 && count(settings, "management.tcp.") == 0
        {
            self.warn("the management API will also accept connections without TLS, on port 15672");
        }
    }

    /// The built-in chart's thresholds are more cautious, and could block publishers right away.
    fn alarm_thresholds(&mut self, settings: &mut Settings) {
        if count(settings, "disk_free_limit.") == 0 {
            self.set("values.diskFreeLimit", "50MB");
        }

        // Such a broker measures against its node's memory, so it can use all of its limit. The
        // new one measures against 80% of the limit.
        if self.workload.broker.resources.limit("memory").is_some()
            && !settings.contains_key("total_memory_available_override_value")
            && !settings.contains_key("vm_memory_high_watermark.absolute")
        {
            settings.insert("vm_memory_high_watermark.relative".to_owned(), "1.0".to_owned());
            self.note(
                "brokers will pause publishers instead of running out of memory; here, a \
                 watermark of 1.0 means 80% of the limit",
            );
        }
    }

    fn write_settings(&mut self, settings: &Settings) {
        let mut lines = String::new();
        for (key, value) in settings {
            // The last line of a private key also looks like a setting, and mustn't be quoted.
            if value.trim_matches('=').is_empty() || value.starts_with("'''") {
                self.leave_behind("a line of rabbitmq.conf", "it isn't a complete setting");
                continue;
            }

            let what = format!("setting `{key}`");
            if self.needs_old_image(value) {
                self.leave_behind(&what, NEEDS_OLD_IMAGE);
            } else if let Some(Value::String(line)) =
                self.vet(&what, "configuration", &json!(format!("{key} = {value}")))
            {
                lines.push_str(&format!("{line}\n"));
            }
        }

        let advanced = chart::find_in(&self.fields, &["values", "advancedConfiguration"]);
        let files = [&lines, advanced.and_then(Value::as_str).unwrap_or_default()].concat();
        for name in references::names_in(&files) {
            self.warn(&format!(
                "the secret value `{name}` will be readable in a ConfigMap; to avoid that, use \
                 `$(VARIABLE)` in `configuration` and set the variable from a Secret"
            ));
        }

        if !lines.is_empty() {
            self.set("configuration", lines);
        }
    }

    pub(super) fn plugins(&mut self) {
        let running = self.source.plugins;
        for plugin in chart_change::community_plugins(running) {
            let why = "use an image that includes it, and add it to `plugins`";
            self.leave_behind(&format!("plugin `{plugin}`"), why);
        }
        if !running.iter().any(|plugin| plugin == MANAGEMENT) {
            self.set("values.plugins", json!([PROMETHEUS]));
        }

        // The old charts enable the LDAP plugin even if nothing uses it.
        let mut wanted = chart_change::needed(running);
        if !self.carried.contains("ldap") {
            wanted.retain(|plugin| *plugin != LDAP);
        }
        wanted.extend(running.iter().map(String::as_str).filter(|it| *it == "rabbitmq_shovel"));

        let is_dependency =
            |plugin: &str| wanted.iter().any(|it| *it != plugin && plugins::starts(it, plugin));
        let mut listed: Vec<&str> =
            wanted.iter().copied().filter(|it| !is_dependency(it)).collect();
        listed.sort_unstable();
        if !listed.is_empty() {
            self.set("plugins", listed);
        }
    }
}

fn remove_boilerplate(settings: &mut Settings) {
    settings.retain(|key, _| {
        !key.starts_with("cluster_formation.") && key != "default_user" && key != "default_pass"
    });

    // RabbitMQ 4 deprecates this key, and treats its other values as `balanced`.
    if let Some(locator) = settings.remove("queue_master_locator")
        && locator == "client-local"
    {
        settings.entry("queue_leader_locator".to_owned()).or_insert(locator);
    }
    remove_lines(settings, &IMPLIED);

    // Setting one socket option discards the defaults for the others, so it's all or nothing.
    let mut shorter = settings.clone();
    remove_lines(&mut shorter, &SOCKET_DEFAULTS);
    if count(&shorter, "tcp_listen_options.") == 0 {
        *settings = shorter;
    }
}

fn remove_lines(settings: &mut Settings, lines: &[(&str, &str)]) {
    settings.retain(|key, value| !lines.contains(&(key.as_str(), value.as_str())));
}

fn count(settings: &Settings, prefix: &str) -> usize {
    settings.keys().filter(|key| key.starts_with(prefix)).count()
}
