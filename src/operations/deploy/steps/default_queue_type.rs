//! Detects a revision that changes the default queue type of running brokers, on any chart.

use crate::engine::{Danger, Step};
use crate::helm::manifest_diff::{FieldChange, ManifestDiff};
use crate::profile::default_queue_type::{DefaultQueueType, QUORUM_EFFECTS, in_configuration};

/// Adds the effects on clients to the Helm step. Clients may be cut off, so the user has to confirm
/// with the release name.
pub(crate) fn declare_effects(step: &mut Step, changes: &ManifestDiff) {
    let before = configured(changes, |field| field.from.as_deref());
    let after = configured(changes, |field| field.to.as_deref());
    if before == after {
        return;
    }

    step.add_danger(Danger::BreaksApplications);
    step.effects.push(
        format!(
            "The default queue type will change from {before} to {after}; existing queues keep \
         their type"
        )
        .into(),
    );

    let mut details = vec![
        "the brokers may reject clients that declare an existing queue without a type",
        "a virtual host that stores its own default keeps it; \
         since RabbitMQ 4.2, every existing one does",
    ];
    if after == DefaultQueueType::Quorum.as_str() {
        details.push(QUORUM_EFFECTS);
    }
    step.effects.extend(details.iter().map(|detail| format!("  {detail}").into()));
}

/// The type set on one side of the diff, falling back to RabbitMQ's own default.
fn configured(changes: &ManifestDiff, side: fn(&FieldChange) -> Option<&str>) -> &str {
    let lines = changes.objects.iter().flat_map(|object| &object.fields).filter_map(side);
    lines.rev().find_map(in_configuration).unwrap_or(DefaultQueueType::Classic.as_str())
}
