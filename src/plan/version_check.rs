//! Checks whether the profile's RabbitMQ version may use the existing volumes. Pure.

use std::fmt::Display;

use serde_json::Value;

use super::preconditions::refusal;
use super::upgrade_path;
use crate::chart::ChartRef;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::plan::release_change::{Operation, ReleaseChange};
use crate::tools::rabbitmq::versions::{self, BrokerVersion, Series, UpgradeError};
use crate::tools::rabbitmq::{BrokerStatus, Detail};
use crate::tools::units::named;

/// Refuses a RabbitMQ version that may not use the existing volumes. For example, 4.3 destroys the metadata of a 4.0
/// cluster on Mnesia while every pod stays ready. Another patch release of the same series is harmless.
pub(super) fn version(change: &ReleaseChange<'_>) -> Option<Failure> {
    let desired = &change.release.profile.image.tag;
    let brokers = brokers(change);
    let newest = brokers.iter().max_by_key(|broker| broker.series);
    if newest.zip(Series::parse(desired)).is_some_and(|(newest, to)| newest.series > to) {
        return Some(unsupported(change, &brokers, &UpgradeError::Downgrade));
    }
    // Another tool has made the version step already.
    if change.opt_ins.without_chart && change.state.pods.iter().any(|pod| pod.tag() == Some(desired)) {
        return None;
    }
    let existing = change.state.volume_image().filter(|existing| existing != desired)?;
    if Series::parse(existing).is_some() && Series::parse(existing) == Series::parse(desired) {
        return None;
    }
    if change.verb == Operation::Install { Some(no_install(change, existing)) } else { step(change, &brokers) }
}

/// A broker that has booted. The others do not count, because they have not written a newer format to their volumes.
struct Broker<'a> {
    pod: &'a str,
    /// For example `4.0.5`.
    version: &'a str,
    series: Series,
    answer: &'a BrokerStatus,
}

impl<'a> Broker<'a> {
    fn of(pod: &'a str, answer: &'a BrokerStatus) -> Option<Self> {
        let version = answer.version.as_deref().filter(|_| answer.running == Some(true))?;
        Some(Self { pod, version, series: Series::parse(version)?, answer })
    }

    fn node(&self) -> BrokerVersion<'a> {
        let disabled = self.answer.flags_off.as_deref().unwrap_or_default();
        BrokerVersion { series: self.series, khepri: self.answer.khepri == Some(true), disabled }
    }
}

fn brokers<'a>(change: &'a ReleaseChange<'_>) -> Vec<Broker<'a>> {
    change.answers().filter_map(|(pod, answer)| Broker::of(pod, answer.as_ref().ok()?)).collect()
}

fn no_install(change: &ReleaseChange<'_>, existing: &str) -> Failure {
    let (name, desired) = (&change.release.profile.name, &change.release.profile.image.tag);
    let text = format!(
        "`{}`: the volumes of `{}` were written by {existing}, not {desired}",
        field(change),
        change.release.name()
    );
    let line = change.release.profile.line_for_tag(existing);
    let refusal =
        refusal(ErrorCode::VersionStep, &text).hint(format!("{line}   # in the profile; or run mqctl upgrade {name}"));
    let unsure = change.state.secret_annotations.booted.is_none();
    if unsure { refusal.hint(format!("if {existing} never ran: mqctl delete {name} --purge")) } else { refusal }
}

/// Refuses an upgrade that RabbitMQ does not support from the versions that the brokers report.
fn step(change: &ReleaseChange<'_>, brokers: &[Broker<'_>]) -> Option<Failure> {
    let Some(to) = Series::parse(&change.release.profile.image.tag) else {
        let reason = "mqctl cannot tell the RabbitMQ version from this tag";
        return Some(refuse(change, brokers, reason).hint("begin the tag with the version, such as 4.2.1-ours"));
    };
    if brokers.is_empty() || brokers.len() != change.state.pods.len() {
        let reason = "not every broker answers, and the upgrade path depends on their metadata store";
        return Some(unknown(change, brokers, reason));
    }
    let nodes: Vec<BrokerVersion<'_>> = match upgrade_path::series_to_prepare(change) {
        Some(_) => brokers.iter().map(|broker| broker.node().with_all_flags()).collect(),
        None => brokers.iter().map(Broker::node).collect(),
    };
    match versions::check_upgrade(&nodes, to) {
        Err(error) => Some(unsupported(change, brokers, &error)),
        Ok(()) => early_patch(change, brokers)
            .or_else(|| mirrored_queues(change, brokers))
            .or_else(|| transient_queues(change, brokers)),
    }
}

