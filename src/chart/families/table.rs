//! The table that describes a chart family. Version-specific rows carry a version range.

use serde_json::Value;

use super::hints::HintValues;
use super::translation::Rows;
use super::{BUILTIN, ChartFamily, ProfileField};
use crate::chart::default_values::Path;
use crate::chart::version::{ALL, Version, VersionRange};
use crate::system::secret::SecretKind;

/// The initial delay for a liveness probe that fails until the broker has booted.
///
/// This gives a booting broker 750 s before Kubernetes restarts it. A broker waits 300 s for its
/// peers and then exits on its own, though RabbitMQ 3.10 has been seen to take 716 s. The probe
/// still catches later hangs just as quickly.
pub(crate) const LIVENESS_DELAY: OverrideValue = OverrideValue::Number(LIVENESS_DELAY_SECONDS);
pub(crate) const LIVENESS_DELAY_SECONDS: u32 = 600;

/// Everything mqctl knows about a chart family.
#[derive(Debug)]
pub(crate) struct FamilySpec {
    /// The value of `chart.dialect` in a profile.
    pub(crate) name: &'static str,
    /// The versions that the table covers.
    pub(crate) known: VersionRange,
    /// The newest published version that the table is known to fit. New profiles use it by default.
    pub(crate) newest_checked: &'static str,
    /// Why older versions are rejected. Completes the sentence "older versions …".
    pub(crate) older: &'static str,

    /// The repositories whose `rabbitmq` chart belongs to the family.
    pub(crate) repositories: &'static [Repository],
    /// Whether `chart.ref` accepts the bare name as shorthand for `NAME/rabbitmq`.
    pub(crate) has_short_reference: bool,
    /// No other family's default values contain all of these keys.
    pub(crate) identifying_keys: &'static [Path],
    /// A substring of `home` or `sources` in the family's Chart.yaml.
    pub(crate) origin: &'static str,

    /// The label that holds the chart name.
    pub(crate) name_label: &'static str,
    /// The label that holds the release name.
    pub(crate) release_label: &'static str,
    /// The suffix that turns the StatefulSet name into the headless Service name.
    pub(crate) headless: &'static str,
    /// The name of the volume claim template.
    pub(crate) claim: &'static str,
    /// Never empty.
    pub(crate) volume_paths: &'static [VolumePaths],
    /// The UID that the broker runs as.
    pub(crate) user: u32,

    pub(crate) mapped: &'static [ValueMapping],
    pub(crate) shortcuts: ShortcutValues,

    pub(crate) existing_secrets: &'static [ExistingSecret],
    /// Restrictions on the characters in a password, if any.
    pub(crate) passwords: &'static [PasswordRule],
    pub(crate) force_boot: ForceBoot,
    /// The versions whose headless Service also publishes unready pods. Brokers that are waiting
    /// for each other need this to connect.
    pub(crate) publishes_unready: VersionRange,
    /// The versions that create all pods at once by default.
    pub(crate) parallel: VersionRange,
    /// Whether the chart writes the Erlang cookie to the volume only once, so brokers never pick up
    /// a new cookie from the Secret.
    pub(crate) writes_cookie_once: bool,
    /// The versions that may regenerate the password and Erlang cookie on every upgrade, unless the
    /// values set both.
    pub(crate) regenerates_secrets: VersionRange,
    /// The versions in which a broker delays shutdown until no queue would lose its majority.
    pub(crate) waits_for_quorum: VersionRange,
    /// Whether the chart sets `listeners.tcp.default`, which keeps port 5672 open alongside any
    /// other listeners.
    pub(crate) sets_default_listener: bool,
    /// The value that makes the chart set up a certificate and the Service's TLS port.
    pub(crate) tls_switch: Option<Path>,
    /// For charts where mqctl passes the username in a Secret: the value that sets it directly, and
    /// the user that the chart creates if neither is set.
    pub(crate) other_user: Option<(Path, &'static str)>,

    pub(crate) overrides: &'static [DefaultOverride],
    pub(crate) reserved: &'static [ReservedValue],
    /// The non-empty defaults of the mapped and reserved values, used when mqctl hasn't read
    /// values.yaml. Takes the volume's mount path.
    pub(crate) defaults: fn(&str) -> Value,

    pub(crate) hints: HintValues,
    pub(crate) translation: Rows,
}

impl FamilySpec {
    /// The values that mqctl sets from the profile in a chart of this version.
    pub(crate) fn values(&self, version: Version) -> impl Iterator<Item = (Path, ProfileField)> {
        let rows = self.mapped.iter().filter(move |row| row.versions.contains(version));
        rows.map(|row| (row.path, row.field))
    }

