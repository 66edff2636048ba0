//! Creates and edits profile files.

use crate::profile::{Profile, Storage};
use crate::text::plurals;

pub mod create;
pub(crate) mod edit;
pub(crate) mod local_inputs;
pub(crate) mod recorded;
pub(crate) mod switch_draft;

/// `builtin 1.1.0 · RabbitMQ 4.3.6-management · 3 brokers · 8Gi standard`
pub(crate) fn about(profile: &Profile) -> String {
    let Storage { size, class } = &profile.storage;
    let volumes = if profile.disables_persistence() {
        "no volumes".to_owned()
    } else {
        format!("{size} {}", class.as_deref().unwrap_or("each"))
    };

    format!(
        "{chart} · RabbitMQ {tag} · {brokers} · {volumes}",
        chart = profile.chart_title(),
        tag = profile.image.tag,
        brokers = plurals::count(profile.replicas, "broker"),
    )
}
