//! Translates pod settings: environment, volumes, containers, resources and scheduling.

use std::path::Path;

use serde_json::{Value, json};

use super::{TEMPLATE, Translator, items, text};
use crate::chart::builtin_contents;
use crate::kube::target::INSTANCE;
use crate::system::units::parse_thousandths;

pub(super) const NAME: &str = "app.kubernetes.io/name";

/// Directories that the built-in chart mounts itself, or that only the Bitnami image reads.
const RESERVED_DIRS: &[&str] = &[
    "/etc/rabbitmq",
    "/mqctl",
    "/bitnami",
    "/opt/bitnami/rabbitmq/etc",
    "/opt/bitnami/rabbitmq/plugins",
    "/opt/bitnami/rabbitmq/var",
    "/docker-entrypoint-initdb.d",
    "/tmp",
    "/var/lib/rabbitmq",
    "/var/log/rabbitmq",
];

/// Prefixes of the variables that only the Bitnami image's scripts read.
const BITNAMI_VARIABLES: &[&str] = &[
    "BITNAMI_",
    "RABBITMQ_COMMUNITY_PLUGINS",
    "RABBITMQ_DEFINITIONS_FILE",
    "RABBITMQ_DISK_FREE_",
    "RABBITMQ_FORCE_BOOT",
    "RABBITMQ_LDAP_",
    "RABBITMQ_LOAD_DEFINITIONS",
    "RABBITMQ_MANAGEMENT_",
    "RABBITMQ_SSL_",
    "RABBITMQ_ULIMIT_",
    "RABBITMQ_VHOST",
    "RABBITMQ_VM_MEMORY_",
];

/// Bitnami presets with more memory than the built-in chart's default: name, request and limit.
const PRESETS: [[&str; 3]; 4] = [
    ["medium", "1Gi", "1536Mi"],
    ["large", "2Gi", "3Gi"],
    ["xlarge", "3Gi", "6Gi"],
    ["2xlarge", "3Gi", "12Gi"],
];

/// The built-in chart's grace period, in seconds.
const GRACE_PERIOD: u64 = 600;

