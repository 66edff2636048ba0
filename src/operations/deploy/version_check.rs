//! Checks whether the profile's RabbitMQ version can safely use the existing volumes.

use std::fmt::Display;

use anyhow::Result;
use strum::VariantArray as _;

use super::next_revision::NextRevision;
use super::request::ChangeRequest;
use super::upgrade_path;
use crate::chart::ChartRef;
use crate::context::Context;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::forecast::compatibility::{self, Compatibility};
use crate::diagnosis::to_quorum;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::applications::Applications;
use crate::live::refusals::refusal;
use crate::live::state::PodState;
use crate::profile::{Image, Release};
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::habits::{self, Habit};
use crate::rabbitmq::unavailable::is_missing_function;
use crate::rabbitmq::versions::{self, BrokerVersion, Series, UpgradeError, Version};
use crate::text::plurals::named;
use crate::text::{Text, mqctl, text};

const PERMIT_TRANSIENT: &str = "deprecated_features.permit.transient_nonexcl_queues = true";

/// A broker that has booted. The others do not count, because they have not written a newer format
/// to their volumes.
struct Broker<'a> {
    pod: &'a str,
    /// For example `4.0.5`.
    version: &'a str,
    series: Series,
    status: &'a BrokerStatus,
}

impl<'a> Broker<'a> {
    fn from_status(pod: &'a str, status: &'a BrokerStatus) -> Option<Self> {
        let series = status.version_and_flags()?.series;
        Some(Self { pod, version: status.version.as_deref()?, series, status })
    }

    fn version_and_flags(&self) -> Option<BrokerVersion<'a>> {
        self.status.version_and_flags()
    }
}

/// Refuses a RabbitMQ version that can't safely use the existing volumes. For example, 4.3 destroys
/// the metadata of a 4.0 cluster on Mnesia while every pod stays ready. A different patch release
/// in the same series is harmless.
pub(super) fn refused(
    request: &ChangeRequest<'_>,
    next: &NextRevision,
    compatibility: Option<&Compatibility>,
) -> Option<Failure> {
    let desired_tag = &request.release.profile.image.tag;
    if versions::is_too_old(&request.release.profile.image.repository, desired_tag) {
        return Some(too_old(request));
    }

    let desired_series = Series::parse(desired_tag);
    let brokers: Vec<Broker<'_>> = next
        .answers
        .iter()
        .filter_map(|(pod, answer)| Broker::from_status(pod, answer.as_ref().ok()?))
        .collect();

    // None of the exceptions below applies to a downgrade.
    let running: Vec<_> = brokers.iter().filter_map(Broker::version_and_flags).collect();
    if let Some(desired) = desired_series
        && let Err(error @ UpgradeError::Downgrade) = versions::check_upgrade(&running, desired)
    {
        return Some(unsupported(request, &brokers, &error));
    }

    if let Some(failure) = downgrade_of_silent_broker(request) {
        return Some(failure);
    }

    // Another tool has already upgraded the version.
    let runs_desired_tag = request.state.pods.iter().any(|pod| pod.has_tag(desired_tag));
    if request.opt_ins.without_chart && runs_desired_tag {
        return None;
    }

    let existing_tag = request.state.volume_image()?;
    let is_same_series = desired_series.is_some() && Series::parse(existing_tag) == desired_series;
    if existing_tag == desired_tag || is_same_series {
        return None;
    }

    let never_booted = brokers.is_empty() && request.state.secret_annotations.booted.is_none();
    if never_booted || request.opt_ins.without_chart || !request.state.release.is_present() {
        return Some(needs_upgrade(request, next, existing_tag));
    }

    // The step passed its checks when it began, and this change may be what a failed broker needs.
    if request.continues_version_step() {
        return None;
    }
    refused_version_step(request, next, compatibility, &brokers)
}

