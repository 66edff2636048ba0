//! Decides which type each queue gets in the new release.

use anyhow::Result;
use serde_json::{Map, Value};

use super::{MigrateArgs, SourceRelease};
use crate::chart::families::table::BUILTIN_SHORTCUTS;
use crate::chart::{self, ChartRef};
use crate::context::Context;
use crate::definitions::DefinitionsFile;
use crate::definitions::delivery_limit::{self, FALLBACK, KEY, VERY_LARGE};
use crate::definitions::document;
use crate::definitions::queue_types::{self, Conversion, QueueTypes, RELAXED_CHECKS};
use crate::error::{ErrorKind, Failure};
use crate::operations::migration::planner::QueueChange;
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::{Image, Profile};
use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::versions::Series;
use crate::text::plurals::named;

/// The first series in which every version supports a default queue type and `RELAXED_CHECKS`.
const SUPPORTS_CONVERSION: Series = Series(3, 12);
/// The first series without mirrored queues, and with a default delivery limit.
const NO_MIRRORS: Series = Series(4, 0);

/// Whether `--queues quorum` was passed, either now or when the migration was started.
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
        return Ok(QueueChange::keeping(QueueTypes::AsExported, Vec::new()));
    }

    let mut losses = Vec::new();
    if Series::parse(&old.inventory.version).is_some_and(|series| series < NO_MIRRORS) {
        let definitions = old.fetch_definitions(context, new)?.document.to_map();
        let policies = queue_types::mirroring_policies(&definitions);
        if !policies.is_empty() {
            let message = format!(
                "RabbitMQ 4 does not support mirrored queues, but these policies enable \
                 mirroring: {}",
                named(&policies)
            );
            let hint = "add --queues quorum to convert the mirrored queues";
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
        }
        losses.extend(new_limits(old, new, &definitions, &[]));
    }

    let has_own_default = mentions(&old.release.profile.values, "default_queue_type")
        || old.live.as_ref().is_some_and(|live| live.defaults_to_quorum);
    let types = if new.chart == ChartRef::Builtin && !has_own_default {
        QueueTypes::KeepClassic
    } else {
        QueueTypes::AsExported
    };
    Ok(QueueChange::keeping(types, losses))
}

/// Plans the conversion to quorum queues. `existing` is the new release's inventory, if it's
/// already running.
///
/// # Errors
/// The new version is too old, or some of the queues already exist there as classic queues.
pub(super) fn convert(
    context: &Context,
    old: &SourceRelease<'_>,
    new: &Profile,
    existing: Option<&ClusterInventory>,
) -> Result<QueueChange> {
    if is_before(SUPPORTS_CONVERSION, old, new) {
        let message = format!(
            "--queues quorum requires RabbitMQ {SUPPORTS_CONVERSION} or later, but `{}` uses {}",
            new.name, new.image.tag
        );
        let hint = format!("choose a newer version with --image-tag {}", Image::TAG);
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
            "these queues already exist in `{}` as classic queues: {}",
            new.name,
            named(&classic)
        );
        let hint = "omit --queues; afterward, `mqctl definitions sync` can convert them";
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }

    let has_delivery_limit = !is_before(NO_MIRRORS, old, new);
    let types = QueueTypes::Quorum { has_delivery_limit };
    let Conversion { mut warnings, lifted_policies } = types.apply(&mut definitions);

    let mut losses = Vec::from_iter(new_limits(old, new, &definitions, &converted));
    for profile in [&old.release.profile, new] {
        losses.extend(edit_for_file(profile, &lifted_policies));
    }
    losses.dedup();

    warnings.push("quorum queues reject consumers that use global prefetch".to_owned());
    if has_delivery_limit {
        let mut policies = lifted_policies;
        policies.push(format!("the new policy {FALLBACK}"));
        warnings.push(format!(
            "so that quorum queues keep requeued messages, `{KEY}: {VERY_LARGE}` goes into {}",
            policies.join(", ")
        ));
    }
    if !mentions(&new.values, RELAXED_CHECKS) {
        let path = new.path.display();
        warnings.push(format!(
            "clients that explicitly declare `classic` queues need `{RELAXED_CHECKS}` in {path}"
        ));
    }
    Ok(QueueChange { types, converted: converted.len(), warnings, losses })
}

/// The queues that never dropped a requeued message, but would in the new release: `converted` ones
/// whose policy has a limit that classic queues ignore, and those that get RabbitMQ 4's default.
fn new_limits(
    old: &SourceRelease<'_>,
    new: &Profile,
    definitions: &Map<String, Value>,
    converted: &[String],
) -> Option<String> {
    let gains_default = !is_before(NO_MIRRORS, old, new)
        && Series::parse(&old.inventory.version).is_some_and(|series| series < NO_MIRRORS);

    let mut queues = delivery_limit::of_unprotected_queues(definitions);
    queues.retain(|(name, limit)| match limit {
        Some(limit) => *limit < VERY_LARGE && converted.contains(name),
        None => gains_default,
    });
    let names: Vec<String> = queues.into_iter().map(|(name, _)| name).collect();
    (!names.is_empty()).then(|| {
        format!(
            "These queues will start dropping messages that are requeued too often, unless they get \
             a dead-letter exchange or a larger `{KEY}`: {}",
            named(&names)
        )
    })
}

/// The next import of this profile's definitions file would take the large limit out again.
fn edit_for_file(profile: &Profile, lifted_policies: &[String]) -> Option<String> {
    let definitions = DefinitionsFile::from_profile(profile)?;
    let mut names = lifted_policies.to_vec();

    // A file that can't be read may own any of them.
    if let Ok(content) = definitions.read() {
        let map = content.document.to_map();
        let policies = document::entries(&map, "policies").iter();
        let lacking = policies.filter(|policy| policy["definition"][KEY].is_null());
        let owned: Vec<String> = lacking.map(document::vhost_and_name).collect();
        names.retain(|name| owned.contains(name));
    }

    (!names.is_empty()).then(|| {
        format!(
            "Once {} is imported into the new release, the queues will drop messages after 20 \
             redeliveries. Before that, add `\"{KEY}\": {VERY_LARGE}` to the definition of these \
             policies in it: {}",
            definitions.file.display(),
            named(&names)
        )
    })
}

/// Adds the values that let clients keep declaring their queues as before.
pub(super) fn add_values(values: &mut Map<String, Value>, new: &Profile, to_quorum: bool) {
    if to_quorum {
        let path = BUILTIN_SHORTCUTS.configuration;
        let lines = chart::find_in(values, path).and_then(Value::as_str).unwrap_or_default();
        let mut relaxed = Value::Null;
        chart::set(&mut relaxed, path, format!("{lines}{RELAXED_CHECKS}\n").into());
        values.extend(relaxed.as_object().cloned().unwrap_or_default());
    }

    if !mentions(values, "default_queue_type") {
        // The migration converts the virtual hosts either way. Making quorum the broker-wide
        // default as well breaks some MQTT subscriptions, and doesn't work in every 3.x version.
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

/// Whether the new brokers are older than `series`. If the tag has no version, the old release's
/// version is assumed.
fn is_before(series: Series, old: &SourceRelease<'_>, new: &Profile) -> bool {
    Series::parse(&new.image.tag)
        .or(Series::parse(&old.inventory.version))
        .is_some_and(|version| version < series)
}
