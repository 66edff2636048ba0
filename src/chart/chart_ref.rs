//! The chart that a profile uses, built-in or external.

use serde_json::Value;

use super::default_values::Path;
use super::families::hints::{BUILTIN_HINTS, HintValues};
use super::families::table::{
    BUILTIN_SECRETS, BUILTIN_SHORTCUTS, ExistingSecret, Reserved, ShortcutValues,
};
use super::{ChartFamily, Contents, ExternalChart, VALUES_DIGEST, builtin_contents};
use crate::system::secret::SecretKind;

/// The built-in chart's values that mqctl sets, and the profile field each one comes from.
pub(crate) const BUILTIN_VALUES: [(&[&str], &str); 7] = [
    (&["image", "repository"], "image.repository"),
    (&["image", "tag"], "image.tag"),
    (&["replicas"], "replicas"),
    (&["credentials"], "credentials"),
    (&["storage", "class"], "storage.class"),
    (&["storage", "size"], "storage.size"),
    (&["annotations", VALUES_DIGEST], "annotations.mqctl/values"),
];

/// The chart that a profile uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChartRef {
    /// The embedded chart selected by `Profile::embedded`, or its copy in `Profile::exported`.
    Builtin,
    /// A local or remote external chart.
    External(ExternalChart),
    /// Whatever installed a discovered release. Only its live objects are known, so it can't be
    /// rendered. Never appears in a profile file.
    Unknown,
}

impl ChartRef {
    /// The chart's default values and schema, if mqctl has read them.
    pub(crate) fn contents(&self) -> &Contents {
        static EMPTY: Contents = Contents { defaults: Value::Null, schema: Value::Null };
        match self {
            Self::Unknown => &EMPTY,
            Self::Builtin => builtin_contents(),
            Self::External(chart) => &chart.contents,
        }
    }

    pub(crate) fn external(&self) -> Option<&ExternalChart> {
        if let Self::External(chart) = self { Some(chart) } else { None }
    }

    /// `None` for the built-in chart and for an unknown chart.
    pub(crate) fn family(&self) -> Option<ChartFamily> {
        Some(self.external()?.family)
    }

    /// `None` for an unknown chart.
    pub(crate) fn shortcuts(&self) -> Option<&'static ShortcutValues> {
        match self {
            Self::Builtin => Some(&BUILTIN_SHORTCUTS),
            Self::External(chart) => Some(&chart.family.table().shortcuts),
            Self::Unknown => None,
        }
    }

    /// `None` for an unknown chart.
    pub(crate) fn hints(&self) -> Option<&'static HintValues> {
        match self {
            Self::Builtin => Some(&BUILTIN_HINTS),
            Self::External(chart) => Some(&chart.family.table().hints),
            Self::Unknown => None,
        }
    }

    /// The key for environment variables that come from a Secret, if the chart has one.
    pub(crate) fn variables_key(&self) -> Option<&'static str> {
        self.hints()?.variables
    }

    /// The values that Helm users set to pass the password and the Erlang cookie.
    pub(crate) fn credential_values(&self) -> Vec<(Path, SecretKind)> {
        let mut values = Vec::new();
        for path in self.reserved_because(Reserved::Secret) {
            let is_password = path.contains(&"password");
            let kind = if is_password { SecretKind::Password } else { SecretKind::ErlangCookie };
            values.push((path, kind));
        }
        values
    }

    pub(crate) fn existing_secrets(&self) -> &'static [ExistingSecret] {
        self.family().map_or(BUILTIN_SECRETS, |family| family.table().existing_secrets)
    }

    /// The values that select the password and cookie keys in an existing Secret.
    pub(crate) fn secret_key_values(&self) -> Vec<Path> {
        self.reserved_because(Reserved::SecretKeyName)
    }

    fn reserved_because(&self, why: Reserved) -> Vec<Path> {
        let reserved = self.family().into_iter().flat_map(|family| family.table().reserved);
        reserved.filter(|row| row.why == why).map(|row| row.path).collect()
    }

    /// For charts where mqctl passes the username in a Secret: the value that sets it directly, and
    /// the user that the chart creates if neither is set.
    pub(crate) fn other_user(&self) -> Option<(Path, &'static str)> {
        self.family()?.table().other_user
    }

    /// The paths of the values that mqctl sets, and the profile field each one comes from.
    pub(crate) fn own_values(&self) -> Vec<(Vec<&str>, &'static str)> {
        match self {
            Self::Builtin => {
                BUILTIN_VALUES.iter().map(|(path, field)| (path.to_vec(), *field)).collect()
            }
            Self::External(chart) => chart
                .profile_values()
                .into_iter()
                .map(|(path, field)| (path, field.field()))
                .collect(),
            Self::Unknown => Vec::new(),
        }
    }
}
