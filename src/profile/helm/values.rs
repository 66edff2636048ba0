//! The values that an external chart gets for the fields of a profile.

use serde_json::{Value, json};

use crate::chart::{ExternalChart, ProfileField, set};
use crate::profile::Profile;
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;

/// Registry and repository of the image that Bitnami's charts accept without `allowInsecureImages`.
const BITNAMI_IMAGE: (&str, &str) = ("docker.io", "bitnami/rabbitmq");

/// The profile's `values:`, the values for the other fields of the profile, and the overrides of
/// the chart's defaults. The text `(password)` stands for the password. `parallel` says whether the
/// existing StatefulSet creates its pods at once.
pub(super) fn values(profile: &Profile, chart: &ExternalChart, parallel: Option<bool>) -> Value {
    let secret = &profile.names().secret;

    let mut values = Value::Object(profile.values.clone());
    for entry in profile.overrides(parallel) {
        set(&mut values, entry.path, entry.value);
    }
    for (path, field) in &chart.profile_values() {
        if let Some(value) = field_value(profile, *field, secret) {
            set(&mut values, path, value);
        }
    }
    values
}

/// `None` if the chart keeps its default.
fn field_value(profile: &Profile, field: ProfileField, secret: &str) -> Option<Value> {
    let (registry, repository) = split_registry(&profile.image.repository);
    Some(match field {
        ProfileField::Registry => json!(registry),
        ProfileField::Repository => json!(repository),
        ProfileField::RepositoryWithRegistry => json!(profile.image.repository),
        ProfileField::Tag => json!(profile.image.tag),
        ProfileField::Image => json!(format!("{}:{}", profile.image.repository, profile.image.tag)),
        ProfileField::Replicas => json!(profile.replicas),
        ProfileField::Class => json!(profile.storage.class.as_ref()?),
        ProfileField::Size => json!(profile.storage.size.as_str()),
        ProfileField::Username => json!(profile.credentials.username),
        ProfileField::Secret => json!(secret),
        // `with_placeholders` replaces this text with a placeholder for the secret.
        ProfileField::SecretValue(kind) => json!(format!("({kind})")),
        ProfileField::SecretKey(key) => json!(key),
        ProfileField::AllowAnyImage if (registry, repository.as_str()) == BITNAMI_IMAGE => {
            return None;
        }
        ProfileField::AllowAnyImage => json!(true),
    })
}

/// Splits the name of an image into registry and repository, because some charts have a separate
/// value for the registry. Images of Docker Hub may lack the registry in their names.
fn split_registry(repository: &str) -> (&str, String) {
    match repository.split_once('/') {
        Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => {
            (host, rest.to_owned())
        }
        Some(_) => ("docker.io", repository.to_owned()),
        None => ("docker.io", format!("library/{repository}")),
    }
}

/// The values as text for Helm's standard input, with a placeholder for each secret.
pub(super) fn with_placeholders(
    values: &Value,
    secrets: &[(Vec<&str>, SecretKind)],
) -> Vec<StdinPart> {
    if let Some((_, kind)) = secrets.iter().find(|(path, _)| path.is_empty()) {
        return vec![StdinPart::JsonSecret(*kind)];
    }
    let map = match values {
        Value::Object(map) if !secrets.is_empty() => map,
        _ => return vec![StdinPart::Text(values.to_string())],
    };

    let mut parts = Vec::new();
    for (key, value) in map {
        let separator = if parts.is_empty() { '{' } else { ',' };
        parts.push(StdinPart::Text(format!("{separator}{}:", json!(key))));

        let secrets_below: Vec<_> = secrets
            .iter()
            .filter(|(path, _)| path[0] == key)
            .map(|(path, kind)| (path[1..].to_vec(), *kind))
            .collect();
        parts.extend(with_placeholders(value, &secrets_below));
    }
    parts.push(StdinPart::Text("}".to_owned()));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::process::Stdin;

    #[test]
    fn passes_secrets_as_placeholders() {
        let values = json!({
            "a": 1,
            "auth": {"cookie": "(Erlang cookie)", "password": "(password)", "user": "u"},
            "b": [],
        });
        let secrets = [
            (vec!["auth", "password"], SecretKind::Password),
            (vec!["auth", "cookie"], SecretKind::ErlangCookie),
        ];
        let render = |parts: Vec<StdinPart>| Stdin(parts).to_string();
        assert_eq!(
            render(with_placeholders(&values, &secrets)),
            r#"{"a":1,"auth":{"cookie":(Erlang cookie),"password":(password),"user":"u"},"b":[]}"#
        );
        assert_eq!(with_placeholders(&values, &[]), [StdinPart::Text(values.to_string())]);
    }

    #[test]
    fn separates_the_registry_of_an_image() {
        assert_eq!(split_registry("rabbitmq"), ("docker.io", "library/rabbitmq".to_owned()));
        assert_eq!(
            split_registry("bitnamilegacy/rabbitmq"),
            ("docker.io", "bitnamilegacy/rabbitmq".to_owned())
        );
        assert_eq!(
            split_registry("registry.example:5000/mq/rabbitmq"),
            ("registry.example:5000", "mq/rabbitmq".to_owned())
        );
        assert_eq!(split_registry("localhost/mq"), ("localhost", "mq".to_owned()));
    }
}
