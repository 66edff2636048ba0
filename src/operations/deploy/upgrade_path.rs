//! Upgrades that need feature flags enabled first, or that go through intermediate RabbitMQ
//! versions.
//!
//! The first version step is an ordinary upgrade with all the usual checks, and includes any other
//! profile changes. Each later step changes only the image tag. mqctl records each version that
//! boots, so the next run can pick up from there.

use anyhow::Result;

use super::next_revision::NextRevision;
use super::release_change::ReleaseChange;
use super::request::ChangeRequest;
use super::{khepri_migration, rollout};
use crate::diagnosis::finding::Fix;
use crate::diagnosis::forecast::frozen_image::{FrozenImage, end_of_line, is_past_the_end};
use crate::engine::roll_call::check_applications;
use crate::engine::{Action, Condition, Plan, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::refusals::refusal;
use crate::live::state::{ClusterState, PodState};
use crate::operations::brokers::login;
use crate::operations::brokers::rollout::{Direction, Rollout};
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::profile_file::{self, edit};
use crate::profile::{Image, Profile, Release};
use crate::rabbitmq::versions::{self, LAST_WITH_MNESIA, Series, UpgradeError};
use crate::text::plurals;
use crate::text::{mqctl, text};

/// The suffixes that can follow the version in an official image tag.
const OFFICIAL_VARIANTS: [&str; 4] = ["", "-management", "-alpine", "-management-alpine"];

/// Returns the image tag for `--to`, which can be a series, a version or a full tag.
///
/// # Errors
/// `to` isn't a version, RabbitMQ has no upgrade path to it, or its tag for the profile's image is
/// unknown.
pub(crate) fn target_tag(
    profile: &Profile,
    state: &ClusterState,
    to: &str,
) -> Result<String, Failure> {
    let series = requested_series(to)?;
    let newest = ready_tags(state).chain(state.volume_image()).filter_map(Series::parse).max();
    if let Some(from) = newest {
        require_path(from, series)?;
    }
    require_published(profile, state, to)?;

    let image = &profile.image;
    let tag = if to == series.to_string() {
        // Rerunning the command keeps the patch release that the earlier run chose.
        let known =
            [image.tag.as_str()].into_iter().chain(ready_tags(state)).chain(state.volume_image());
        choose_tag(known, image, series)
    } else if frozen_image(profile, state).is_some() && !is_past_the_end(to) {
        // Bitnami also tagged each image with its plain version.
        Some(to.to_owned())
    } else if after_version(to).is_empty() {
        variant(image).map(|variant| format!("{to}{variant}"))
    } else {
        Some(to.to_owned())
    };

    tag.ok_or_else(|| {
        let message =
            format!("mqctl does not know the tag for RabbitMQ {to} in `{}`", image.repository);
        let hint = mqctl!["upgrade", profile.name, "--to", "TAG"]
            .comment(format!("with a full tag that starts with {series}"));
        offer_official_image(refusal(ErrorCode::VersionStep, &message).hint(hint), profile, state)
    })
}

/// # Errors
/// The profile's image was frozen before `to`, which is a series, a version or a tag (exit 78).
pub(super) fn require_published(
    profile: &Profile,
    state: &ClusterState,
    to: &str,
) -> Result<(), Failure> {
    let Some(frozen) = frozen_image(profile, state) else { return Ok(()) };
    if frozen.may_have_newer_tags() || !is_past_the_end(to) {
        return Ok(());
    }

    let message = format!("`{}` has no {to}, because {}", profile.image.repository, end_of_line());
    let mut switch = frozen.way_out(profile, state, None);
    if is_past_the_end(&profile.image.tag)
        && let Some(running) = state.volume_image()
    {
        switch = Fix::edit_profile(profile.line_for_tag(running)).then(switch);
    }

    // The official image doesn't have Bitnami's tag suffixes.
    let version = to.strip_suffix(after_version(to)).unwrap_or(to);
    let steps = switch.then(Fix::operation(mqctl!["upgrade", profile.name, "--to", version]));
    Err(refusal(ErrorCode::VersionStep, &message)
        .hint(text!["switch to the official image, then upgrade: ", &steps]))
}

/// Adds a second way forward to a request for a tag that may not exist.
fn offer_official_image(failure: Failure, profile: &Profile, state: &ClusterState) -> Failure {
    let Some(frozen) = frozen_image(profile, state) else { return failure };
    let reason = format!("or switch to the official image first, since {}: ", end_of_line());
    failure.hint(text![reason, &frozen.way_out(profile, state, None)])
}

fn frozen_image(profile: &Profile, state: &ClusterState) -> Option<FrozenImage> {
    // A broker on a later version proves that the registry has more than the free images.
    if ready_tags(state).any(is_past_the_end) {
        return None;
    }
    FrozenImage::of_profile(profile, state.volume_image()?)
}

/// Parses the series from the `--to` value.
///
/// # Errors
/// The value doesn't start with a plain version of up to three numbers (exit 64).
pub(crate) fn requested_series(to: &str) -> Result<Series, Failure> {
    let version = to.split(['-', '@']).next().unwrap_or_default();
    let is_plain = |series: &Series| {
        version.starts_with(&series.to_string()) && version.split('.').count() <= 3
    };

    Series::parse(to).filter(is_plain).ok_or_else(|| {
        let message = format!("`{to}` is not a RabbitMQ version (expected something like 4.2)");
        Failure::before_changes(ErrorKind::Usage, message)
    })
}

/// # Errors
/// RabbitMQ has no upgrade path between these series (exit 78).
pub(crate) fn require_path(from: Series, to: Series) -> Result<(), Failure> {
    if from == to || !versions::upgrade_path(from, to).is_empty() {
        return Ok(());
    }

    let reason =
        if from > to { UpgradeError::Downgrade } else { UpgradeError::NotInOneStep(Vec::new()) };
    Err(refusal(
        ErrorCode::VersionStep,
        &format!("`--to`: cannot go from {from} to {to}: {reason}"),
    ))
}

fn ready_tags(state: &ClusterState) -> impl Iterator<Item = &str> {
    state.pods.iter().filter(|pod| pod.state == PodState::Ready).filter_map(|pod| pod.tag())
}

/// Starts the plan by writing the new version to the profile. That way the profile is never behind
/// a broker, no matter where the plan is interrupted.
pub(crate) fn write_profile_first(plan: &mut Plan, profile: &Profile, text: String) {
    let line = profile.line_for_tag(&profile.image.tag);
    plan.begin_with([edit::write_profile(profile, line, text)]);

    let path = profile.path.display();
    plan.next_steps.insert(
        0,
        format!("{path} now has the new version. Commit it if you keep it in Git.").into(),
    );
}

/// Plans to wait for a version step that Kubernetes is still rolling out after mqctl was
/// interrupted. Planning the remaining steps takes a response from every broker.
pub(super) fn await_rollout(release: &Release, state: &ClusterState) -> Option<Plan> {
    let profile = &release.profile;
    let set = state.stateful_set.as_ref()?;
    if set.all_ready()
        || set.is_paused
        || state.journal.recovery.is_some()
        || set.replicas != profile.replicas
    {
        return None;
    }

    let tag = state.image_tag().filter(|tag| state.is_other_series(tag))?;
    let has_begun = !set.settled || state.pods.iter().any(|pod| pod.has_tag(tag));
    // Waiting won't help a pod that can't start.
    let is_stuck = state
        .pods
        .iter()
        .any(|pod| pod.needs_recreation() || matches!(pod.state, PodState::Rejected(_)));
    if !has_begun || is_stuck || Series::parse(tag)? > Series::parse(&profile.image.tag)? {
        return None;
    }

    let detail = "started by an earlier run; the remaining steps are planned afterward";
    let step = Step::reads(Verb::WAIT_FOR, format!("the rollout of {tag}"), detail)
        .wait(Condition::AllReady)
        .done(format!("All brokers are running {tag}"));
    Some(Plan {
        summary: format!("Upgrade: {}", profile_file::about(profile)),
        ..Plan::new("upgrade", release, state, vec![step])
    })
}

/// Returns one copy of the release per version step, each with that step's image tag. The last one
/// is the profile's. `chosen_tags` are the `--via` values.
///
/// # Errors
/// An intermediate version's tag is unknown, or a chosen tag isn't on the upgrade path.
pub(super) fn releases(
    release: &Release,
    state: &ClusterState,
    chosen_tags: &[String],
) -> Result<Vec<Release>> {
    let image = &release.profile.image;
    let from = state.volume_image().and_then(Series::parse);
    let Some((from, to)) = from.zip(Series::parse(&image.tag)) else {
        return Ok(vec![release.clone()]);
    };
    let mut intermediate = versions::upgrade_path(from, to);
    intermediate.pop();

    for tag in chosen_tags {
        // An earlier run of the same command may already have gotten past some of the versions.
        let is_on_path = Series::parse(tag)
            .is_some_and(|series| series <= from || intermediate.contains(&series));
        if !is_on_path {
            let message =
                format!("`--via {tag}` is not an intermediate version between {from} and {to}");
            let hint = mqctl!["upgrade", release.profile.name, "--to", to, "--dry-run"]
                .comment("shows the upgrade path");
            return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into());
        }
    }

    let newest_running = ready_tags(state).filter_map(Series::parse).max();
    intermediate.retain(|series| Some(*series) >= newest_running);

    let mut releases = Vec::new();
    for series in intermediate {
        let known = chosen_tags.iter().map(String::as_str).chain(ready_tags(state));
        let mut step = release.clone();
        step.profile.image.tag = choose_tag(known, image, series).ok_or_else(|| {
            offer_official_image(unknown_tag(image, series), &release.profile, state)
        })?;
        releases.push(step);
    }
    releases.push(release.clone());
    Ok(releases)
}

