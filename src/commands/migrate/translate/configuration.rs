//! Translates rabbitmq.conf, including the values that other charts render into it.

use std::mem;

use serde_json::{Value, json};

use super::{TEMPLATE, Translator, items, keys, refusal, table, text, tls};
use crate::system::conf::{self, ConfSetting};

/// Directories that exist in the new pods without an extra volume.
const OWN_DIRS: [&str; 6] =
    [tls::DIR, "/etc/ssl", "/usr", "/dev", "/var/lib/rabbitmq", "/var/log/rabbitmq"];

impl Translator<'_> {
    pub(super) fn set_line(&mut self, key: &str, value: &str) {
        self.settings.insert(key.to_owned(), value.to_owned());
    }

    pub(super) fn read_configuration(&mut self, from: &str, value: &Value) {
        if self.old.chart.contents().has(&keys(from), value) {
            return;
        }

        let content = text(value);
        // With template conditionals, there's no telling which lines apply.
        if content.lines().any(|line| line.trim().starts_with("{{")) {
            return self.leave_behind(from, TEMPLATE);
        }

        for ConfSetting { key, value, .. } in conf::settings(&content) {
            if key.ends_with("load_definitions") || key.starts_with("definitions.") {
                self.leave_behind(key, table::DEFINITIONS);
            } else if key != "default_user" && !key.starts_with("cluster_formation.") {
                self.set_line(key, value);
            }
        }
    }

    /// Removes settings that refer to a file the new pods won't have, since those would keep the
    /// broker from starting.
    pub(super) fn remove_missing_files(&mut self) {
        let mut dirs = OWN_DIRS.map(str::to_owned).to_vec();
        dirs.extend(
            items(&self.values["extraVolumeMounts"]).iter().map(|mount| text(&mount["mountPath"])),
        );

        for (key, value) in self.settings.clone() {
            let is_path = value.starts_with('/') && (key.contains("file") || key.contains("dir"));
            if is_path && !dirs.iter().any(|dir| value.starts_with(dir)) {
                self.settings.remove(&key);
                self.leave_behind(&key, "this path isn't mounted in the new pods");
            }
        }
    }

    pub(super) fn write_configuration(&mut self) {
        let mut lines = String::new();
        for (key, value) in mem::take(&mut self.settings) {
            let line = format!("{key} = {value}\n");
            match refusal("configuration", &json!(line)) {
                Some(why) => self.leave_behind(&key, why),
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
            // Kubernetes uses `Mi` where RabbitMQ uses `MiB`.
            if value.ends_with('i') {
                value.push('B');
            }
            self.set_line(&format!("vm_memory_high_watermark.{kind}"), &value);
        }
    }
}