/// Asks the brokers what the new version would break. Returns `None` if the upgrade stays within a
/// series and has no breaking changes, or if a broker doesn't respond.
pub(super) fn fetch_compatibility(
    context: &Context,
    request: &ChangeRequest<'_>,
    next: &NextRevision,
) -> Result<Option<Compatibility>> {
    let running = next.statuses().filter(|status| status.running == Some(true));
    let from = running.filter_map(|status| Version::parse(status.version.as_deref()?)).min();
    let Some((from, to)) = from.zip(Version::parse(&request.final_profile().image.tag)) else {
        return Ok(None);
    };

    let matters = from.0 < to.0 || Habit::VARIANTS.iter().any(|it| it.breaks_between(from, to));
    let is_applied = request.state.volume_image() == Some(&request.final_profile().image.tag);
    if !matters || is_applied {
        return Ok(None);
    }

    let applications = Applications::fetch(context, request.release, &compatibility::QUERY);
    context.stop_if_interrupted()?;

    // Other checks catch a broker that doesn't respond, but not one that lacks a function. The
    // forecast itself lists what an unknown layout has hidden.
    let gaps: Vec<String> = match &applications {
        Ok(found) => {
            let gaps =
                found.failed.iter().filter(|it| it.is_essential() && !it.is_unknown_layout());
            gaps.map(|it| it.reason.clone()).collect()
        }
        Err(error) => vec![error.to_string()],
    };
    if let Some(reason) = gaps.iter().find(|reason| is_missing_function(reason)) {
        let message = format!("cannot check what the upgrade would break: {reason}");
        return Err(Failure::before_changes(ErrorKind::Failed, message)
            .hint("try a newer version of mqctl")
            .into());
    }
    if !gaps.is_empty() {
        return Ok(None);
    }
    let Ok(applications) = applications else { return Ok(None) };

    let releases = [request.release].into_iter().chain(request.later);
    let tags: Vec<String> = releases.map(|release| release.profile.image.tag.clone()).collect();
    let mut compatibility = Compatibility::new(request.release, &applications, &tags);
    if let Some(compatibility) = &mut compatibility {
        compatibility.is_verbose = context.globals.verbose > 0;
    }
    Ok(compatibility)
}

/// In the middle of a version step, a broker that is down may already have converted its data.
fn downgrade_of_silent_broker(request: &ChangeRequest<'_>) -> Option<Failure> {
    let Release { profile, target, .. } = request.release;
    let tag = request.state.paused_version_step(target)?;
    if Series::parse(&profile.image.tag)? >= Series::parse(tag)? {
        return None;
    }

    // A pod that hasn't started may have had a predecessor that did, unless the image is missing.
    let state = request.state;
    let partition = state.stateful_set_spec()?.update_strategy.partition();
    let may_have_run = |(ordinal, name): &(usize, &String)| match state
        .pods
        .iter()
        .find(|pod| pod.name == **name && pod.exists())
    {
        Some(pod) if matches!(pod.state, PodState::ImagePullFailed(_)) && !pod.has_started() => {
            false
        }
        Some(pod) => pod.tag().and_then(Series::parse) == Series::parse(tag),
        None => *ordinal >= partition,
    };
    let (_, pod) = state.names().pods.iter().enumerate().find(may_have_run)?;

    let message = format!(
        "`{}`: {tag} may have converted the data of `{pod}`, and RabbitMQ can't be downgraded",
        version_field(request)
    );
    let keep = Text::setting(profile.line_for_tag(tag)).comment("in the profile");
    let doctor = mqctl!["doctor", profile.name].comment("shows why the broker is down");
    Some(refusal(ErrorCode::VersionStep, &message).hint(keep).hint(doctor))
}

fn too_old(request: &ChangeRequest<'_>) -> Failure {
    let message = format!(
        "`{}`: mqctl needs RabbitMQ {} or later, not {}",
        version_field(request),
        versions::OLDEST,
        request.release.profile.image.tag
    );
    refusal(ErrorCode::VersionStep, &message)
        .hint("choose a newer one; the last 3.8 release is 3.8.34")
}

/// Refuses to install onto volumes from a different series.
fn needs_upgrade(request: &ChangeRequest<'_>, next: &NextRevision, existing_tag: &str) -> Failure {
    let profile = &request.release.profile;
    let message = format!(
        "`{field}`: the volumes of `{release}` were written by {existing_tag}, not {desired_tag}",
        field = version_field(request),
        release = request.release.name(),
        desired_tag = profile.image.tag,
    );
    let keep = Text::setting(profile.line_for_tag(existing_tag))
        .comment("in the profile; upgrade afterward");
    let mut failure = refusal(ErrorCode::VersionStep, &message).hint(keep);

    if request.is_failed_first_install(next) {
        let purge = mqctl!["delete", profile.name, "--purge"];
        failure = failure.hint(text![format!("if {existing_tag} never ran: "), purge]);
    }
    failure
}

