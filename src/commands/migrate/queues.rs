//! The types that the queues get in the new release.

use anyhow::Result;
use serde_json::{Map, Value};

use super::{MigrateArgs, SourceRelease};
use crate::chart::families::table::BUILTIN_SHORTCUTS;
use crate::chart::{self, ChartRef};
use crate::context::Context;
use crate::definitions::queue_types::{self, QueueTypes, RELAXED_CHECKS};
use crate::error::{ErrorKind, Failure};
use crate::operations::migration::planner::QueueChange;
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::{Image, Profile};
use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::versions::Series;
use crate::system::units::named;

/// The first series in which all versions have a default queue type and `RELAXED_CHECKS`.
const CONVERTS: Series = Series(3, 12);
/// The first series without mirrored queues.
const NO_MIRRORS: Series = Series(4, 0);

/// Returns whether this command, or the migration that it resumes, has `--queues quorum`.
pub(super) fn wants_quorum(args: &MigrateArgs, old: &SourceRelease<'_>) -> bool {
    args.queues.is_some() || old.state.migration().is_some_and(|mark| mark.to_quorum)
}

/// Plans a migration in which each queue keeps its type.
///
/// # Errors
/// The old release has mirrored queues, and the new version does not support them.
pub(super) fn keep(
    context: &Context,
    old: &SourceRelease<'_>,
    new: &Profile,
) -> Result<QueueChange> {
    if is_before(NO_MIRRORS, old, new) {
        let types = QueueTypes::AsExported;
        return Ok(QueueChange { types, converted: 0, warnings: Vec::new() });
    }

    if Series::parse(&old.inventory.version).is_some_and(|series| series < NO_MIRRORS) {
        let definitions = old.fetch_definitions(context, new)?.document.to_map();
        let policies = queue_types::mirroring_policies(&definitions);
        if !policies.is_empty() {
            let message = format!(
                "RabbitMQ 4 has no mirrored queues, but policies ask for them: {}",
                named(&policies)
            );
            let hint = "add --queues quorum to turn them into quorum queues";
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
        }
    }

    let has_own_default = mentions(&old.release.profile.values, "default_queue_type")
        || old.live.as_ref().is_some_and(|live| live.defaults_to_quorum);
    let types = if new.chart == ChartRef::Builtin && !has_own_default {
        QueueTypes::KeepClassic
    } else {
        QueueTypes::AsExported
    };
    Ok(QueueChange { types, converted: 0, warnings: Vec::new() })
}

/// Plans the conversion to quorum queues. `existing` is the inventory of the new release, if it
/// runs already.
///
/// # Errors
/// The new version is too old, or the new release has some of the queues as classic queues.
pub(super) fn convert(
    context: &Context,
    old: &SourceRelease<'_>,
    new: &Profile,
    existing: Option<&ClusterInventory>,
) -> Result<QueueChange> {
    if is_before(CONVERTS, old, new) {
        let message = format!(
            "--queues quorum needs RabbitMQ {CONVERTS} or newer in `{}`, not {}",
            new.name, new.image.tag
        );
        let hint = format!("choose a newer version: --image-tag {}", Image::TAG);
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }

    let mut definitions = old.fetch_definitions(context, new)?.document.to_map();
    let converted = queue_types::convertible_queues(&definitions);

    let mut classic = Vec::new();
    for queue in existing.iter().flat_map(|inventory| &inventory.queues) {
        if queue.kind == QueueType::Classic && converted.contains(&queue.title()) {
            classic.push(queue.title());
        }
    }
    if !classic.is_empty() {
        let message = format!(
            "`{}` has these queues as classic queues already: {}",
            new.name,
            named(&classic)
        );
        let hint = "omit --queues: a queue cannot change its type";
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }

    let mut warnings = QueueTypes::Quorum.apply(&mut definitions);
    warnings.push("quorum queues refuse consumers that use a global prefetch".to_owned());
    if !is_before(NO_MIRRORS, old, new) {
        let warning = "quorum queues drop or dead-letter a message after 20 redeliveries; the \
                       policy key is `delivery-limit`";
        warnings.push(warning.to_owned());
    }
    if !mentions(&new.values, RELAXED_CHECKS) {
        let path = new.path.display();
        warnings.push(format!(
            "clients that declare the type `classic` need `{RELAXED_CHECKS}` in {path}"
        ));
    }
    Ok(QueueChange { types: QueueTypes::Quorum, converted: converted.len(), warnings })
}

/// Adds the values with which clients can declare their queues as before.
pub(super) fn add_values(values: &mut Map<String, Value>, new: &Profile, to_quorum: bool) {
    if to_quorum {
        let path = BUILTIN_SHORTCUTS.configuration;
        let lines = chart::find_in(values, path).and_then(Value::as_str).unwrap_or_default();
        let mut relaxed = Value::Null;
        chart::set(&mut relaxed, path, format!("{lines}{RELAXED_CHECKS}\n").into());
        values.extend(relaxed.as_object().cloned().unwrap_or_default());
    }

    if !mentions(values, "default_queue_type") {
        // The migration converts the virtual hosts in any case. Quorum as the default of the
        // brokers too would refuse some MQTT subscriptions, and does not work in all versions of
        // RabbitMQ 3.
        let supports_quorum = Series::parse(&new.image.tag)
            .is_some_and(|series| series >= NO_MIRRORS)
            && !mentions(values, "mqtt");
        let kind = if to_quorum && supports_quorum {
            DefaultQueueType::Quorum
        } else {
            DefaultQueueType::Classic
        };
        values.insert(default_queue_type::KEY.to_owned(), kind.as_str().into());
    }
}

fn mentions(values: &Map<String, Value>, text: &str) -> bool {
    values.values().any(|value| value.to_string().contains(text))
}

/// Returns whether the new brokers are older than `series`. A tag without a version counts as the
/// old version.
fn is_before(series: Series, old: &SourceRelease<'_>, new: &Profile) -> bool {
    Series::parse(&new.image.tag)
        .or(Series::parse(&old.inventory.version))
        .is_some_and(|version| version < series)
}
