//! Translates rabbitmq.conf, and the values from which other charts write lines of it.

use std::mem;

use serde_json::{Value, json};

use super::{TEMPLATE, Translator, items, keys, refusal, table, text, tls};
use crate::system::conf::{self, ConfSetting};

/// Folders that the new brokers have without an extra volume.
const OWN_FOLDERS: [&str; 6] =
    [tls::FOLDER, "/etc/ssl", "/usr", "/dev", "/var/lib/rabbitmq", "/var/log/rabbitmq"];

impl Translator<'_> {
    pub(super) fn set_line(&mut self, key: &str, value: &str) {
        self.settings.insert(key.to_owned(), value.to_owned());
    }

    pub(super) fn read_configuration(&mut self, from: &str, value: &Value) {
        if self.old.chart.contents().has(&keys(from), value) {
            return;
        }

        let content = text(value);
        // A condition in a template decides which of the other lines count.
        if content.lines().any(|line| line.trim().starts_with("{{")) {
            return self.leave(from, TEMPLATE);
        }

        for ConfSetting { key, value, .. } in conf::settings(&content) {
            if key.ends_with("load_definitions") || key.starts_with("definitions.") {
                self.leave(key, table::DEFINITIONS);
            } else if key != "default_user" && !key.starts_with("cluster_formation.") {
                self.set_line(key, value);
            }
        }
    }

    /// Removes the settings that name a file which the new pods lack, because a broker does not
    /// start with them.
    pub(super) fn remove_missing_files(&mut self) {
        let mut folders = OWN_FOLDERS.map(str::to_owned).to_vec();
        folders.extend(
            items(&self.values["extraVolumeMounts"]).iter().map(|mount| text(&mount["mountPath"])),
        );

        for (key, value) in self.settings.clone() {
            let is_path = value.starts_with('/') && (key.contains("file") || key.contains("dir"));
            if is_path && !folders.iter().any(|folder| value.starts_with(folder)) {
                self.settings.remove(&key);
                self.leave(&key, "no volume of the new pods contains this path");
            }
        }
    }

    pub(super) fn write_configuration(&mut self) {
        let mut lines = String::new();
        for (key, value) in mem::take(&mut self.settings) {
            let line = format!("{key} = {value}\n");
            match refusal("configuration", &json!(line)) {
                Some(why) => self.leave(&key, why),
                None => lines.push_str(&line),
            }
        }
        if !lines.is_empty() {
            self.add("configuration", lines.into());
        }
    }

    pub(super) fn memory_watermark(&mut self) {
        for section in
            ["memoryHighWatermark", "config.memoryHighWatermark", "options.memoryHighWatermark"]
        {
            if !self.take_switch(&format!("{section}.enabled")) {
                continue;
            }

            let kind = text(&self.take(&format!("{section}.type")).unwrap_or(json!("relative")));
            let mut value = text(&self.take(&format!("{section}.value")).unwrap_or(json!(0.4)));
            // Kubernetes writes `Mi`, and RabbitMQ `MiB`.
            if value.ends_with('i') {
                value.push('B');
            }
            self.set_line(&format!("vm_memory_high_watermark.{kind}"), &value);
        }
    }

    pub(super) fn ldap(&mut self) {
        if !self.take_switch("ldap.enabled") {
            return;
        }
        let is_basic = self.family().is_some_and(|family| family.has_basic_ldap);

        let authorizes = self.take_switch("ldap.authorisationEnabled") || is_basic;
        self.set_line("auth_backends.1.authn", "ldap");
        self.set_line("auth_backends.1.authz", if authorizes { "ldap" } else { "internal" });
        self.set_line("auth_backends.2", "internal");

        if self.take_switch("ldap.tls.enabled") {
            if self.take_switch("ldap.tls.startTls") {
                self.set_line("auth_ldap.use_starttls", "true");
            } else {
                self.set_line("auth_ldap.use_ssl", "true");
            }
            if !is_basic {
                self.set_line("auth_ldap.port", "636");
                self.ldap_certificates();
            }
        }

        self.ldap_servers();
    }

    fn ldap_servers(&mut self) {
        let mut servers: Vec<String> =
            items(&self.take("ldap.servers").unwrap_or_default()).iter().map(text).collect();

        // `ldap://HOST:PORT`
        if let Some(Value::String(uri)) = self.take("ldap.uri") {
            let mut address = uri.split('/').nth(2).unwrap_or_default().split(':');
            servers.insert(0, address.next().unwrap_or_default().to_owned());
            if let Some(port) = address.next() {
                self.set_line("auth_ldap.port", port);
            }
        }

        for (number, server) in (1..).zip(&servers) {
            self.set_line(&format!("auth_ldap.servers.{number}"), server);
        }
    }

    fn ldap_certificates(&mut self) {
        let verify = text(&self.take("ldap.tls.verify").unwrap_or(json!("verify_peer")));
        let skips = self.take_switch("ldap.tls.skipVerify");
        self.set_line("auth_ldap.ssl_options.verify", if skips { "verify_none" } else { &verify });

        let Some(secret) = self.take("ldap.tls.certificatesSecret") else { return };
        let folder = self
            .take("ldap.tls.certificatesMountPath")
            .unwrap_or(json!("/opt/bitnami/rabbitmq/ldap/certs"));
        self.mounts("secret", &json!({"name": secret, "mountPath": folder}));

        for (from, key) in [
            ("CAFilename", "cacertfile"),
            ("certFilename", "certfile"),
            ("certKeyFilename", "keyfile"),
        ] {
            if let Some(file) = self.take(&format!("ldap.tls.{from}")) {
                let path = format!("{}/{}", text(&folder), text(&file));
                self.set_line(&format!("auth_ldap.ssl_options.{key}"), &path);
            }
        }
    }
}
