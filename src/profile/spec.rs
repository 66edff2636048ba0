//! The types that make up a validated profile.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde_json::{Map, Value};

use super::backup::BackupSettings;
use super::discovered::Discovered;
use super::exemptions::{Exemptions, ExpendableQueues};
use super::exposure::Exposure;
use super::misread::Misreading;
use super::shortcuts::Shortcut;
use super::tls::CertificateOptions;
use super::{ProfileText, RestoredObjects};
use crate::chart::{ChartRef, EmbeddedChart, ExportedChart};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::dns_names::{DnsLabel, ReleaseName};
use crate::system::units::{Quantity, format_duration};

/// The supported file format version: `format: 1`.
pub const FORMAT: i64 = 1;

const DURATION_PATTERN: &str = "^([0-9]{1,6}h)?([0-9]{1,6}m)?([0-9]{1,6}s)?$";

/// A validated profile.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// The file name without its extension. Commands take it as NAME.
    pub name: String,
    pub path: PathBuf,
    pub text: ProfileText,
    /// Default: `name`.
    pub release: ReleaseName,
    pub namespace: DnsLabel,
    /// Where `--namespace` puts the release instead.
    pub other_namespace: Option<String>,
    /// The only kube context this profile can be used with. `None` allows any.
    pub context: Option<String>,
    /// Whether the user must type the release name in a terminal before mqctl deletes data.
    /// `--confirm` doesn't bypass this. Default: false.
    pub protected: bool,
    pub expendable_queues: ExpendableQueues,
    pub chart: ChartRef,
    /// Which of mqctl's own charts `ChartRef::Builtin` refers to.
    pub embedded: EmbeddedChart,
    /// The copy of the built-in chart that `chart.ref` points to. Helm uses it instead of the
    /// embedded files.
    pub exported: Option<ExportedChart>,
    pub image: Image,
    /// Whether the image tag comes from `version`.
    pub has_version: bool,
    /// The number of brokers. Default: 3.
    pub replicas: u32,
    pub storage: Storage,
    pub credentials: Credentials,
    pub certificate: CertificateOptions,
    pub users: Vec<ApplicationUser>,
    /// The Service for clients outside the cluster. Default: none.
    pub expose: Option<Exposure>,
    /// The definitions file to import, resolved against the profile's directory. Default: none.
    pub definitions: Option<PathBuf>,
    /// The contents of `values:`, plus the expanded shortcuts.
    pub values: Map<String, Value>,
    pub shortcuts: Vec<Shortcut>,
    pub timeouts: Timeouts,
    pub doctor: Exemptions,
    pub backup: BackupSettings,
    pub warnings: Vec<Warning>,
    /// The text that wouldn't have the intended effect.
    pub misread: Vec<Misreading>,
    /// Set if the profile was derived from the cluster instead of read from a file.
    pub discovered: Option<Box<Discovered>>,
    /// For a rehearsal, the production namespace. Settings that would affect production have been
    /// removed.
    pub rehearsal_of: Option<String>,
    /// Empty, except during a restore.
    pub restored: RestoredObjects,
}

/// The broker's container image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// Default: [`Image::REPOSITORY`].
    pub repository: String,
    /// Default: [`Image::TAG`]. May end in a digest, `@sha256:…`.
    pub tag: String,
}

impl Image {
    /// The official image.
    pub const REPOSITORY: &str = "rabbitmq";
    pub const TAG: &str = "4.3.8-management";
}

/// Each broker's volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    /// The StorageClass. `None` for the cluster's default class.
    pub class: Option<String>,
    /// Default: [`Storage::SIZE`].
    pub size: Quantity,
}

impl Storage {
    pub const SIZE: &str = "8Gi";
}

/// The initial administrator, and the sources of its password and the Erlang cookie. A secret with
/// no source comes from the profile's secrets file or the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// Default: [`Credentials::USERNAME`].
    pub username: String,
    pub password: Option<SecretSource>,
    pub erlang_cookie: Option<SecretSource>,
}

impl Credentials {
    pub const USERNAME: &str = "user";
}

/// The source of a secret, never the secret itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretSource {
    /// An environment variable.
    Env(String),
    /// A file, already resolved against the profile's directory.
    File(PathBuf),
    /// A program and its arguments; the secret is its output.
    Command(Vec<String>),
    /// A key in a Secret in the profile's namespace.
    Secret { name: String, key: String },
}

impl fmt::Display for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(f, "${name}"),
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Command(words) => {
                write!(f, "command `{}`", words.first().map_or("", String::as_str))
            }
            Self::Secret { name, .. } => write!(f, "Secret {name}"),
        }
    }
}

/// The `timeouts` section. The field comments are user-facing: they end up in the JSON Schema.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub struct Timeouts {
    /// How long to wait for Helm.
    #[schemars(with = "Option<String>", pattern(DURATION_PATTERN), length(min = 2))]
    #[schemars(extend("default" = format_duration(Timeouts::DEFAULT), "examples" = ["15m"]))]
    pub install: Duration,

    /// How long to wait for the brokers to start and form a cluster, or for a broker to stop.
    #[schemars(with = "Option<String>", pattern(DURATION_PATTERN), length(min = 2))]
    #[schemars(extend("default" = format_duration(Timeouts::DEFAULT), "examples" = ["15m"]))]
    pub boot: Duration,

    /// How long to wait for applications to reconnect after a broker restarts.
    #[schemars(with = "Option<String>", pattern(DURATION_PATTERN), length(min = 2))]
    #[schemars(extend("default" = format_duration(Timeouts::RECONNECT), "examples" = ["5m"]))]
    pub reconnect: Duration,
}

impl Timeouts {
    pub const DEFAULT: Duration = Duration::from_secs(600);
    pub const RECONNECT: Duration = Duration::from_secs(60);
}

/// A warning about a setting that is valid but may be unintended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The field path, such as `replicas`.
    pub path: String,
    pub text: String,
}

impl Warning {
    pub(super) fn new(path: impl Into<String>, text: impl Into<String>) -> Self {
        Self { path: path.into(), text: text.into() }
    }
}

impl Profile {
    /// Whether any credential is left to the secrets file. If not, mqctl writes no secrets to disk.
    pub(crate) fn has_secrets_file(&self) -> bool {
        self.credentials.password.is_none() || self.credentials.erlang_cookie.is_none()
    }

    pub(crate) fn generates_passwords(&self) -> bool {
        self.users.iter().any(ApplicationUser::is_generated)
    }
}