/// Refuses an upgrade that RabbitMQ does not support from the versions that the brokers report.
fn refused_version_step(
    request: &ChangeRequest<'_>,
    next: &NextRevision,
    compatibility: Option<&Compatibility>,
    brokers: &[Broker<'_>],
) -> Option<Failure> {
    let Some(to) = Series::parse(&request.release.profile.image.tag) else {
        let reason = "mqctl cannot tell the RabbitMQ version from this tag";
        let hint = "start the tag with the version, such as 4.2.1-ours";
        return Some(refuse(request, brokers, reason).hint(hint));
    };
    if brokers.is_empty() || brokers.len() != request.state.pods.len() {
        let reason =
            "not all brokers are responding, and the upgrade path depends on their metadata store";
        return Some(unresponsive(request, brokers, reason));
    }

    // If the plan enables the feature flags first, they count as enabled.
    let before = brokers.iter().filter_map(Broker::version_and_flags);
    let before: Vec<BrokerVersion<'_>> = match upgrade_path::series_to_prepare(request, next) {
        Some(_) => before.map(BrokerVersion::with_all_flags).collect(),
        None => before.collect(),
    };
    if let Err(error) = versions::check_upgrade(&before, to) {
        return Some(unsupported(request, brokers, &error));
    }

    if let Some(failure) =
        early_patch(request, brokers).or_else(|| removed_setting(request, brokers))
    {
        return Some(failure);
    }

    // If all brokers are already running the new series, there is nothing left to predict.
    let last = Series::parse(&request.final_profile().image.tag)?;
    if brokers.iter().all(|broker| broker.series == last) {
        return None;
    }
    let Some(compatibility) = compatibility else {
        let reason = "not all brokers reported their queues, policies and clients";
        return Some(unresponsive(request, brokers, reason));
    };
    mirrored_queues(request, brokers, compatibility)
        .or_else(|| transient_queues(request, brokers, compatibility))
}

fn removed_setting(request: &ChangeRequest<'_>, brokers: &[Broker<'_>]) -> Option<Failure> {
    let profile = request.final_profile();
    let to = Series::parse(&profile.image.tag)?;
    let lines = profile.broker_settings().lines;
    let (key, series) =
        lines.iter().find_map(|(key, value)| Some((key, habits::removal_of(key, value, to)?)))?;

    let reason = format!("RabbitMQ {series} won't start with the setting `{key}`");
    Some(refuse(request, brokers, reason).hint("remove it from the profile"))
}

/// Refuses to leave a series from a patch release that is too old, whether a broker is running it
/// or `--via` specifies it.
fn early_patch(request: &ChangeRequest<'_>, brokers: &[Broker<'_>]) -> Option<Failure> {
    let (series, patch) = versions::MINIMUM_PATCH;
    let leaves_series = Series::parse(&request.final_profile().image.tag)? > series;
    // An upgrade in progress must be able to finish.
    let has_begun = brokers.iter().any(|broker| broker.series > series);
    if !leaves_series || has_begun {
        return None;
    }

    let running = brokers.iter().map(|broker| broker.version);
    let planned = [request.release].into_iter().chain(request.later);
    let early = running
        .chain(planned.map(|release| release.profile.image.tag.as_str()))
        .find(|version| versions::is_below_minimum_patch(version))?;

    let reason = format!("upgrading past {series} requires {series}.{patch} or later, not {early}");
    let last_patch = versions::default_version(series)?;
    let upgrade = mqctl!["upgrade", request.release.profile.name, "--to", last_patch];
    Some(refuse(request, brokers, reason).hint(upgrade.comment("run this first")))
}

