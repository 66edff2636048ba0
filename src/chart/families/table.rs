//! The format of the table that describes a chart family. Rows that do not apply to all versions
//! have a range of versions.

use std::fmt;

use serde_json::Value;

use super::hints::HintValues;
use super::translation::TranslationSpec;
use super::{BUILTIN, ChartFamily, ProfileField};
use crate::chart::version::{Version, VersionRange};

/// An [`IgnoredValue`] has no value to use instead.
pub(crate) const NOTHING: &str = "";

/// Why the profile's values must not contain a secret.
pub(crate) const NO_SECRET: &str = "a profile must not contain secrets; use `credentials`";
/// Why the profile must not name an existing volume claim.
pub(crate) const OWN_VOLUMES: &str = "each broker needs its own volume; delete this key";
/// Why paths and names must keep the chart's defaults.
pub(crate) const NEEDS_DEFAULT: &str = "mqctl relies on the chart's default; delete this key";
/// Why the names of the keys in the Secret must keep the chart's defaults.
pub(crate) const OWN_SECRET: &str = "mqctl's Secret has the chart's default keys; delete this key";

/// The initial delay for a liveness probe that fails until the broker has booted.
///
/// With this delay Kubernetes does not restart a booting broker before 750 s. A broker waits 300 s
/// for its peers and then exits by itself, and RabbitMQ 3.10 was seen to do so after 716 s. If a
/// broker hangs later, the probe finds it as soon as before.
pub(crate) const LIVENESS_DELAY: OverrideValue = OverrideValue::Number(LIVENESS_DELAY_SECONDS);
/// The initial delay of the liveness probe, in seconds.
pub(crate) const LIVENESS_DELAY_SECONDS: u32 = 600;

/// The path of a value, one key for each level.
pub(crate) type Path = &'static [&'static str];

/// All that mqctl knows about a chart family.
#[derive(Debug)]
pub(crate) struct FamilySpec {
    /// The value of `chart.dialect` in a profile.
    pub(crate) name: &'static str,
    /// The versions that the table covers.
    pub(crate) known: VersionRange,
    /// The source of all facts without a range of versions. The test chart that imitates the family
    /// has this version too.
    pub(crate) newest_checked: &'static str,
    /// Why older versions are refused: the end of a sentence that begins with "older versions".
    pub(crate) older: &'static str,

    /// The repositories whose chart `rabbitmq` belongs to the family.
    pub(crate) repositories: &'static [Repository],
    /// Whether the name alone, as `chart.ref`, stands for `NAME/rabbitmq`.
    pub(crate) has_short_reference: bool,
    /// Keys that identify the family: only its default values contain all of them.
    pub(crate) identifying_keys: &'static [Path],
    /// A text that `home` or `sources` in the family's Chart.yaml contain.
    pub(crate) origin: &'static str,

    /// The label with the chart's name.
    pub(crate) name_label: &'static str,
    /// The label with the release's name.
    pub(crate) release_label: &'static str,
    /// The ending of the headless Service's name, after the StatefulSet's name.
    pub(crate) headless: &'static str,
    /// The name of the volume claim template.
    pub(crate) claim: &'static str,
    /// Never empty.
    pub(crate) volume_paths: &'static [VolumePaths],
    /// The id of the user that the broker runs as.
    pub(crate) user: u32,

    pub(crate) mapped: &'static [ValueMapping],
    pub(crate) shortcuts: ShortcutValues,

    /// The characters that a password may contain, if the chart does not accept all.
    pub(crate) passwords: &'static [PasswordRule],
    pub(crate) force_boot: ForceBoot,
    /// The versions whose headless Service also publishes pods that are not ready. Brokers that
    /// wait for each other need this to connect.
    pub(crate) publishes_unready: VersionRange,
    /// The versions that create all pods at once by default.
    pub(crate) parallel: VersionRange,
    /// Whether the chart writes the Erlang cookie to a volume only once. A new cookie in the Secret
    /// then reaches no broker.
    pub(crate) writes_cookie_once: bool,
    /// The versions that may generate a new password and Erlang cookie at each upgrade, unless the
    /// values name both.
    pub(crate) regenerates_secrets: VersionRange,
    /// The versions in which a stopping broker waits until no queue loses its majority.
    pub(crate) waits_for_quorum: VersionRange,
    /// Whether the chart writes `listeners.tcp.default`. Port 5672 then stays open beside other
    /// listeners.
    pub(crate) sets_default_listener: bool,
    /// The value that makes the chart set up a certificate and the Service's port for TLS.
    pub(crate) tls_switch: Option<Path>,
    /// The value that can name the first user in a chart that also reads the name from a Secret, as
    /// mqctl does. The second part is the user that the chart creates if neither contains a name.
    pub(crate) other_user: Option<(Path, &'static str)>,

    pub(crate) overrides: &'static [DefaultOverride],
    pub(crate) reserved: &'static [ReservedValue],
    /// The defaults, if not empty, of the mapped and the reserved values. They stand in for a
    /// values.yaml that mqctl has not read. The argument is the mount path of the volume.
    pub(crate) defaults: fn(&str) -> Value,
    pub(crate) ignored: &'static [IgnoredValue],

    pub(crate) hints: HintValues,
    pub(crate) translation: TranslationSpec,
}

impl FamilySpec {
    /// The values that mqctl sets from the profile in a chart of this version.
    pub(crate) fn values(&self, version: Version) -> impl Iterator<Item = (Path, ProfileField)> {
        let rows = self.mapped.iter().filter(move |row| row.versions.contains(version));
        rows.map(|row| (row.path, row.field))
    }

