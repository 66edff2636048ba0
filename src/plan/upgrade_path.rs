//! Upgrades that need feature flags first, or intermediate versions of RabbitMQ. Pure.
//!
//! The first version step is an ordinary upgrade with all its checks, and includes all other changes of the profile.
//! Each later step changes only the image tag. mqctl notes each version that has booted, so the next run continues there.

use std::time::Duration;

use anyhow::Result;

use super::credentials_secret::CredentialsSecret;
use super::preconditions::refusal;
use super::release_change::ReleaseChange;
use super::{Action, Condition, Plan, Step, install, upgrade};
use crate::cluster::{ClusterState, PodState};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::{Image, Profile, Release};
use crate::tools::rabbitmq::versions::{self, LAST_WITH_MNESIA, Series, UpgradeError};
use crate::tools::units::format_brokers;
use crate::tools::{helm, kubectl};

/// Returns the image tag for `--to`, which names a series, a version or a whole tag.
///
/// # Errors
/// `to` is no version, RabbitMQ has no upgrade path to it, or its tag in the profile's image is unknown.
pub(crate) fn target_tag(profile: &Profile, state: &ClusterState, to: &str) -> Result<String, Failure> {
    let usage =
        || Failure::before_changes(ExitCode::Usage, format!("`{to}` is not a version of RabbitMQ, such as 4.2"));
    let version = to.split(['-', '@']).next().unwrap_or_default();
    let is_plain = |series: &Series| version.starts_with(&series.to_string()) && version.split('.').count() <= 3;
    let series = Series::parse(to).filter(is_plain).ok_or_else(usage)?;
    require_path(state, series)?;
    let image = &profile.image;
    let tag = if to == series.to_string() {
        // A repeated command keeps the patch release that an earlier run has chosen.
        let mut known = [image.tag.as_str()].into_iter().chain(ready_tags(state)).chain(state.volume_image());
        known.find(|tag| Series::parse(tag) == Some(series)).map(str::to_owned).or_else(|| official_tag(image, series))
    } else if after_version(to).is_empty() {
        variant(image).map(|variant| format!("{to}{variant}"))
    } else {
        Some(to.to_owned())
    };
    let text = format!("mqctl does not know the tag of RabbitMQ {to} in `{}`", image.repository);
    let hint = format!("mqctl upgrade {} --to TAG   # with a whole tag that begins with {series}", profile.name);
    tag.ok_or_else(|| refusal(ErrorCode::VersionStep, &text).hint(hint))
}

fn require_path(state: &ClusterState, to: Series) -> Result<(), Failure> {
    let newest = ready_tags(state).chain(state.volume_image()).filter_map(Series::parse).max();
    let Some(from) = newest.filter(|from| *from != to && versions::upgrade_path(*from, to).is_empty()) else {
        return Ok(());
    };
    let reason = if from > to { UpgradeError::Downgrade } else { UpgradeError::NotInOneStep(Vec::new()) };
    Err(refusal(ErrorCode::VersionStep, &format!("`--to`: from {from} to {to}: {reason}")))
}

fn ready_tags(state: &ClusterState) -> impl Iterator<Item = &str> {
    state.pods.iter().filter(|pod| pod.state == PodState::Ready).filter_map(|pod| pod.tag())
}

/// Begins the plan with the step that writes the new version to the profile. The profile is then never older than a
/// broker, wherever the plan is interrupted.
pub(crate) fn write_profile_first(plan: &mut Plan, profile: &Profile, text: String) {
    plan.steps.insert(0, upgrade::write_profile(profile, profile.line_for_tag(&profile.image.tag), text));
    plan.next_steps.push(format!("{} has the new version; commit it if it is in Git", profile.path.display()));
}

/// Returns the plan that waits for a version step which Kubernetes still rolls out after mqctl was interrupted. The
/// remaining steps depend on the answers of all brokers. A pod that cannot start needs a change instead.
pub(crate) fn await_rollout(release: &Release, state: &ClusterState, timeout: Duration) -> Option<Plan> {
    let set = state.stateful_set.as_ref().filter(|set| !set.all_ready() && set.recovery.is_none())?;
    if set.replicas != release.profile.replicas {
        return None;
    }
    let tag = state.image_tag().filter(|tag| state.is_other_series(tag))?;
    let has_begun = !set.settled || state.pods.iter().any(|pod| pod.tag() == Some(tag));
    let is_stuck = state.pods.iter().any(|pod| pod.needs_recreation() || matches!(pod.state, PodState::Rejected(_)));
    if !has_begun || is_stuck || Series::parse(tag)? > Series::parse(&release.profile.image.tag)? {
        return None;
    }
    let step =
        Step::reads(format!("rollout of {tag}"), "an earlier run began it; then mqctl plans the remaining steps");
    let steps = vec![step.wait(Condition::AllReady).done(format!("all brokers run {tag}"))];
    Some(Plan { summary: install::about(&release.profile), timeout, ..Plan::new("upgrade", release, state, steps) })
}