fn refuse(change: &ReleaseChange<'_>, brokers: &[Broker<'_>], reason: impl Display) -> Failure {
    refusal(ErrorCode::VersionStep, &format!("`{}`: {}: {reason}", field(change), from_to(change, brokers)))
}

/// Refuses the upgrade because a check lacks the answer of the brokers.
fn unknown(change: &ReleaseChange<'_>, brokers: &[Broker<'_>], reason: &str) -> Failure {
    let hint = format!("mqctl status {}", change.release.profile.name);
    refuse(change, brokers, reason).hint(hint).code(ErrorCode::NotWhole)
}

/// The first series that refuses to boot while a queue is neither durable nor exclusive, unless its configuration
/// permits such queues.
/// Source: RabbitMQ, deprecated feature `transient_nonexcl_queues`.
const DENIES_TRANSIENT: Series = Series(4, 3);
const PERMIT: &str = "deprecated_features.permit.transient_nonexcl_queues = true";

/// The first series without mirrored classic queues. Source: RabbitMQ 4.0 release notes.
const ENDS_MIRRORING: Series = Series(4, 0);

/// What the brokers must tell before this upgrade.
pub(crate) fn needed_details(change: &ReleaseChange<'_>) -> Vec<Detail> {
    let details = [(ENDS_MIRRORING, Detail::Defined), (DENIES_TRANSIENT, Detail::Transient)];
    details.into_iter().filter(|(series, _)| reaches(change, *series)).map(|(_, detail)| detail).collect()
}

/// Returns whether the upgrade begins before this series, and ends in it or later.
fn reaches(change: &ReleaseChange<'_>, series: Series) -> bool {
    let from = change.state.volume_image().and_then(Series::parse);
    let to = Series::parse(&change.final_profile().image.tag);
    from.zip(to).is_some_and(|(from, to)| from < series && to >= series)
}

/// Refuses to leave a series from a patch release that is too old, whether a broker runs it or `--via` names it.
fn early_patch(change: &ReleaseChange<'_>, brokers: &[Broker<'_>]) -> Option<Failure> {
    let (series, patch) = versions::MINIMUM_PATCH;
    // An upgrade that has begun must be able to finish.
    if Series::parse(&change.final_profile().image.tag)? <= series || brokers.iter().any(|one| one.series > series) {
        return None;
    }
    let planned = [change.release].into_iter().chain(change.later).map(|step| step.profile.image.tag.as_str());
    let mut all = brokers.iter().map(|broker| broker.version).chain(planned);
    let early = all.find(|version| versions::is_below_minimum_patch(version))?;
    let reason = format!("the step after {series} needs {series}.{patch} or later, not {early}");
    let (name, last) = (&change.release.profile.name, versions::default_version(series)?);
    Some(refuse(change, brokers, reason).hint(format!("mqctl upgrade {name} --to {last}   # first")))
}

fn mirrored_queues(change: &ReleaseChange<'_>, brokers: &[Broker<'_>]) -> Option<Failure> {
    // An upgrade that has begun must be able to finish.
    if !reaches(change, ENDS_MIRRORING) || brokers.iter().any(|broker| broker.series >= ENDS_MIRRORING) {
        return None;
    }
    let Some(policies) = brokers.iter().find_map(|broker| broker.answer.defined.as_ref()?["policies"].as_array())
    else {
        return Some(unknown(change, brokers, "no broker lists its policies, and RabbitMQ 4 does not mirror queues"));
    };
    let mirroring = policies.iter().filter(|policy| !policy["definition"]["ha-mode"].is_null());
    let names: Vec<String> = mirroring.filter_map(|policy| Some(format!("`{}`", policy["name"].as_str()?))).collect();
    if names.is_empty() {
        return None;
    }
    let reason = format!("RabbitMQ 4 keeps only one copy of the queues that these policies mirror: {}", named(&names));
    Some(
        refuse(change, brokers, reason)
            .hint("use quorum queues where you need copies, then remove the `ha-` keys from the policies"),
    )
}

