//! Maps profile fields to an external chart's values.

use serde_json::{Value, json};

use crate::chart::{ExternalChart, ProfileField, set};
use crate::profile::Profile;

/// The image registry and repository that Bitnami's charts accept without `allowInsecureImages`.
const BITNAMI_IMAGE: (&str, &str) = ("docker.io", "bitnami/rabbitmq");

/// Combines the profile's `values:`, its other fields, and mqctl's overrides. `parallel` is whether
/// the existing StatefulSet creates pods in parallel.
pub(super) fn values(profile: &Profile, chart: &ExternalChart, parallel: bool) -> Value {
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
        ProfileField::Replicas => json!(profile.replicas),
        ProfileField::Class => json!(profile.storage.class.as_ref()?),
        ProfileField::Size => json!(profile.storage.size.as_str()),
        ProfileField::Username => json!(profile.credentials.username),
        ProfileField::Secret => json!(secret),
        ProfileField::SecretKey(key) => json!(key),
        ProfileField::AllowAnyImage if (registry, repository.as_str()) == BITNAMI_IMAGE => {
            return None;
        }
        ProfileField::AllowAnyImage => json!(true),
    })
}

/// Splits an image name into registry and repository, because some charts take them separately.
/// Docker Hub images may omit the registry.
fn split_registry(repository: &str) -> (&str, String) {
    match repository.split_once('/') {
        Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => {
            (host, rest.to_owned())
        }
        Some(_) => ("docker.io", repository.to_owned()),
        None => ("docker.io", format!("library/{repository}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