/// The first `known` tag in this series. Falls back to the same variant's default tag, but only for
/// the official image, because a mirror may not have it.
fn choose_tag<'a>(
    mut known: impl Iterator<Item = &'a str>,
    image: &Image,
    series: Series,
) -> Option<String> {
    if let Some(tag) = known.find(|tag| Series::parse(tag) == Some(series)) {
        return Some(tag.to_owned());
    }

    let repository =
        image.repository.trim_start_matches("docker.io/").trim_start_matches("library/");
    if repository != Image::REPOSITORY {
        return None;
    }
    Some(format!("{}{}", versions::default_version(series)?, variant(image)?))
}

/// The tag's suffix, if it's an official image variant such as `-management`.
fn variant(image: &Image) -> Option<&str> {
    let end = after_version(&image.tag);
    OFFICIAL_VARIANTS.contains(&end).then_some(end)
}

fn after_version(tag: &str) -> &str {
    tag.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.')
}

fn unknown_tag(image: &Image, series: Series) -> Failure {
    let Image { repository, tag } = image;
    let message = format!(
        "the upgrade to {tag} needs RabbitMQ {series} first, \
         and mqctl does not know its tag in `{repository}`"
    );
    refusal(ErrorCode::VersionStep, &message)
        .hint(format!("add --via TAG with a tag that starts with {series}"))
}