fn transient_queues(change: &ReleaseChange<'_>, brokers: &[Broker<'_>]) -> Option<Failure> {
    let values = Value::Object(change.release.profile.values.clone()).to_string().replace(' ', "");
    if !reaches(change, DENIES_TRANSIENT) || values.contains(&PERMIT.replace(' ', "")) {
        return None;
    }
    if brokers.iter().all(|broker| broker.answer.transient.is_none()) {
        return Some(unknown(change, brokers, "no broker lists its queues, and RabbitMQ 4.3 refuses transient ones"));
    }
    let queues = brokers.iter().find_map(|broker| broker.answer.transient.as_ref().filter(|all| !all.is_empty()))?;
    let queues: Vec<String> = queues.iter().map(|name| format!("`{name}`")).collect();
    let reason = "the new brokers may refuse to boot with queues that are neither durable nor exclusive";
    let hint = match change.release.profile.chart {
        _ if change.release.profile.has_shortcut("configuration") => {
            format!("{PERMIT}   # add this line to `configuration`")
        }
        ChartRef::Builtin => format!("values: {{configuration: \"{PERMIT}\"}}   # in the profile"),
        ChartRef::External(_) => format!("{PERMIT}   # in rabbitmq.conf, through `values` in the profile"),
    };
    Some(refuse(change, brokers, format!("{reason}: {}", named(&queues))).hint(hint))
}

fn unsupported(change: &ReleaseChange<'_>, brokers: &[Broker<'_>], error: &UpgradeError) -> Failure {
    let profile = &change.release.profile;
    let is_impossible = match error {
        UpgradeError::Downgrade | UpgradeError::ExperimentalKhepri => true,
        UpgradeError::NotInOneStep(path) => path.is_empty(),
        UpgradeError::FlagsDisabled(_) | UpgradeError::MnesiaToKhepri => false,
    };
    // If the flags were allowed, the brokers run different series and must finish that version step first.
    refuse(change, brokers, error).hint(if is_impossible || change.opt_ins.feature_flags {
        format!("{}   # in the profile", profile.line_for_tag(tag_of_newest(change, brokers)))
    } else {
        format!("mqctl upgrade {} --enable-feature-flags   # plans all necessary steps", profile.name)
    })
}

/// Returns the field of the profile that sets the version.
fn field(change: &ReleaseChange<'_>) -> &'static str {
    if change.release.profile.has_version { "version" } else { "image.tag" }
}

/// Returns `from 4.0.5-management to 4.2.1-management`. If a broker runs another series than the noted one, the text
/// names the version of each broker instead.
fn from_to(change: &ReleaseChange<'_>, brokers: &[Broker<'_>]) -> String {
    let desired = &change.final_profile().image.tag;
    let existing = change.state.volume_image().unwrap_or_default();
    if brokers.iter().all(|broker| Some(broker.series) == Series::parse(existing)) {
        return format!("from {existing} to {desired}");
    }
    let runs = |broker: &Broker<'_>| format!("`{}` runs {}", broker.pod, broker.version);
    format!("to {desired} while {}", brokers.iter().map(runs).collect::<Vec<_>>().join(", "))
}

/// Returns the tag that the newest broker was most likely started with, or its plain version.
fn tag_of_newest<'a>(change: &'a ReleaseChange<'_>, brokers: &'a [Broker<'_>]) -> &'a str {
    let state = change.state;
    let Some(newest) = brokers.iter().max_by_key(|broker| broker.series) else {
        return state.volume_image().unwrap_or_default();
    };
    let tags = [state.secret_annotations.tag.as_deref(), state.volume_image()];
    tags.into_iter().flatten().find(|tag| Series::parse(tag) == Some(newest.series)).unwrap_or(newest.version)
}
