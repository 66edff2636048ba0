//! Maps profile fields to an external chart's values.

use serde_json::{Value, json};

use super::image_name::ImageName;
use crate::chart::{ExternalChart, ProfileField, set};
use crate::profile::Profile;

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
    let image = ImageName::new(&profile.image.repository, &profile.values);
    Some(match field {
        ProfileField::Registry => json!(image.registry),
        ProfileField::Repository => json!(image.repository),
        ProfileField::Tag => json!(profile.image.tag),
        ProfileField::Replicas => json!(profile.replicas),
        ProfileField::Class => json!(profile.storage.class.as_ref()?),
        ProfileField::Size => json!(profile.storage.size.as_str()),
        ProfileField::Username => json!(profile.credentials.username),
        ProfileField::Secret => json!(secret),
        ProfileField::SecretKey(key) => json!(key),
        ProfileField::AllowAnyImage if image.is_from_bitnami() => return None,
        ProfileField::AllowAnyImage => json!(true),
    })
}
