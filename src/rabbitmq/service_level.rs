//! How well a broker serves its clients, and which parts of that a change is meant to end. The
//! journal stores both, so any text in them is untrusted.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::broker::{Call, Function};
use super::plugins;
use super::protocols::{CORE, Protocol};
use crate::system::process::StdinPart;
use crate::system::secret::{SecretKind, SecretStore};

/// Measures a broker before a change. The result is `None` if it hasn't booted.
pub(crate) fn baseline(username: &str, secrets: &SecretStore) -> Call<Option<ServiceLevel>> {
    with_password(json!({"username": username}), secrets)
}

/// Measures a broker, and asks whether it would admit these clients. Unless the caller
/// `expects_login`, the user's login is only tested if the internal backend is enabled.
pub(crate) fn recheck(
    username: &str,
    secrets: &SecretStore,
    clients: &BTreeSet<&Client>,
    expects_login: bool,
) -> Call<Option<ServiceLevel>> {
    let input = json!({"username": username, "clients": clients, "expectsLogin": expects_login});
    with_password(input, secrets)
}

fn with_password(input: Value, secrets: &SecretStore) -> Call<Option<ServiceLevel>> {
    let call = Function::MeasureService.with(input);
    if secrets.get(SecretKind::Password).is_none() {
        return call;
    }
    call.hiding("password", StdinPart::JsonSecret(SecretKind::Password))
}

/// One broker's measurements. The broker caps the length of each list and name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceLevel {
    pub(crate) version: String,
    /// How many other running brokers share their metadata with this one.
    pub(crate) peers: Option<u32>,
    pub(crate) memory: Resource,
    pub(crate) disk: Resource,
    pub(crate) stopped_vhosts: Vec<String>,
    /// Only those that can be reached from outside the pod.
    pub(crate) listeners: Vec<Listener>,
    /// The login of the profile's user. `None` if it couldn't be tested.
    pub(crate) login: Option<Login>,
    /// By setting. A missing one is unlimited.
    pub(crate) limits: BTreeMap<String, u64>,
    /// How much of each limit clients are known to use. Only in a [`baseline`].
    pub(crate) demand: BTreeMap<String, u64>,
    /// A sample of the connected clients. Only in a [`baseline`].
    pub(crate) clients: Vec<Client>,
    /// Only in a [`recheck`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) refused: Vec<RefusedClient>,
}

impl ServiceLevel {
    /// Alarms on other brokers don't count.
    pub fn has_memory_alarm(&self) -> bool {
        self.memory.has_alarm
    }

    pub(crate) fn has_alarm(&self) -> bool {
        self.memory.has_alarm || self.disk.has_alarm
    }

    /// Whether the present memory use is above the earlier watermark.
    pub fn needs_more_memory_than(&self, before: &Self) -> bool {
        self.memory.bytes.zip(before.memory.limit).is_some_and(|(used, limit)| used > limit)
    }

    pub(crate) fn login_stage(&self) -> LoginStage {
        self.login.as_ref().map_or(LoginStage::Nothing, |login| login.reached)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Resource {
    /// Used memory, or free disk space.
    pub(crate) bytes: Option<u64>,
    pub(crate) limit: Option<u64>,
    pub(crate) has_alarm: bool,
    /// At any time since the boot. This comes from the broker's log, if that was read.
    #[serde(skip)]
    pub(crate) had_alarm: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Listener {
    pub(crate) port: u16,
    /// RabbitMQ's name for it, such as `mqtt/ssl` or `http/prometheus`.
    pub(crate) protocol: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refusal: Option<Refusal>,
}

impl Listener {
    /// Whether the listener may exist only because this plugin is enabled.
    fn may_belong_to(&self, plugin: &str) -> bool {
        // Nothing is known about the listeners and dependencies of community plugins.
        let Some(protocol) = Protocol::named(&self.protocol) else { return true };
        protocol.plugin != CORE
            && (!plugins::is_bundled(plugin) || plugins::starts(plugin, protocol.plugin))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Login {
    pub(crate) reached: LoginStage,
    /// `None` if the test stopped of its own accord, as it does during an alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refusal: Option<Refusal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) enum LoginStage {
    Nothing,
    Connection,
    Channel,
    Confirm,
}

/// How an application logs in. Only the brokers interpret the private fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Client {
    pub(crate) user: String,
    pub(crate) port: u16,
    vhost: String,
    is_mqtt: bool,
    mechanism: Option<String>,
    tls_version: Option<String>,
    /// The backends that may have accepted it.
    backends: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RefusedClient {
    pub(crate) client: Client,
    pub(crate) refusal: Refusal,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Refusal {
    /// `None` for a malfunction, which nobody can intend.
    pub(crate) restriction: Option<Restriction>,
    pub(crate) reason: String,
}

/// A way to turn clients away on purpose.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::VariantArray,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) enum Restriction {
    Backends,
    Mechanisms,
    LoopbackUsers,
    Tls,
    ProxyProtocol,
    Listeners,
    Limits,
}

/// What a change is meant to end.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Intended {
    pub(crate) ports: BTreeSet<u16>,
    pub(crate) plugins: BTreeSet<String>,
    /// The restrictions that the change makes, which `--confirm` would accept.
    pub(crate) planned: BTreeSet<Restriction>,
    pub(crate) confirmed: BTreeSet<Restriction>,
    /// Whether this run was given `--confirm`. It isn't stored, so that it can't accept the
    /// restrictions of a later change.
    #[serde(skip)]
    pub(crate) has_release_name: bool,
}

impl Intended {
    /// Combines the intentions of two runs of a rollout. A resumed run has no preview, so its
    /// `--confirm` applies to what the first one planned.
    pub fn merge(&mut self, other: &Self) {
        self.ports.extend(&other.ports);
        self.plugins.extend(other.plugins.iter().cloned());
        self.planned.extend(&other.planned);
        self.confirmed.extend(&other.confirmed);

        if self.has_release_name || other.has_release_name {
            self.confirmed.extend(&self.planned);
        }
    }

    pub(crate) fn removes(&self, listener: &Listener) -> bool {
        self.ports.contains(&listener.port)
            || self.plugins.iter().any(|plugin| listener.may_belong_to(plugin))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_covers_earlier_runs_but_not_later_ones() {
        let planned = Intended { planned: [Restriction::Backends].into(), ..Intended::default() };
        let confirming = Intended { has_release_name: true, ..Intended::default() };

        let mut resumed = planned.clone();
        resumed.merge(&confirming);
        assert_eq!(resumed.confirmed, planned.planned);

        let mut stored: Intended = serde_json::from_value(json!(confirming)).unwrap();
        stored.merge(&planned);
        assert!(stored.confirmed.is_empty());
    }
}