    /// A version without a row gets the paths of the last row.
    pub(crate) fn paths(&self, version: Version) -> &VolumePaths {
        let matching = self.volume_paths.iter().find(|paths| paths.versions.contains(version));
        matching.unwrap_or(&self.volume_paths[self.volume_paths.len() - 1])
    }

    /// The values that a chart of this version accepts but ignores.
    pub(crate) fn ignored(&self, version: Version) -> impl Iterator<Item = Path> {
        self.ignored.iter().filter(move |row| row.versions.contains(version)).map(|row| row.path)
    }

    /// The paths that `values:` of the profile must not contain, each with the reason.
    pub(crate) fn refused(&self, version: Version) -> impl Iterator<Item = (Path, String)> {
        let reserved = self.reserved.iter().filter(move |row| row.versions.contains(version));
        let ignored = self.ignored.iter().filter(move |row| row.versions.contains(version));

        reserved
            .map(|row| (row.path, row.why.to_owned()))
            .chain(ignored.map(|row| (row.path, row.to_string())))
    }
}

/// The part of a reference before `/rabbitmq`: the usual name of a Helm repository, or the last
/// folder in a registry.
#[derive(Debug)]
pub(crate) struct Repository {
    /// Only the major version of a chart is compared with this range.
    pub(crate) versions: VersionRange,
    pub(crate) name: &'static str,
}

/// The path at which the broker's container mounts its volume, and the folder that contains the
/// data folders of the brokers.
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

/// The values of a chart for the fields `resources`, `plugins`, `configuration`, `tls` and
/// `version` of a profile.
#[derive(Debug)]
pub(crate) struct ShortcutValues {
    pub(crate) resources: Path,
    /// The value for plugins in addition to those that the chart needs.
    pub(crate) plugins: Path,
    pub(crate) plugin_format: PluginFormat,
    pub(crate) configuration: Path,
    /// The value for the name of the Secret, or what the user has to write under `values:` instead.
    pub(crate) tls_secret: Result<Path, &'static str>,
    /// mqctl derives a tag from `version` only for the official image.
    pub(crate) runs_official_image: bool,
}

impl ShortcutValues {
    /// Looks a family up by its name, which may be `builtin`. `None` for an unknown chart.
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
    /// Names with blanks between them. The chart's default is this plugin.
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

/// A limit for passwords in a chart that does not quote them.
#[derive(Debug)]
pub(crate) struct PasswordRule {
    pub(crate) versions: VersionRange,
    pub(crate) fits: fn(char) -> bool,
    /// What the chart does with the password, and which characters are safe.
    pub(crate) why: &'static str,
}

/// Whether the chart can force the boot of the brokers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ForceBoot {
    /// The value that forces the boot at every start of a broker with data, as long as it is set.
    Key(Path),
    /// Why the chart has no value that helps: the end of a sentence that begins with the family's
    /// name.
    Useless(&'static str),
}

/// A default that causes trouble, and the value that mqctl sets instead, unless the profile sets
/// its own.
#[derive(Debug)]
pub(crate) struct DefaultOverride {
    pub(crate) versions: VersionRange,
    /// The versions of RabbitMQ that need the override. It also applies if the image's tag does not
    /// show the version.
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
    pub(crate) why: &'static str,
}

/// A value of other versions or families that these versions accept but ignore.
#[derive(Debug)]
pub(crate) struct IgnoredValue {
    pub(crate) versions: VersionRange,
    pub(crate) path: Path,
    /// The value that they read instead, or [`NOTHING`].
    pub(crate) instead: &'static str,
}

impl fmt::Display for IgnoredValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.instead {
            NOTHING => f.write_str("this chart ignores this key and has no other one for it"),
            key => write!(f, "this chart ignores this key; use `{key}`"),
        }
    }
}

// The following functions let a row of a table fit on one line.

pub(crate) const fn repository(versions: VersionRange, name: &'static str) -> Repository {
    Repository { versions, name }
}

pub(crate) const fn key(versions: VersionRange, path: Path, field: ProfileField) -> ValueMapping {
    ValueMapping { versions, path, field }
}

pub(crate) const fn reserved(
    versions: VersionRange,
    path: Path,
    why: &'static str,
) -> ReservedValue {
    ReservedValue { versions, path, why }
}

pub(crate) const fn ignored(
    versions: VersionRange,
    path: Path,
    instead: &'static str,
) -> IgnoredValue {
    IgnoredValue { versions, path, instead }
}
