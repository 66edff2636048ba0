//! Translates rabbitmq.conf, including the values that other charts render into it.

use std::mem;

use serde_json::{Value, json};

use super::{TEMPLATE, Translator, keys, refusal, table, text};
use crate::system::conf::{self, ConfSetting};

/// Directories that exist in the new pods without an extra volume.
const OWN_DIRS: [&str; 5] = ["/etc/ssl", "/usr", "/dev", "/var/lib/rabbitmq", "/var/log/rabbitmq"];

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
            if key == "default_user" || key.starts_with("cluster_formation.") {
                continue;
            }

            if key.ends_with("load_definitions") || key.starts_with("definitions.") {
                self.leave_behind(key, table::DEFINITIONS);
            } else if needs_old_pod(key, value) {
                self.leave_behind(key, "it uses a file or variable that the new pods don't have");
            } else {
                self.set_line(key, value);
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

    /// Takes lines out of the new rabbitmq.conf, and reports them.
    pub(super) fn remove_settings(
        &mut self,
        is_unwanted: impl Fn(&ConfSetting<'_>) -> bool,
        why: &'static str,
    ) {
        let Some(content) = self.values["configuration"].as_str().map(str::to_owned) else {
            return;
        };

        let mut kept = String::new();
        for line in content.split_inclusive('\n') {
            match conf::setting(line).filter(&is_unwanted) {
                Some(setting) => self.leave_behind(setting.key, why),
                None => kept.push_str(line),
            }
        }
        self.values["configuration"] = kept.into();
    }
}

/// Volumes and variables aren't carried over, and a broker may not start if it refers to one.
fn needs_old_pod(key: &str, value: &str) -> bool {
    let is_path = value.starts_with('/') && (key.contains("file") || key.contains("dir"));
    value.contains("$(") || (is_path && !OWN_DIRS.iter().any(|dir| value.starts_with(dir)))
}
