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
}