impl Translator<'_> {
    pub(super) fn environment(&mut self, from: &str, variables: &Value) {
        let list = match variables {
            Value::Object(map) => map
                .iter()
                .map(|(name, value)| json!({"name": name, "value": text(value)}))
                .collect(),
            Value::Array(list) => list.clone(),
            _ => return self.leave_behind(from, TEMPLATE),
        };

        for variable in list {
            let name = text(&variable["name"]);
            let from = format!("{from}.{name}");
            if name == "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS" && variable["value"].is_string() {
                self.erlang_arguments(&from, &text(&variable["value"]));
            } else if BITNAMI_VARIABLES.iter().any(|start| name.starts_with(start)) {
                self.leave_behind(&from, "only the Bitnami image reads this variable");
            } else {
                self.carry(&from, "extraEnv", json!([variable]));
            }
        }
    }

    fn erlang_arguments(&mut self, from: &str, arguments: &str) {
        if arguments.contains("-proto_dist") {
            self.leave_behind(
                from,
                "the chart controls how brokers connect to each other; see `tls.betweenNodes`",
            );
        } else {
            self.carry(from, "erlangArguments", arguments.into());
        }
    }

    pub(super) fn schedulers(&mut self) {
        for section in ["", "rabbitmq."] {
            let Some(all) = self.take(&format!("{section}maxAvailableSchedulers")) else {
                continue;
            };
            let online =
                self.take(&format!("{section}onlineSchedulers")).unwrap_or_else(|| all.clone());

            // The old charts omit the argument for 0 or an empty string.
            if !["0", ""].contains(&text(&all).as_str()) {
                self.add("erlangArguments", format!("+S {}:{}", text(&all), text(&online)).into());
            }
        }
    }

    /// Adds a volume and its mount for each entry of a list such as `extraSecrets`.
    pub(super) fn mounts(&mut self, kind: &str, list: &Value) {
        for entry in items(list) {
            let mode = entry["defaultMode"].as_u64().unwrap_or(0o440);
            let source = match kind {
                "secret" => json!({"secretName": entry["name"], "defaultMode": mode}),
                "configMap" => json!({"name": entry["name"], "defaultMode": mode}),
                _ => json!({"claimName": entry["pvcName"]}),
            };

            let name = text(&entry["name"]).replace('.', "-");
            self.add("extraVolumes", json!([{"name": name, kind: source}]));
            self.add("extraVolumeMounts", json!([{"name": name, "mountPath": entry["mountPath"]}]));
        }
    }

    /// Renames the extra volumes to avoid collisions with the new chart's, and drops anything that
    /// depends on one of the old chart's volumes.
    pub(super) fn volumes(&mut self) {
        const OLD_VOLUME: &str = "it depends on a volume or directory from the old chart";
        let volumes = self.remove_list("extraVolumes");
        let is_extra = |mount: &Value| volumes.iter().any(|volume| volume["name"] == mount["name"]);

        for volume in &volumes {
            self.add("extraVolumes", json!([renamed(volume)]));
        }

        for mount in self.remove_list("extraVolumeMounts") {
            let path = text(&mount["mountPath"]);
            let is_reserved = RESERVED_DIRS.iter().any(|dir| Path::new(&path).starts_with(dir));
            if is_extra(&mount) && !is_reserved {
                self.add("extraVolumeMounts", json!([renamed(&mount)]));
            } else {
                self.leave_behind(&format!("mount {path}"), OLD_VOLUME);
            }
        }

        for key in ["initContainers", "sidecars"] {
            for mut container in self.remove_list(key) {
                if !items(&container["volumeMounts"]).iter().all(is_extra) {
                    self.leave_behind(
                        &format!("container {}", text(&container["name"])),
                        OLD_VOLUME,
                    );
                    continue;
                }
                if let Some(mounts) = container.get_mut("volumeMounts") {
                    *mounts = items(mounts).iter().map(renamed).collect();
                }
                self.add(key, json!([container]));
            }
        }
    }

    /// Fills in missing requests and limits. Otherwise Helm would merge in the built-in chart's
    /// defaults, and a request could exceed its limit.
    pub(super) fn memory_limit(&mut self) {
        let preset = self.take("resourcesPreset").unwrap_or_default();
        let resources = self.values["resources"].clone();
        if resources.is_null() {
            if let Some([_, request, limit]) = PRESETS.iter().find(|[name, ..]| preset == *name) {
                let memory = json!({"requests": {"memory": request}, "limits": {"memory": limit}});
                self.add("resources", memory);
            }
            return;
        }

        let defaults = &builtin_contents().defaults;
        for name in ["cpu", "memory"] {
            let request = &resources["requests"][name];
            let limit = &resources["limits"][name];
            if request.is_null() && !limit.is_null() {
                self.add(&format!("resources.requests.{name}"), limit.clone());
            } else if limit.is_null() && exceeds(request, &defaults["resources"]["limits"][name]) {
                self.add(&format!("resources.limits.{name}"), request.clone());
            }
        }
    }

    /// Keeps the longer of the two grace periods.
    pub(super) fn grace_period(&mut self) {
        const KEY: &str = "terminationGracePeriodSeconds";
        if let Some(seconds) = self.take(KEY)
            && seconds.as_u64() > Some(GRACE_PERIOD)
        {
            self.add(KEY, seconds);
        }
    }

    /// Points the scheduling rules at the new release's pods, and removes labels that would make
    /// the old Service select them.
    pub(super) fn selectors(&mut self) {
        let old = self.old.pod_labels();
        for key in ["affinity", "topologySpreadConstraints"] {
            if let Some(rules) = self.values.get_mut(key) {
                replace_selectors(rules, &old, &self.new_pods);
            }
        }

        if let Some(Value::Object(labels)) = self.values.get_mut("podLabels") {
            labels.retain(|key, _| old[key].is_null() && key != NAME && key != INSTANCE);
        }
    }
}

fn exceeds(request: &Value, limit: &Value) -> bool {
    let amounts = parse_thousandths(&text(request)).zip(parse_thousandths(&text(limit)));
    amounts.is_some_and(|(request, limit)| request > limit)
}

/// Prefixes the name of a volume or mount.
fn renamed(entry: &Value) -> Value {
    let mut entry = entry.clone();
    if let Some(Value::String(name)) = entry.get_mut("name") {
        name.insert_str(0, "extra-");
    }
    entry
}

/// Replaces every `labelSelector` that uses only the old pods' labels.
fn replace_selectors(rules: &mut Value, old_labels: &Value, new: &Value) {
    if let Some(selector) = rules.get_mut("labelSelector")
        && selects(selector, old_labels)
    {
        selector.clone_from(new);
    }

    let children: Vec<&mut Value> = match rules {
        Value::Array(list) => list.iter_mut().collect(),
        Value::Object(map) => map.values_mut().collect(),
        _ => Vec::new(),
    };
    for child in children {
        replace_selectors(child, old_labels, new);
    }
}

/// Whether the selector is non-empty and each of its conditions requires one of these labels.
fn selects(selector: &Value, labels: &Value) -> bool {
    let mut matches = Vec::new();
    for (key, value) in selector["matchLabels"].as_object().into_iter().flatten() {
        matches.push(labels[key] == *value);
    }
    for rule in items(&selector["matchExpressions"]) {
        matches.push(
            rule["operator"] == "In" && rule["values"] == json!([labels[text(&rule["key"])]]),
        );
    }
    !matches.is_empty() && !matches.contains(&false)
}
