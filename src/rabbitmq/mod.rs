//! Broker calls and their response types, grouped by subject, plus the log parsers.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::{SecretKind, SecretStore};
use broker::{Call, Function};
use settings::BrokerSettings;

pub use log::boot_phase::{BootPhase, phase, phase_at};
pub use login::not_tested;

pub mod alarm;
pub(crate) mod backlog;
pub(crate) mod backup;
pub mod broker;
pub(crate) mod connections;
pub(crate) mod contents;
pub mod dead_letters;
pub mod definitions;
pub(crate) mod delays;
pub(crate) mod effective;
pub mod habits;
pub mod inventory;
pub(crate) mod known_failure;
pub mod log;
pub(crate) mod login;
pub(crate) mod membership;
pub(crate) mod message_counts;
pub(crate) mod messages;
pub(crate) mod open_users;
pub(crate) mod plugins;
pub(crate) mod protocols;
pub mod queue_repair;
pub mod queue_report;
pub mod queues;
pub mod recreation;
pub mod service_level;
pub mod serving;
pub mod settings;
pub mod setup;
pub mod shovels;
mod source;
pub(crate) mod streams;
pub(crate) mod tls_login;
pub mod traffic;
pub mod unavailable;
pub(crate) mod uri;
pub mod users;
pub mod versions;
pub mod wal;
pub(crate) mod well_known_passwords;

/// A status call that needs no credentials, and also reports the running applications.
pub(crate) fn status_with_plugins() -> Call<BrokerStatus> {
    Function::ReadStatus.with(json!({"details": ["applications"]}))
}

/// A part of the status that a broker reports only on request, and only while it's serving clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Detail {
    Defined,
    Applications,
    DifferingSettings,
    Largest,
    QueueReport,
    /// Takes half a second if clients are connected.
    Activity,
    /// Queues that are missing a leader or member, as seen by each queried broker.
    Impaired,
    BrokenExchanges,
    /// Takes a second if there are any.
    OrphanedQueues,
    Listeners,
    Accounts,
    Names,
    DeclaredPlugins,
    OpenUsers,
}

/// What to ask a broker in addition to its usual status.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct StatusQuery {
    details: BTreeSet<Detail>,
    settings: BrokerSettings,
}

impl StatusQuery {
    pub fn with(mut self, details: impl IntoIterator<Item = Detail>) -> Self {
        self.details.extend(details);
        self
    }

    /// Asks which plugins the broker is running, and which of these settings aren't in effect.
    pub fn comparing(mut self, settings: BrokerSettings) -> Self {
        self.details.insert(Detail::Applications);
        if settings.has_settings() {
            self.details.insert(Detail::DifferingSettings);
        }
        self.settings = settings;
        self
    }

    /// The call also tests the password if it's in `secrets`.
    pub fn call(&self, username: &str, secrets: &SecretStore) -> Call<BrokerStatus> {
        let mut input = json!({"username": username, "details": self.details});
        if self.details.contains(&Detail::Largest) {
            input["largest"] = queue_report::LARGEST.into();
        }
        if self.details.contains(&Detail::OpenUsers) {
            input["guesses"] = json!(well_known_passwords::DEFAULTS[..]);
        }

        let mut call = Function::ReadStatus.with(input);
        if self.details.contains(&Detail::DifferingSettings) {
            // Settings can contain secrets.
            let conf = json!(self.settings.conf());
            let advanced = json!(self.settings.advanced.as_deref().unwrap_or_default());
            call = call
                .hiding("conf", StdinPart::hidden("rabbitmq.conf", conf.to_string()))
                .hiding("advanced", StdinPart::hidden("advanced.config", advanced.to_string()));
        }
        if secrets.get(SecretKind::Password).is_some() {
            call = call.hiding("password", StdinPart::JsonSecret(SecretKind::Password));
        }
        call
    }

    /// One command for each pod, to run along with other commands. [`read`] parses their output.
    pub fn commands<'a>(
        &self,
        target: &Target,
        pods: impl IntoIterator<Item = &'a str>,
        username: &str,
        secrets: &SecretStore,
    ) -> Vec<CommandSpec> {
        let call = self.call(username, secrets);
        pods.into_iter().map(|pod| call.on(target, pod)).collect()
    }
}