/// The series that all brokers are running, if the plan is allowed to enable its feature flags
/// before the first version step.
pub(super) fn series_to_prepare(
    request: &ChangeRequest<'_>,
    next: &NextRevision,
) -> Option<Series> {
    if !request.opt_ins.feature_flags {
        return None;
    }

    let mut running = next
        .answers
        .iter()
        .map(|(_, answer)| Series::parse(answer.as_ref().ok()?.version.as_deref()?));
    let from = running.next()??;
    let to = Series::parse(&request.release.profile.image.tag)?;
    (to > from && running.all(|series| series == Some(from))).then_some(from)
}

/// Enables the feature flags for the first version step, unless they're already enabled.
pub(super) fn prepare_first_step(change: &ReleaseChange<'_>) -> Option<Step> {
    let from = series_to_prepare(change, change.next)?;
    let is_prepared = change.statuses().all(|status| {
        status.flags_off.as_ref().is_some_and(Vec::is_empty)
            && (from != LAST_WITH_MNESIA || status.khepri == Some(true))
    });
    if is_prepared {
        return None;
    }

    // An earlier step may have rolled the release back, which restarts pods.
    let mut step = enable_flags(change, from);
    step.actions.insert(0, Action::Wait(Condition::AllReady));
    Some(step)
}

/// The steps from the first intermediate version to the profile's version.
pub(super) fn later_steps(change: &ReleaseChange<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut previous = change.release;
    for release in change.later {
        if let Some(from) = Series::parse(&previous.profile.image.tag) {
            // Enabling the flags is the point of no return, so check the applications first.
            let mut step = enable_flags(change, from);
            step.actions.insert(0, Action::call(check_applications));
            steps.push(step);
        }
        steps.push(change_image(change, release));
        steps.push(login::log_in(release));
        previous = release;
    }
    steps
}

fn enable_flags(change: &ReleaseChange<'_>, series: Series) -> Step {
    let Release { profile, target, .. } = change.release;
    let enable = |flag| kubectl::enable_feature_flag(target, flag, profile.timeouts.boot);

    let detail = "all stable flags; can't be undone";
    let step = Step::changes(Verb::ENABLE, format!("the {series} feature flags"), detail);
    if series != LAST_WITH_MNESIA {
        return step.run(enable("all"));
    }
    khepri_migration::migrate(
        step,
        &change.release.target,
        vec![enable("all"), enable("khepri_db")],
    )
}

fn change_image(change: &ReleaseChange<'_>, release: &Release) -> Step {
    let Release { profile, target, names } = release;
    let tag = &profile.image.tag;
    let secret = CredentialsSecret { release, tag, recorded: None, next: None };
    let detail = format!("restarts {}", plurals::count(profile.replicas, "broker"));

    let rollout = Rollout {
        release: release.clone(),
        is_paced: rollout::is_paced(change),
        announced: names.pods.clone(),
        was_degraded: false,
        direction: Direction::Forward,
    };

    let mut step = Step::changes(Verb::UPGRADE, format!("to {tag}"), detail).run(kubectl::apply(
        target,
        &[Kind::Secret.named(&names.secret)],
        secret.manifest(),
    ));
    step = rollout.measure(step, change.intended.clone());
    step = rollout.pause(step).deploy(change.deploy(release));

    rollout
        .replace_pods(change.state, step)
        .wait(Condition::AllReady)
        .run(kubectl::record_boot(target, &names.secret, tag))
        .done(format!("All brokers are running {tag}"))
}