/// Returns the release once for each version step, with the image tag of that step. The last one is the profile's.
/// `via` contains the tags that the user has chosen for intermediate versions.
///
/// # Errors
/// The tag of an intermediate version is unknown, or a tag in `via` is not on the upgrade path.
pub(crate) fn releases(release: &Release, state: &ClusterState, via: &[String]) -> Result<Vec<Release>> {
    let image = &release.profile.image;
    let Some((from, to)) = state.volume_image().and_then(Series::parse).zip(Series::parse(&image.tag)) else {
        return Ok(vec![release.clone()]);
    };
    let mut path = versions::upgrade_path(from, to);
    path.pop();
    // An earlier run of the same command may have passed some of the versions.
    let is_on_path = |tag: &&String| Series::parse(tag).is_some_and(|series| series <= from || path.contains(&series));
    if let Some(tag) = via.iter().find(|tag| !is_on_path(tag)) {
        let text = format!("`--via {tag}` is not an intermediate version from {from} to {to}");
        let hint = format!("mqctl upgrade {} --to {to} --dry-run   # shows the upgrade path", release.profile.name);
        return Err(Failure::before_changes(ExitCode::Usage, text).hint(hint).into());
    }
    let running: Vec<&str> = ready_tags(state).collect();
    let newest = running.iter().filter_map(|tag| Series::parse(tag)).max();
    let mut releases = Vec::new();
    for series in path.into_iter().filter(|series| Some(*series) >= newest) {
        let mut tags = via.iter().map(String::as_str).chain(running.iter().copied());
        let chosen = tags.find(|tag| Series::parse(tag) == Some(series)).map(str::to_owned);
        let mut step = release.clone();
        step.profile.image.tag =
            chosen.or_else(|| official_tag(image, series)).ok_or_else(|| unknown_tag(release, series))?;
        releases.push(step);
    }
    releases.push(release.clone());
    Ok(releases)
}

/// Returns a tag of this series for the same variant of the official image. A mirror may lack that tag.
fn official_tag(image: &Image, series: Series) -> Option<String> {
    let repository = image.repository.trim_start_matches("docker.io/").trim_start_matches("library/");
    let variant = variant(image).filter(|_| repository == Image::REPOSITORY)?;
    Some(format!("{}{variant}", versions::default_version(series)?))
}

/// Returns the end of the tag if it names a variant of the official image, such as `-management`.
fn variant(image: &Image) -> Option<&str> {
    Some(after_version(&image.tag)).filter(|end| ["", "-management", "-alpine", "-management-alpine"].contains(end))
}

fn after_version(tag: &str) -> &str {
    tag.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.')
}

fn unknown_tag(release: &Release, series: Series) -> Failure {
    let Image { repository, tag } = &release.profile.image;
    let text = format!(
        "the upgrade to {tag} needs RabbitMQ {series} first, and mqctl does not know its tag in `{repository}`"
    );
    refusal(ErrorCode::VersionStep, &text).hint(format!("add --via TAG with a tag that begins with {series}"))
}

/// Returns the series that the brokers run, if the plan may enable its feature flags before the first version step.
pub(super) fn series_to_prepare(change: &ReleaseChange<'_>) -> Option<Series> {
    let mut all = change.answers().map(|(_, answer)| Series::parse(answer.as_ref().ok()?.version.as_deref()?));
    let from = all.next()??;
    let is_step = Series::parse(&change.release.profile.image.tag)? > from && all.all(|series| series == Some(from));
    (change.opt_ins.feature_flags && is_step).then_some(from)
}

/// Returns the step that enables the feature flags for the first version step, unless they are enabled already.
pub(super) fn prepare_first_step(change: &ReleaseChange<'_>) -> Option<Step> {
    let from = series_to_prepare(change)?;
    let is_prepared = change.answers().filter_map(|(_, answer)| answer.as_ref().ok()).all(|status| {
        status.flags_off.as_ref().is_some_and(Vec::is_empty)
            && (from != LAST_WITH_MNESIA || status.khepri == Some(true))
    });
    if is_prepared {
        return None;
    }
    let mut step = enable_flags(change, from);
    // An earlier step may have rolled the release back, which restarts pods.
    step.actions.insert(0, Action::Wait(Condition::AllReady));
    Some(step)
}

/// Returns the steps from the first intermediate version to the version of the profile.
pub(super) fn later_steps(change: &ReleaseChange<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut previous = change.release;
    for release in change.later {
        steps.extend(Series::parse(&previous.profile.image.tag).map(|from| enable_flags(change, from)));
        steps.push(change_image(change, release));
        steps.push(install::log_in(release));
        previous = release;
    }
    steps
}

fn enable_flags(change: &ReleaseChange<'_>, series: Series) -> Step {
    let enable = |flag| kubectl::enable_feature_flag(&change.release.target, flag, change.timeout);
    let title = format!("enable flags of {series}");
    let step = if series == LAST_WITH_MNESIA {
        Step::changes(title, "all stable feature flags; moves the metadata to Khepri; cannot be undone")
            .run(enable("all"))
            .run(enable("khepri_db"))
    } else {
        Step::changes(title, "all stable feature flags; cannot be undone").run(enable("all"))
    };
    step.done(format!("feature flags of {series} enabled"))
}

fn change_image(change: &ReleaseChange<'_>, release: &Release) -> Step {
    let Release { profile, target, names } = release;
    let tag = &profile.image.tag;
    let values = profile.values_for_stdin(&change.values_of(profile));
    let step = Step::changes("helm upgrade", format!("image {tag}; restarts {}", format_brokers(profile.replicas)));
    install::with_chart(step, change)
        .run(kubectl::apply(target, CredentialsSecret { release, tag, next: None, ahead: None }.manifest()))
        .run(helm::upgrade_install(target, &change.chart, values, profile.timeouts.install))
        .wait(Condition::AllReady)
        .run(kubectl::note_boot(target, &names.secret, tag))
        .done(format!("all brokers run {tag}"))
}
