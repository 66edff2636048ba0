//! A profile after all of its fields were checked.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde_json::{Map, Value};

use super::backup::BackupSettings;
use super::discovered::Discovered;
use super::exemptions::Exemptions;
use super::exposure::Exposure;
use super::shortcuts::Shortcut;
use super::tls::CertificateOptions;
use super::{ProfileText, RestoredObjects};
use crate::chart::{ChartRef, EmbeddedChart, ExportedChart};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::units::{DnsLabel, Quantity, ReleaseName, format_duration};

/// The version of the file format that this program reads: `format: 1`.
pub const FORMAT: i64 = 1;

const DURATION_PATTERN: &str = "^([0-9]{1,6}h)?([0-9]{1,6}m)?([0-9]{1,6}s)?$";

/// A checked profile.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// The file name without its extension. Commands take it as NAME.
    pub name: String,
    pub path: PathBuf,
    pub text: ProfileText,
    /// Default: `name`.
    pub release: ReleaseName,
    pub namespace: DnsLabel,
    /// The only kube context in which mqctl uses this profile. `None` allows any context.
    pub context: Option<String>,
    /// Whether the user must type the name of the release at a terminal before mqctl deletes data.
    /// `--confirm` does not replace this. Default: no.
    pub protected: bool,
    pub chart: ChartRef,
    /// Which of mqctl's own charts `ChartRef::Builtin` stands for.
    pub embedded: EmbeddedChart,
    /// The copy of the built-in chart that `chart.ref` names. Helm gets it instead of the embedded
    /// files.
    pub exported: Option<ExportedChart>,
    pub image: Image,
    /// Whether the image tag comes from `version`.
    pub has_version: bool,
    /// The number of brokers, 1 to 9. Default: 3.
    pub replicas: u32,
    pub storage: Storage,
    pub credentials: Credentials,
    pub certificate: CertificateOptions,
    /// The users of applications. Default: none.
    pub users: Vec<ApplicationUser>,
    /// The Service for clients outside the cluster. Default: none.
    pub expose: Option<Exposure>,
    /// The definitions file that mqctl imports after the first installation. Its path is joined to
    /// the profile's folder. Default: none.
    pub definitions: Option<PathBuf>,
    /// The content of `values:`, and the values that the shortcuts stand for.
    pub values: Map<String, Value>,
    pub shortcuts: Vec<Shortcut>,
    pub timeouts: Timeouts,
    pub doctor: Exemptions,
    pub backup: BackupSettings,
    /// Warnings about settings that are allowed, but may have unwanted effects.
    pub warnings: Vec<Warning>,
    /// Set if the profile has no file, and describes what mqctl has found in the cluster.
    pub discovered: Option<Box<Discovered>>,
    /// The namespace of production, if the release is a rehearsal. The settings that would reach
    /// production have been removed then.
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
    pub const TAG: &str = "4.3.6-management";
}

/// The volume of each broker.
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

/// The broker's first user, and the sources of its password and of the Erlang cookie. Without a
/// source, mqctl takes them from the profile's secrets file or from the cluster.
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
    /// A variable of mqctl's environment.
    Env(String),
    /// A file. A relative path is already joined to the profile's folder.
    File(PathBuf),
    /// A program and its arguments; the secret is its output.
    Command(Vec<String>),
    /// One key of a Secret in the profile's namespace.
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

/// The section `timeouts`. The JSON Schema shows the comments of its fields to users.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub struct Timeouts {
    /// Limit for Helm.
    #[schemars(with = "Option<String>", pattern(DURATION_PATTERN), length(min = 2))]
    #[schemars(extend("default" = format_duration(Timeouts::DEFAULT), "examples" = ["15m"]))]
    pub install: Duration,

    /// Limit until the started brokers form one cluster, and until a broker stops.
    #[schemars(with = "Option<String>", pattern(DURATION_PATTERN), length(min = 2))]
    #[schemars(extend("default" = format_duration(Timeouts::DEFAULT), "examples" = ["15m"]))]
    pub boot: Duration,
}

impl Timeouts {
    /// Ten minutes.
    pub const DEFAULT: Duration = Duration::from_secs(600);
}

/// A warning about a setting that is allowed, but may not be intended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The path of the field, such as `replicas`.
    pub path: String,
    pub text: String,
}

impl Warning {
    pub(super) fn new(path: impl Into<String>, text: impl Into<String>) -> Self {
        Self { path: path.into(), text: text.into() }
    }
}

impl Profile {
    /// Whether the profile leaves a secret to the secrets file. If not, mqctl writes none to a file.
    pub(crate) fn has_secrets_file(&self) -> bool {
        self.credentials.password.is_none() || self.credentials.erlang_cookie.is_none()
    }

    pub(crate) fn generates_passwords(&self) -> bool {
        self.users.iter().any(ApplicationUser::is_generated)
    }
}