    /// Falls back to the last row if none matches the version.
    pub(crate) fn paths(&self, version: Version) -> &VolumePaths {
        let matching = self.volume_paths.iter().find(|paths| paths.versions.contains(version));
        matching.unwrap_or(&self.volume_paths[self.volume_paths.len() - 1])
    }

    /// The paths that aren't allowed in the profile's `values:`, and why.
    pub(crate) fn refused(&self, version: Version) -> impl Iterator<Item = (Path, String)> {
        let reserved = self.reserved.iter().filter(move |row| row.versions.contains(version));
        reserved.map(|row| (row.path, row.why.to_string()))
    }
}

/// The part of a reference before `/rabbitmq`: a Helm repository's conventional name, or the last
/// path segment in a registry.
#[derive(Debug)]
pub(crate) struct Repository {
    /// Only the chart's major version is checked against this range.
    pub(crate) versions: VersionRange,
    pub(crate) name: &'static str,
}

/// Where the broker container mounts its volume, and the parent of the brokers' data directories.
#[derive(Debug)]
pub(crate) struct VolumePaths {
    pub(crate) versions: VersionRange,
    pub(crate) volume: &'static str,
    pub(crate) data_dir: &'static str,
}

/// A value that mqctl sets from the profile.
#[derive(Debug)]
pub(crate) struct ValueMapping {
    pub(crate) versions: VersionRange,
    pub(crate) path: Path,
    pub(crate) field: ProfileField,
}

/// The chart values behind the profile's `resources`, `plugins`, `configuration`, `tls` and
/// `version` fields.
#[derive(Debug)]
pub(crate) struct ShortcutValues {
    pub(crate) resources: Path,
    /// The value for extra plugins, on top of the ones the chart needs.
    pub(crate) plugins: Path,
    pub(crate) plugin_format: PluginFormat,
    pub(crate) configuration: Path,
    /// The value for the Secret name, or what the user has to put under `values:` instead.
    pub(crate) tls_secret: Result<Path, &'static str>,
    /// mqctl derives a tag from `version` only for the official image.
    pub(crate) runs_official_image: bool,
}

impl ShortcutValues {
    /// Looks up a family by name, including `builtin`. `None` for an unknown chart.
    pub(crate) fn of_family(name: &str) -> Option<&'static Self> {
        if name == BUILTIN {
            return Some(&BUILTIN_SHORTCUTS);
        }
        Some(&ChartFamily::from_name(name)?.table().shortcuts)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum PluginFormat {
    List,
    /// Space-separated names. `default` is the plugin that the chart enables by default.
    Text {
        default: &'static str,
    },
}

pub(crate) const BUILTIN_SHORTCUTS: ShortcutValues = ShortcutValues {
    resources: &["resources"],
    plugins: &["extraPlugins"],
    plugin_format: PluginFormat::List,
    configuration: &["configuration"],
    tls_secret: Ok(&["tls", "existingSecret"]),
    runs_official_image: true,
};

/// The values that point a chart to a credential in the user's own Secret.
#[derive(Debug)]
pub(crate) struct ExistingSecret {
    pub(crate) kind: SecretKind,
    pub(crate) name: Path,
    /// Empty if no value selects the key.
    pub(crate) key: Path,
    /// The key that the chart falls back to.
    pub(crate) default_key: Option<&'static str>,
}

pub(crate) const BUILTIN_SECRETS: &[ExistingSecret] = &[
    ExistingSecret {
        kind: SecretKind::Password,
        name: &["credentials", "existingSecret"],
        key: &["credentials", "passwordKey"],
        default_key: None,
    },
    ExistingSecret {
        kind: SecretKind::ErlangCookie,
        name: &["credentials", "existingSecret"],
        key: &["credentials", "erlangCookieKey"],
        default_key: None,
    },
];

/// A restriction on passwords, for charts that don't quote them.
#[derive(Debug)]
pub(crate) struct PasswordRule {
    pub(crate) versions: VersionRange,
    pub(crate) fits: fn(char) -> bool,
    /// What the chart does with the password, and which characters are safe.
    pub(crate) why: &'static str,
}

impl PasswordRule {
    /// For a chart that sets `RABBITMQ_DEFAULT_PASS`.
    pub(crate) const IN_VARIABLE: Self = Self {
        versions: ALL,
        fits: |character| character.is_ascii(),
        why: "the chart passes it in a variable that RabbitMQ doesn't read as UTF-8; use only ASCII \
              characters",
    };
}

/// Whether the chart can force-boot brokers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ForceBoot {
    /// While this value is set, a broker with existing data is force-booted on every start.
    Key(Path),
    /// Why the chart has no usable value. Completes the sentence "the `NAME` chart …".
    Useless(&'static str),
}

/// A problematic default and the value that mqctl uses instead, unless the profile sets its own.
#[derive(Debug)]
pub(crate) struct DefaultOverride {
    pub(crate) versions: VersionRange,
    /// The RabbitMQ versions that need the override. It also applies if the image tag doesn't
    /// reveal the version.
    pub(crate) brokers: VersionRange,
    pub(crate) path: Path,
    pub(crate) value: OverrideValue,
    /// A value that makes the default harmless if the profile sets it.
    pub(crate) unless: Option<Path>,
    pub(crate) why: &'static str,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum OverrideValue {
    On,
    Number(u32),
    Mapping(fn() -> Value),
}

impl OverrideValue {
    pub(crate) fn value(self) -> Value {
        match self {
            Self::On => true.into(),
            Self::Number(number) => number.into(),
            Self::Mapping(build) => build(),
        }
    }
}

/// A value that must keep the chart's default, because mqctl or its Secret depends on it.
#[derive(Debug)]
pub(crate) struct ReservedValue {
    pub(crate) versions: VersionRange,
    pub(crate) path: Path,
    pub(crate) why: Reserved,
}

/// Why a profile can't set a value. `Display` prints the advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub(crate) enum Reserved {
    #[strum(to_string = "a profile must not contain secrets; use `credentials`")]
    Secret,
    #[strum(to_string = "mqctl's Secret uses the chart's default key names; delete this key")]
    SecretKeyName,
    #[strum(to_string = "each broker needs its own volume; delete this key")]
    SharedVolume,
    #[strum(to_string = "mqctl relies on the chart's default; delete this key")]
    NeedsDefault,
    /// Existing brokers can't drop such a key without leaving their data.
    #[strum(to_string = "mqctl relies on the chart's default node names; delete this key, or use \
                         `mqctl migrate` if brokers already have data under other names")]
    RenamesNodes,
    #[strum(to_string = "{0}")]
    Other(&'static str),
}

// These constructors keep each table row on one line.

pub(crate) const fn repository(versions: VersionRange, name: &'static str) -> Repository {
    Repository { versions, name }
}

pub(crate) const fn key(versions: VersionRange, path: Path, field: ProfileField) -> ValueMapping {
    ValueMapping { versions, path, field }
}

pub(crate) const fn reserved(versions: VersionRange, path: Path, why: Reserved) -> ReservedValue {
    ReservedValue { versions, path, why }
}
