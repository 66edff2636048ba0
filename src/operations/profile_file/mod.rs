//! Creates and edits profile files.

use crate::profile::Profile;
use crate::system::units;

pub mod create;
pub(crate) mod edit;
pub(crate) mod local_inputs;
pub(crate) mod recorded;

/// `builtin 1.1.0 · RabbitMQ 4.3.6-management · 3 brokers · 8Gi standard`
pub(crate) fn about(profile: &Profile) -> String {
    format!(
        "{chart} · RabbitMQ {tag} · {brokers} · {size} {class}",
        chart = profile.chart_title(),
        tag = profile.image.tag,
        brokers = units::count(profile.replicas, "broker"),
        size = profile.storage.size,
        class = profile.storage.class.as_deref().unwrap_or("each"),
    )
}
