//! Which chart a profile uses: the built-in one or another.

use serde_json::{Value, json};

use crate::chart::families::table::{BUILTIN_SHORTCUTS, NO_SECRET, OWN_SECRET, Path, ShortcutValues};
use crate::chart::{
    BUILTIN_VERSION, ChartFamily, Contents, CustomChart, EmbeddedChart, ExternalChart, VALUES_DIGEST, ValuesLayout,
    builtin_contents,
};
use crate::tools::secret::SecretKind;

/// The chart of a profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChartRef {
    /// The chart inside mqctl that `Profile::embedded` names, or the copy of it in `Profile::exported`.
    Builtin,
    /// An external chart, on this computer or remote.
    External(ExternalChart),
}

impl ChartRef {
    /// Returns the chart's default values and schema, as far as mqctl has read them.
    pub(crate) fn contents(&self) -> &Contents {
        match self {
            Self::Builtin => builtin_contents(),
            Self::External(chart) => &chart.contents,
        }
    }

    pub(crate) fn external(&self) -> Option<&ExternalChart> {
        if let Self::External(chart) = self { Some(chart) } else { None }
    }

    /// Returns `None` for the built-in chart and for a custom chart.
    pub(crate) fn family(&self) -> Option<ChartFamily> {
        self.external()?.family()
    }

    /// Returns `None` for a custom chart, because mqctl does not know its values.
    pub(crate) fn shortcuts(&self) -> Option<&'static ShortcutValues> {
        match self {
            Self::Builtin => Some(&BUILTIN_SHORTCUTS),
            Self::External(chart) => Some(&chart.family()?.table().shortcuts),
        }
    }

    /// Returns the chart if it belongs to no known family.
    pub(crate) fn custom(&self) -> Option<&CustomChart> {
        if let ValuesLayout::Custom(custom) = &self.external()?.dialect { Some(custom) } else { None }
    }

    /// Returns the secrets that the chart accepts only as plain values, not from an existing Secret.
    pub(crate) fn plain_secrets(&self) -> Vec<SecretKind> {
        let secrets = self.external().map(ExternalChart::secret_values).unwrap_or_default();
        secrets.into_iter().map(|(_, kind)| kind).collect()
    }

    /// Returns the paths of values that the chart accepts but ignores.
    pub(crate) fn ignored_values(&self) -> Vec<Path> {
        let table = self.external().and_then(|chart| Some((chart.parsed_version(), chart.family()?.table())));
        table.map_or_else(Vec::new, |(version, table)| table.ignored(version).collect())
    }

    /// Returns the values in which a user of Helm passes the password and the Erlang cookie.
    pub(crate) fn credential_values(&self) -> Vec<(Path, SecretKind)> {
        let kind =
            |path: Path| if path.contains(&"password") { SecretKind::Password } else { SecretKind::ErlangCookie };
        self.reserved_because(NO_SECRET).into_iter().map(|path| (path, kind(path))).collect()
    }

    /// Returns the values that name the keys of password and cookie in an existing Secret.
    pub(crate) fn secret_key_values(&self) -> Vec<Path> {
        self.reserved_because(OWN_SECRET)
    }

    fn reserved_because(&self, why: &str) -> Vec<Path> {
        let reserved = self.family().map_or(&[][..], |family| family.table().reserved);
        reserved.iter().filter(|value| value.why == why).map(|value| value.path).collect()
    }

    /// Returns the value that can name the first user in a chart that also reads the name from a Secret, as mqctl does.
    /// The second part is the user that the chart creates if neither contains a name.
    pub(crate) fn other_user(&self) -> Option<(Path, &'static str)> {
        self.family()?.table().other_user
    }

    /// Returns the paths of values that mqctl sets itself, each with the field of the profile that it comes from.
    pub(crate) fn own_values(&self) -> Vec<(Vec<&str>, &'static str)> {
        match self {
            Self::Builtin => BUILTIN_VALUES.iter().map(|(path, field)| (path.to_vec(), *field)).collect(),
            Self::External(chart) => {
                chart.profile_values().into_iter().map(|(path, field)| (path, field.field())).collect()
            }
        }
    }
}

pub(crate) const BUILTIN_VALUES: [(&[&str], &str); 7] = [
    (&["image", "repository"], "image.repository"),
    (&["image", "tag"], "image.tag"),
    (&["replicas"], "replicas"),
    (&["credentials"], "credentials"),
    (&["storage", "class"], "storage.class"),
    (&["storage", "size"], "storage.size"),
    (&["annotations", VALUES_DIGEST], "annotations.mqctl/values"),
];

/// Returns the chart as JSON.
pub(crate) fn in_json(chart: &ChartRef, embedded: EmbeddedChart) -> Value {
    match chart {
        ChartRef::Builtin => {
            json!({"ref": embedded.reference(), "version": BUILTIN_VERSION, "digest": embedded.digest()})
        }
        ChartRef::External(chart) => json!({
            "ref": chart.location.name(), "name": chart.name, "version": chart.version, "dialect": chart.dialect.as_str(),
        }),
    }
}