/// The status that one broker reports. A field is `None` if the broker could not report it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerStatus {
    pub node: String,
    pub running: Option<bool>,
    pub version: Option<String>,
    pub khepri: Option<bool>,
    /// A move from Mnesia to Khepri has begun, and no broker is working on it.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub has_interrupted_migration: Option<bool>,
    pub members: Option<Vec<String>>,
    /// The running members that share their metadata with this broker.
    pub up: Option<Vec<String>>,
    /// The members whose Erlang VM responds to this broker.
    #[serde(skip_serializing)]
    pub reachable: Option<Vec<String>>,
    /// The broker paused itself because it's on the minority side of a network partition.
    #[serde(skip_serializing)]
    pub is_paused: bool,
    /// The Erlang VM is running without RabbitMQ, as after `rabbitmqctl stop_app`.
    #[serde(skip_serializing)]
    pub is_stopped: Option<bool>,
    #[serde(skip_serializing, default = "serving::not_asked")]
    #[schemars(skip)]
    pub serving: Option<serving::Serving>,
    #[serde(skip_serializing)]
    pub has_streams: bool,
    pub alarms: Option<Vec<String>>,
    /// Memory in use, in bytes.
    pub memory: Option<u64>,
    /// The total memory that the broker believes is available, in bytes.
    pub memory_limit: Option<u64>,
    /// Free disk space, in bytes.
    pub disk_free: Option<u64>,
    /// The memory alarm threshold, in bytes.
    #[serde(skip_serializing)]
    pub watermark: Option<u64>,
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub wal: Option<wal::WriteAheadLog>,
    /// The disk alarm threshold, in bytes of free space.
    #[serde(skip_serializing)]
    pub disk_limit: Option<u64>,
    /// The ID that a backup wrote to the data directory. Empty if there is none.
    #[serde(skip_serializing)]
    pub data_id: Option<String>,
    /// The brokers that were given up, and that can't connect to this one.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub fenced: Option<Vec<String>>,
    /// Uptime in seconds.
    pub uptime: Option<u64>,
    /// The number of queues in the whole cluster.
    pub queues: Option<u64>,
    /// Queues whose leader is on this broker.
    pub leaders: Option<u64>,
    /// Ready messages in the queues whose leader is on this broker.
    pub ready: Option<u64>,
    pub unacked: Option<u64>,
    /// Messages in quorum queues that are waiting for a retry, or for their dead-letter target.
    pub delayed: Option<u64>,
    /// Queues whose leader is on this broker and that have reported their message counts.
    #[serde(skip_serializing)]
    pub counted: Option<u64>,
    /// Queues in the whole cluster that can report message counts.
    #[serde(skip_serializing)]
    pub countable: Option<u64>,
    /// Stable feature flags that are not enabled.
    pub flags_off: Option<Vec<String>>,
    /// The SHA-256 of the broker's current Erlang cookie, in hex. It's never printed in full.
    #[serde(skip_serializing)]
    pub cookie: Option<String>,
    /// The SHA-256 of the cookie in the file that the broker would read on its next start. Absent
    /// if `RABBITMQ_ERLANG_COOKIE` overrides that file.
    #[serde(skip_serializing)]
    pub cookie_file: Option<String>,
    /// Whether the internal authentication backend accepts the password; `None` if this was not
    /// tested.
    pub login: Option<bool>,
    /// A setting may turn the user away even with the right password.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub restricts_login: Option<bool>,
    /// The authentication backends, such as `rabbit_auth_backend_ldap`.
    pub auth_backends: Option<Vec<String>>,
    /// The profile's administrator and `guest`, if they exist, and the users that mqctl has
    /// created.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub users: Option<Vec<BrokerUser>>,
    /// The cluster's definitions, in export format. Only with [`Detail::Defined`].
    #[serde(skip_serializing)]
    pub defined: Option<Value>,
    /// The running Erlang applications, including plugins. Only with [`Detail::Applications`].
    #[serde(skip_serializing)]
    pub applications: Option<Vec<String>>,
    /// The settings from [`StatusQuery::comparing`] that aren't in effect.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub differing_settings: Option<Vec<settings::DifferingSetting>>,
    /// The largest queues whose leader is on this broker; only with [`Detail::Largest`].
    #[serde(skip_serializing)]
    pub largest: Option<Vec<queue_report::QueueSize>>,
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub queue_report: Option<queue_report::QueueReport>,
    /// Only with [`Detail::Activity`].
    #[serde(skip_serializing)]
    pub activity: Option<traffic::Activity>,
    /// Only with [`Detail::Impaired`].
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub impaired: Option<queues::ClusterQueues>,
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub unavailable: unavailable::Unavailable,
    /// The exchanges whose plugin isn't running, by type. Only with [`Detail::BrokenExchanges`].
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub broken_exchanges: Option<BTreeMap<String, Vec<queues::QueueName>>>,
    /// Only with [`Detail::OrphanedQueues`].
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub orphaned_queues: Option<Vec<serving::OrphanedMember>>,
    /// Only with [`Detail::Listeners`].
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub listeners: Option<setup::Listeners>,
    /// Only with [`Detail::Accounts`], or if the login failed or `users` is empty.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub accounts: Option<setup::Accounts>,
    /// Only with [`Detail::Names`], or for the same reasons as `accounts`.
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub names: Option<setup::Names>,
    /// Only with [`Detail::DeclaredPlugins`].
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub declared_plugins: Option<setup::DeclaredPlugins>,
    /// The users with a guessable password. Only with [`Detail::OpenUsers`].
    #[serde(skip_serializing)]
    #[schemars(skip)]
    pub open_users: Option<Vec<String>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct BrokerUser {
    pub name: String,
    pub tags: Vec<String>,
}

