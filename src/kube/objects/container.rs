//! A container in a pod spec.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Container {
    pub name: String,
    pub image: Option<String>,
    command: Vec<Scalar>,
    args: Vec<Scalar>,
    pub env: Vec<EnvVar>,
    pub env_from: Vec<EnvFrom>,
    pub volume_mounts: Vec<VolumeMount>,
    ports: Vec<ContainerPort>,
    pub resources: Resources,
    pub startup_probe: Option<Probe>,
    pub liveness_probe: Option<Probe>,
    pub readiness_probe: Option<Probe>,
    pub lifecycle: Lifecycle,
    security_context: Option<SecurityContext>,
    /// `Always` makes an init container a sidecar.
    pub restart_policy: String,
}

impl Container {
    /// Returns the command and its arguments, one per line.
    pub fn command(&self) -> String {
        one_per_line(&self.command) + &one_per_line(&self.args)
    }

    /// Returns an environment variable's value, if it's a literal in the manifest.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.env.iter().filter(|variable| variable.name == name).find_map(EnvVar::value)
    }

    /// Returns whether Kubernetes expands the pod IP into this variable.
    pub(crate) fn has_pod_address_in(&self, name: &str) -> bool {
        let value = self.variable(name).unwrap_or_default();
        self.env.iter().any(|other| {
            other.pod_field() == "status.podIP" && value.contains(&format!("$({})", other.name))
        })
    }

    /// Counts the signs that this is a RabbitMQ server. An exporter, the operator, a client or
    /// another AMQP server shows at most one.
    pub(super) fn broker_score(&self) -> usize {
        let image = self.image.as_deref().unwrap_or_default();
        let file = image.rsplit('/').next().unwrap_or(image);
        let has_variable = |name| self.env.iter().any(|variable| variable.name == name);
        let is_for_data = |path: &str| path.ends_with("lib/rabbitmq") || path.ends_with("/mnesia");

        let signs = [
            image.contains("rabbit") || self.name.contains("rabbit"),
            file.split([':', '@']).next() == Some("rabbitmq"),
            self.name == "rabbitmq",
            self.has_port("5672") || self.has_port("5671"),
            self.has_port("15672") || self.has_port("25672"),
            has_variable("RABBITMQ_NODENAME") || has_variable("RABBITMQ_MNESIA_BASE"),
            self.volume_mounts.iter().any(|mount| is_for_data(mount.path())),
        ];
        signs.into_iter().filter(|is_present| *is_present).count()
    }

    pub(crate) fn has_read_only_root(&self) -> bool {
        self.security_context.as_ref().is_some_and(|it| it.read_only_root_filesystem.0 == "true")
    }

    pub fn has_port(&self, number: &str) -> bool {
        self.ports.iter().any(|port| port.container_port.0 == number)
    }

    /// The innermost mount that contains `path`.
    pub(crate) fn mount_of(&self, path: &str) -> Option<&VolumeMount> {
        let mounts = self.volume_mounts.iter().filter(|mount| mount.contains(path));
        mounts.max_by_key(|mount| mount.path().len())
    }

    /// The name and number of each declared port. The name may be empty.
    pub(crate) fn declared_ports(&self) -> impl Iterator<Item = (&str, u16)> {
        let ports = self.ports.iter();
        ports.filter_map(|port| Some((port.name.as_str(), port.container_port.0.parse().ok()?)))
    }

    /// Resolves a port name to its number. Numbers and unknown names are returned unchanged.
    pub fn resolve_port<'a>(&'a self, port: &'a str) -> &'a str {
        self.ports
            .iter()
            .find(|named| named.name == port)
            .map_or(port, |named| &named.container_port.0)
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
struct SecurityContext {
    read_only_root_filesystem: Scalar,
}

/// A string that a chart may render unquoted, such as a port or a quantity.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "Value")]
struct Scalar(String);

impl From<Value> for Scalar {
    fn from(value: Value) -> Self {
        Self(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }
}

fn one_per_line(words: &[Scalar]) -> String {
    words.iter().flat_map(|word| [word.0.as_str(), "\n"]).collect()
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct EnvVar {
    pub name: String,
    value: Option<Scalar>,
    pub value_from: EnvVarSource,
}

impl EnvVar {
    /// The pod field that provides the value, such as `metadata.name`. Empty if there is none.
    pub(crate) fn pod_field(&self) -> &str {
        &self.value_from.field_ref.field_path
    }

    pub fn value(&self) -> Option<&str> {
        Some(&self.value.as_ref()?.0)
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct EnvVarSource {
    pub secret_key_ref: Option<SecretSource>,
    pub config_map_key_ref: Option<SecretSource>,
    field_ref: FieldRef,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
struct FieldRef {
    field_path: String,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct EnvFrom {
    pub prefix: String,
    pub secret_ref: Option<SecretSource>,
    pub config_map_ref: Option<SecretSource>,
}

/// A reference to one key of a Secret (`key`), several files (`items`), or the whole Secret. A
/// ConfigMap reference has the same fields.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct SecretSource {
    name: String,
    secret_name: Option<String>,
    pub key: String,
    pub items: Vec<KeyToPath>,
    pub optional: bool,
}

impl SecretSource {
    pub fn name(&self) -> &str {
        self.secret_name.as_ref().unwrap_or(&self.name)
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct KeyToPath {
    pub key: String,
    pub path: String,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeMount {
    pub name: String,
    mount_path: String,
    pub sub_path: Option<String>,
    pub read_only: bool,
}

impl VolumeMount {
    /// Returns the mount path without a trailing slash.
    pub fn path(&self) -> &str {
        self.mount_path.trim_end_matches('/')
    }

    /// Returns whether `path` is at or under the mount path.
    pub fn contains(&self, path: &str) -> bool {
        path.strip_prefix(self.path()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The same mount, for another container in the pod.
    pub(crate) fn manifest(&self) -> Value {
        let sub_path = self.sub_path.as_deref().unwrap_or_default();
        json!({"name": self.name, "mountPath": self.path(), "subPath": sub_path})
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
struct ContainerPort {
    name: String,
    container_port: Scalar,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Resources {
    limits: BTreeMap<String, Scalar>,
    requests: BTreeMap<String, Scalar>,
}

impl Resources {
    pub fn limit(&self, resource: &str) -> Option<&str> {
        Some(&self.limits.get(resource)?.0)
    }

    pub(super) fn set_request(&mut self, resource: &str, quantity: &str) {
        self.requests.insert(resource.to_owned(), Scalar(quantity.to_owned()));
    }

    pub fn request(&self, resource: &str) -> Option<&str> {
        Some(&self.requests.get(resource)?.0)
    }
}

/// A container's lifecycle hooks, which support the same actions as a probe.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Lifecycle {
    pub post_start: Option<Probe>,
    pub pre_stop: Option<Probe>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Probe {
    exec: Action,
    tcp_socket: Action,
    http_get: Action,
    pub initial_delay_seconds: u32,
    period_seconds: Option<u32>,
    pub timeout_seconds: Option<u32>,
    failure_threshold: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
struct Action {
    command: Vec<Scalar>,
    port: Option<Scalar>,
    host: Option<String>,
    scheme: Option<String>,
    path: Option<String>,
}

impl Probe {
    /// Returns the command and its arguments, one per line.
    pub fn command(&self) -> String {
        one_per_line(&self.exec.command)
    }

    /// Returns whether the probe only checks that the Erlang VM is up, with or without RabbitMQ.
    pub(crate) fn only_looks_for_vm(&self) -> bool {
        let command = self.command();
        let is_shell = |word: &str| matches!(word.rsplit('/').next(), Some("sh" | "bash"));
        let words: Vec<&str> = command
            .split_whitespace()
            .filter(|word| !word.starts_with('-') && !is_shell(word))
            .collect();

        command.contains("beam.smp")
            || matches!(words[..], ["rabbitmq-diagnostics" | "rabbitmqctl", "ping"])
    }

    /// Returns the port name or number that the kubelet connects to.
    pub fn port(&self) -> Option<&str> {
        Some(&self.tcp_socket.port.as_ref().or(self.http_get.port.as_ref())?.0)
    }

    /// Returns whether the kubelet connects to something other than the pod's address.
    pub(crate) fn has_host(&self) -> bool {
        self.tcp_socket.host.is_some() || self.http_get.host.is_some()
    }

    /// Returns the path that the kubelet requests, if this is an HTTP probe.
    pub(crate) fn path(&self) -> Option<&str> {
        self.http_get.port.as_ref().map(|_| self.http_get.path.as_deref().unwrap_or("/"))
    }

    pub(crate) fn uses_tls(&self) -> bool {
        self.http_get.scheme.as_deref() == Some("HTTPS")
    }

    pub fn period_seconds(&self) -> u64 {
        self.period_seconds.unwrap_or(10).max(1).into()
    }

    /// Returns how long after container start a failing probe reaches its failure threshold.
    pub fn seconds_until_failure(&self) -> u64 {
        let retries = self.failure_threshold.unwrap_or(3).saturating_sub(1);
        u64::from(self.initial_delay_seconds) + u64::from(retries) * self.period_seconds()
    }
}