fn mirrored_queues(
    request: &ChangeRequest<'_>,
    brokers: &[Broker<'_>],
    compatibility: &Compatibility,
) -> Option<Failure> {
    let policies = &compatibility.change(Habit::Mirroring)?.policies;
    let breaking_change = Habit::Mirroring.breaking_change();

    // An upgrade in progress must be able to finish.
    if brokers.iter().any(|broker| broker.series >= breaking_change.since.0) {
        return None;
    }

    let mirroring: Vec<String> = policies.iter().map(ToString::to_string).collect();
    let reason = format!(
        "RabbitMQ 4 keeps only one copy of the queues that these policies mirror: {}",
        named(&mirroring)
    );
    let stop_mirroring =
        compatibility.stop_mirroring.clone().unwrap_or_else(|| breaking_change.advice.into());

    let profile = request.final_profile();
    let is_official = profile.chart.shortcuts().is_some_and(|table| table.runs_official_image);
    let tag = if is_official { &profile.image.tag } else { Image::TAG };
    let convert = mqctl!["migrate", profile.name, "--chart", profile.embedded.reference()].args([
        "--queues",
        "quorum",
        "--image-tag",
        tag,
    ]);
    let convert = to_quorum::steps_by_profile(profile).or(Fix::operation(convert));
    let keep_replicas = text!["to keep them replicated, convert them first: ", &convert];

    Some(refuse(request, brokers, reason).hint(stop_mirroring).hint(keep_replicas))
}

/// Source: RabbitMQ, deprecated feature `transient_nonexcl_queues`.
fn transient_queues(
    request: &ChangeRequest<'_>,
    brokers: &[Broker<'_>],
    compatibility: &Compatibility,
) -> Option<Failure> {
    let profile = &request.release.profile;
    let queues = &compatibility.change(Habit::TransientQueue)?.queues;

    let queues: Vec<String> = queues.iter().map(ToString::to_string).collect();
    let reason = format!(
        "the new brokers may refuse to boot with queues that are neither durable nor exclusive: {}",
        named(&queues)
    );
    let hint = if profile.has_shortcut("configuration") {
        Text::setting(PERMIT_TRANSIENT).comment("add this line to `configuration`")
    } else if profile.chart == ChartRef::Builtin && profile.values.contains_key("configuration") {
        Text::setting(PERMIT_TRANSIENT).comment("add this line to `values.configuration`")
    } else if profile.chart == ChartRef::Builtin {
        Text::setting(format!("values: {{configuration: \"{PERMIT_TRANSIENT}\"}}"))
            .comment("in the profile")
    } else {
        Text::setting(PERMIT_TRANSIENT).comment("in rabbitmq.conf, through `values` in the profile")
    };
    Some(refuse(request, brokers, reason).hint(hint))
}

fn unsupported(
    request: &ChangeRequest<'_>,
    brokers: &[Broker<'_>],
    error: &UpgradeError,
) -> Failure {
    let profile = &request.release.profile;
    let is_impossible = match error {
        UpgradeError::Downgrade | UpgradeError::ExperimentalKhepri => true,
        UpgradeError::NotInOneStep(path) => path.is_empty(),
        UpgradeError::FlagsDisabled(_) | UpgradeError::MnesiaToKhepri => false,
    };

    // If enabling flags was already allowed, the brokers must be on different series, and have to
    // finish that version step first.
    let hint = if is_impossible || request.opt_ins.feature_flags {
        let line = profile.line_for_tag(tag_of_newest(request, brokers));
        Text::setting(line).comment("in the profile")
    } else {
        mqctl!["upgrade", profile.name, "--enable-feature-flags"]
            .comment("plans all necessary steps")
    };
    refuse(request, brokers, error).hint(hint)
}

/// Refuses the upgrade because a check didn't get a response from every broker.
fn unresponsive(request: &ChangeRequest<'_>, brokers: &[Broker<'_>], reason: &str) -> Failure {
    refuse(request, brokers, reason)
        .hint(mqctl!["status", request.release.profile.name])
        .code(ErrorCode::NotWhole)
}

fn refuse(request: &ChangeRequest<'_>, brokers: &[Broker<'_>], reason: impl Display) -> Failure {
    let field = version_field(request);
    let versions = describe_versions(request, brokers);
    refusal(ErrorCode::VersionStep, &format!("`{field}`: cannot go {versions}: {reason}"))
}

/// The profile field that sets the version.
fn version_field(request: &ChangeRequest<'_>) -> &'static str {
    if request.release.profile.has_version { "version" } else { "image.tag" }
}

/// `from 4.0.5-management to 4.2.1-management`. If any broker is running a series other than the
/// recorded one, lists each broker's version instead.
fn describe_versions(request: &ChangeRequest<'_>, brokers: &[Broker<'_>]) -> String {
    let desired = &request.final_profile().image.tag;
    let existing = request.state.volume_image().unwrap_or_default();
    if brokers.iter().all(|broker| Some(broker.series) == Series::parse(existing)) {
        return format!("from {existing} to {desired}");
    }

    let running: Vec<String> = brokers
        .iter()
        .map(|broker| format!("`{}` is running {}", broker.pod, broker.version))
        .collect();
    format!("to {desired} while {}", running.join(", "))
}

/// The tag that the newest broker was most likely started with, or its plain version.
fn tag_of_newest<'a>(request: &'a ChangeRequest<'_>, brokers: &'a [Broker<'_>]) -> &'a str {
    let state = request.state;
    let Some(newest) = brokers.iter().max_by_key(|broker| broker.series) else {
        return state.volume_image().unwrap_or_default();
    };

    [state.secret_annotations.tag.as_deref(), state.volume_image()]
        .into_iter()
        .flatten()
        .find(|tag| Series::parse(tag) == Some(newest.series))
        .unwrap_or(newest.version)
}