impl BrokerStatus {
    /// Whether the broker is known to accept connections from one of these pods.
    pub(crate) fn has_open_fence(&self, given_up: &[String]) -> bool {
        let Some(fenced) = &self.fenced else { return false };
        !given_up.iter().all(|pod| fenced.iter().any(|broker| pod_of(broker) == *pod))
    }

    /// `None` unless the broker has booted, and so has written its version's format to its volume.
    pub(crate) fn version_and_flags(&self) -> Option<versions::BrokerVersion<'_>> {
        let version = self.version.as_deref().filter(|_| self.running == Some(true))?;
        Some(versions::BrokerVersion {
            series: versions::Series::parse(version)?,
            khepri: self.khepri == Some(true),
            disabled: self.flags_off.as_deref().unwrap_or_default(),
        })
    }

    /// The messages that were counted in the queues whose leader is on this broker.
    pub(crate) fn messages(&self) -> u64 {
        [self.ready, self.unacked, self.delayed].into_iter().flatten().fold(0, u64::saturating_add)
    }

    /// Returns whether the response contains everything that a healthy broker must report,
    /// apart from what it lists as unavailable.
    pub fn is_complete(&self) -> bool {
        let facts = [
            ("peers", self.up.is_some()),
            ("alarms", self.alarms.is_some()),
            ("serving", self.serving.is_some()),
        ];
        let has_all =
            facts.iter().all(|(fact, is_known)| *is_known || self.unavailable.contains_key(*fact));
        self.running.is_some_and(|runs| !runs || has_all)
    }

    /// The cluster's queues that are missing a leader or member, if this broker reported them.
    pub fn impaired_queues(&self) -> Option<&queues::ClusterQueues> {
        self.impaired.as_ref().or_else(|| self.queue_report.as_ref()?.impaired.as_ref())
    }

    /// Whether any broker in the cluster has an alarm.
    pub(crate) fn has_alarm(&self) -> bool {
        self.alarms.as_ref().is_some_and(|alarms| !alarms.is_empty())
    }

    pub fn store(&self) -> &'static str {
        if self.khepri == Some(true) { "Khepri" } else { "Mnesia" }
    }
}

/// Parses the response to a [`StatusQuery`].
///
/// # Errors
/// The reason why there is no response.
pub fn read(reply: &CommandOutput) -> Result<BrokerStatus, String> {
    broker::read(reply)
}

/// Returns a broker's pod name, for example `q-0` for `rabbit@q-0.q-headless.n.svc…`.
///
/// The name comes from a broker or its log, and ends up in commands and scripts. So any character
/// that isn't valid in a hostname becomes `_`, which never appears in a real pod name.
pub(crate) fn pod_of(broker: &str) -> String {
    let host = broker.split_once('@').map_or(broker, |(_, host)| host);
    let pod = host.split('.').next().unwrap_or(host);

    let is_valid = |position, c: char| c.is_ascii_alphanumeric() || (c == '-' && position > 0);
    pod.char_indices().map(|(position, c)| if is_valid(position, c) { c } else { '_' }).collect()
}
