//! The fields of a profile that a backup depends on. A scheduled backup has only the recorded
//! profile and no chart to validate it with, so a field of another type counts as unset.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::chart::{ChartLocation, EmbeddedChart};
use crate::kube::objects::{Kind, ObjectName};
use crate::system::dns_names::is_dns_name;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ProfileOutline {
    backup: Lenient<Backup>,
    chart: Lenient<Chart>,
    credentials: Lenient<Credentials>,
    definitions: Value,
    storage: Lenient<Storage>,
    users: Lenient<Vec<Lenient<Credentials>>>,
    values: Lenient<Values>,
}

impl ProfileOutline {
    pub(crate) fn of(fields: &Value) -> Self {
        Self::deserialize(fields).unwrap_or_default()
    }

    pub(crate) fn has_definitions(&self) -> bool {
        !self.definitions.is_null()
    }

    pub(super) fn has_schedule(&self) -> bool {
        self.backup.0.schedule.0.is_some()
    }

    pub(super) fn repository(&self) -> Option<&str> {
        self.backup.0.repository.0.as_deref()
    }

    pub(super) fn schedule_secret(&self) -> Option<ObjectName> {
        secret_named(&self.backup.0.secret)
    }

    pub(crate) fn storage_class(&self) -> Option<&str> {
        self.storage.0.class.as_deref()
    }

    /// `None` for mqctl's own charts.
    pub(crate) fn chart_location(&self) -> Option<ChartLocation> {
        let reference = self.chart.0.r#ref.as_deref()?;
        if EmbeddedChart::from_reference(reference).is_some() {
            return None;
        }
        ChartLocation::read(reference).ok()
    }

    /// The Secrets that the profile reads passwords or the Erlang cookie from.
    pub(crate) fn source_secrets(&self) -> Vec<ObjectName> {
        let Credentials { erlang_cookie, password } = &self.credentials.0;
        let users = self.users.0.iter().map(|user| &user.0.password);

        let sources = [erlang_cookie, password].into_iter().chain(users);
        sources.filter_map(|source| secret_named(&source.0.secret.name)).collect()
    }

    pub(super) fn ingress_secrets(&self) -> impl Iterator<Item = ObjectName> {
        let Ingress { tls_secret, existing_secret } = &self.values.0.ingress;
        [tls_secret, existing_secret].into_iter().filter_map(secret_named)
    }
}

fn secret_named(name: &Text) -> Option<ObjectName> {
    name.0.as_deref().filter(|name| is_dns_name(name)).map(|name| Kind::Secret.named(name))
}

/// Falls back to the default, so that one field can't make its siblings unreadable.
#[derive(Default)]
struct Lenient<T>(T);

type Text = Lenient<Option<String>>;

impl<'de, T: Default + DeserializeOwned> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(serde_json::from_value(Value::deserialize(deserializer)?).unwrap_or_default()))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Backup {
    schedule: Text,
    repository: Text,
    secret: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Chart {
    r#ref: Option<String>,
}

/// Also fits an entry of `users`, which only has a password.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Credentials {
    erlang_cookie: Lenient<Source>,
    password: Lenient<Source>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Source {
    secret: SecretReference,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SecretReference {
    name: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Storage {
    class: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Values {
    ingress: Ingress,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Ingress {
    tls_secret: Text,
    existing_secret: Text,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_field_of_another_type_hides_no_other() {
        let profile = ProfileOutline::of(&json!({
            "chart": "builtin",
            "users": [{"password": "generate"}, {"password": {"secret": {"name": "shop"}}}],
            "values": {"ingress": {"tlsSecret": false, "existingSecret": "web"}},
        }));

        assert_eq!(profile.source_secrets(), [Kind::Secret.named("shop")]);
        assert_eq!(profile.ingress_secrets().collect::<Vec<_>>(), [Kind::Secret.named("web")]);
    }
}
