//! Builds the profile for an imported release. The chart, image, size and user become fields. All
//! other values go under `values:`, with secrets replaced by references.

use std::path::Path;

use serde_json::{Map, Value};

use super::helm_release::ReleaseSnapshot;
use super::refusals::refusal;
use crate::chart::POLICY;
use crate::chart::{self, ChartFamily};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::objects::stateful_set::ClaimTemplate;
use crate::live::state::pod::image_parts;
use crate::profile::draft::{ImportedRelease, InitAnswers, InitField, ProfileDraft};
use crate::profile::{ChartLookupFn, Image, InvalidProfile, Profile, remove};
use crate::system::secret::extraction::move_secrets;
use crate::system::secret::references::{SecretValues, reference};
use crate::system::secret::{Secret, SecretStore};
use crate::text::mqctl;

pub(super) struct Chart<'a> {
    /// The reference to write to the profile.
    pub(super) reference: &'a str,
    pub(super) lookup: ChartLookupFn<'a>,
    /// The new profile's path, which relative references are resolved against.
    pub(super) profile: &'a Path,
}

pub(crate) struct ImportedProfile {
    pub(crate) draft: ProfileDraft,
    /// Variants that still pass the password, and then the cookie too, as chart values, as the
    /// release does. Templates may use them for more than the chart's own Secret.
    pub(crate) alternatives: Vec<ProfileDraft>,
    pub(crate) secret_values: SecretValues,
    /// The Erlang cookie and the password, if the values contained them.
    pub(crate) secrets: SecretStore,
    pub(crate) warnings: Vec<String>,
}

/// Creates the profile. `known` contains secrets that must not appear in it.
///
/// # Errors
/// The chart or user doesn't match the release, or no profile can describe it (exit code 78).
pub(super) fn to_profile(
    snapshot: &ReleaseSnapshot,
    answers: InitAnswers,
    chart: &Chart<'_>,
    known: &[&SecretStore],
) -> Result<ImportedProfile, Failure> {
    // Start with a profile without values, to learn which chart values its fields map to.
    let answers = with_live_fields(snapshot, answers);
    let (bare, family) = bare_profile(snapshot, &answers, chart)?;
    let answers = with_user(snapshot, answers, &bare)?;

    // Keep only the values that aren't covered by a field or a chart default.
    let mut values = snapshot.values.clone();
    let secrets = take_credentials(&mut values, &bare);
    remove_own_values(&mut values, &bare);
    bare.chart.contents().remove_defaults(&mut values);
    let mut warnings = release_warnings(snapshot);
    warnings.extend(remove_ignored_values(&mut values, &bare));

    // The running StatefulSet may have been recreated with another policy than the values give.
    if snapshot.live.spec.is_parallel() != snapshot.rendered.spec.is_parallel() {
        values.remove(POLICY);
    }

    let known: Vec<&SecretStore> = known.iter().copied().chain([&secrets]).collect();
    let user = answers.get(InitField::Username).unwrap_or(&bare.credentials.username);
    let secret_values = move_secrets(&mut values, &known, user);

    let draft = draft_profile(snapshot, &answers, chart, family, values.clone())
        .map_err(|error| invalid_profile(snapshot, &error))?;
    require_same_chart(snapshot, &draft.profile)?;
    require_same_names(snapshot, &draft.profile)?;

    // Each alternative passes one more credential as a value.
    let mut values = Value::Object(values);
    let mut alternatives = Vec::new();
    for (path, kind) in bare.chart.credential_values() {
        if secrets.get(kind).is_some() {
            chart::set(&mut values, path, reference(kind.key()).into());
            let values = values.as_object().cloned().unwrap_or_default();
            let alternative = draft_profile(snapshot, &answers, chart, family, values);
            alternatives.push(alternative.map_err(|error| invalid_profile(snapshot, &error))?);
        }
    }

    Ok(ImportedProfile { draft, alternatives, secret_values, secrets, warnings })
}

fn draft_profile(
    snapshot: &ReleaseSnapshot,
    answers: &InitAnswers,
    chart: &Chart<'_>,
    family: Option<ChartFamily>,
    values: Map<String, Value>,
) -> Result<ProfileDraft, InvalidProfile> {
    let version = chart::split_title(&snapshot.revision.chart).map_or("", |(_, version)| version);
    let release = ImportedRelease {
        release: snapshot.release.clone(),
        chart: chart.reference.to_owned(),
        version: Some(version.to_owned()),
        dialect: family.map(ChartFamily::as_str),
        values,
    };

    answers.clone().with_release(release).draft(chart.profile, chart.lookup)
}

/// Fills in the fields from the live StatefulSet. The StorageClass comes from its immutable claim
/// template.
fn with_live_fields(snapshot: &ReleaseSnapshot, mut answers: InitAnswers) -> InitAnswers {
    let broker = chart::broker(&snapshot.live, Image::REPOSITORY);
    let image = broker.and_then(|container| container.image.as_deref());
    if let Some((repository, tag)) = image.and_then(image_parts) {
        answers = answers.with(InitField::Repository, repository).with(InitField::Tag, tag);
    }

    // If the StatefulSet is scaled to zero, use the replica count from Helm's manifest.
    let replicas = [snapshot.live.spec.replicas, snapshot.rendered.spec.replicas];
    if let Some(replicas) = replicas.into_iter().flatten().find(|replicas| *replicas > 0) {
        answers = answers.with(InitField::Replicas, replicas.to_string());
    }

    let Some(claim) = data_claim(snapshot) else { return answers };
    if let Some(class) = &claim.spec.storage_class_name {
        answers = answers.with(InitField::Class, class);
    }
    if let Some(size) = claim.spec.resources.request("storage") {
        answers = answers.with(InitField::Size, size);
    }
    answers
}

/// The claim template for the broker's data volume, or `None` if it can't be identified.
fn data_claim(snapshot: &ReleaseSnapshot) -> Option<&ClaimTemplate> {
    chart::data_claim(&snapshot.live, chart::broker(&snapshot.live, Image::REPOSITORY)?)
}

/// Creates a profile without values. Also returns the chart family, if the profile has to specify
/// it.
fn bare_profile(
    snapshot: &ReleaseSnapshot,
    answers: &InitAnswers,
    chart: &Chart<'_>,
) -> Result<(Profile, Option<ChartFamily>), Failure> {
    let error = match draft_profile(snapshot, answers, chart, None, Map::new()) {
        Ok(draft) => return Ok((draft.profile, None)),
        Err(error) => error,
    };

    // If the chart doesn't reveal its family, the release's values may.
    let family = ChartFamily::detect_from_values(&snapshot.all_values);
    if family.is_some() {
        if let Ok(draft) = draft_profile(snapshot, answers, chart, family, Map::new()) {
            return Ok((draft.profile, family));
        }
    } else if error.errors.iter().any(|mistake| mistake.path == "chart.dialect") {
        return Err(unknown_chart(snapshot));
    }
    Err(invalid_profile(snapshot, &error))
}

/// Takes the initial user from the release's values. `--username`, if given, must match.
fn with_user(
    snapshot: &ReleaseSnapshot,
    answers: InitAnswers,
    bare: &Profile,
) -> Result<InitAnswers, Failure> {
    let Some(user) = first_user(snapshot, bare) else { return Ok(answers) };

    if let Some(flag) = answers.get(InitField::Username)
        && flag != user
    {
        let release = &snapshot.release;
        let message = format!("`{release}` was installed with user `{user}`, not `{flag}`");
        return Err(refusal(message).hint("omit --username").code(ErrorCode::Username));
    }
    Ok(answers.with(InitField::Username, user))
}

/// The initial user according to the values, falling back to the chart's default user.
fn first_user<'a>(snapshot: &'a ReleaseSnapshot, bare: &Profile) -> Option<&'a str> {
    let values = &snapshot.all_values;
    let own = bare.chart.own_values();
    if let Some((path, _)) = own.iter().find(|(_, field)| *field == InitField::Username.path()) {
        return text_at(values, path);
    }

    let (path, default_user) = bare.chart.other_user()?;
    if let Some(user) = text_at(values, path) {
        return Some(user);
    }

    // If the username comes from a Secret, the values don't contain it.
    let is_in_secret = own
        .iter()
        .any(|(path, _)| path.ends_with(&["user", "secretKey"]) && text_at(values, path).is_some());
    if is_in_secret { None } else { Some(default_user) }
}

/// The string at this path, unless it is empty.
fn text_at<'a>(values: &'a Value, path: &[&str]) -> Option<&'a str> {
    value_at(values, path)?.as_str().filter(|text| !text.is_empty())
}

pub(super) fn value_at<'a>(values: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(values, |parent, key| parent.get(key))
}

/// Moves the cookie and the password out of the values.
fn take_credentials(values: &mut Map<String, Value>, bare: &Profile) -> SecretStore {
    let mut secrets = SecretStore::default();
    for (path, kind) in bare.chart.credential_values() {
        let secret = match chart::find_in(values, path) {
            Some(Value::String(text)) => Secret::new(text),
            // `helm --set` converts digits to a number.
            Some(Value::Number(number)) => Secret::new(&number.to_string()),
            _ => None,
        };
        if let Some(secret) = secret {
            secrets.insert(kind, secret);
        }
        remove(values, path);
    }
    secrets
}

/// Removes the values that mqctl sets itself.
fn remove_own_values(values: &mut Map<String, Value>, bare: &Profile) {
    for (path, _) in bare.chart.own_values() {
        remove(values, &path);
    }
    for path in bare.chart.secret_key_values() {
        remove(values, path);
    }
    if let Some((path, _)) = bare.chart.other_user() {
        remove(values, path);
    }
}

/// Removes values that the chart ignores, since they aren't allowed in a profile. Returns a warning
/// for each.
fn remove_ignored_values(values: &mut Map<String, Value>, bare: &Profile) -> Vec<String> {
    let before = Value::Object(values.clone());

    let mut warnings = Vec::new();
    for path in bare.chart.ignored_values() {
        if value_at(&before, path).is_some() {
            remove(values, path);
            let key = path.join(".");
            warnings.push(format!("`values.{key}` was left out because this chart ignores it"));
        }
    }
    warnings
}

fn release_warnings(snapshot: &ReleaseSnapshot) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(failed) = snapshot.failed {
        let deployed = snapshot.revision.revision;
        warnings.push(format!(
            "revision {failed} failed, so the profile is based on deployed revision {deployed}"
        ));
    }

    if data_claim(snapshot).is_none() {
        warnings.push(String::from(
            "the brokers have no volumes, so they lose their data on every restart, \
             including during an upgrade",
        ));
    }
    warnings
}

fn require_same_chart(snapshot: &ReleaseSnapshot, profile: &Profile) -> Result<(), Failure> {
    let chart = &snapshot.revision.chart;
    if profile.uses_chart(chart) {
        return Ok(());
    }

    let message = format!(
        "`{}` uses chart `{chart}`, but --chart is {}",
        snapshot.release,
        profile.chart_title()
    );
    Err(refusal(message).hint(snapshot.chart_hint()).code(ErrorCode::ReleaseTaken))
}

/// Checks that the StatefulSet and its claims have the names that mqctl expects.
fn require_same_names(snapshot: &ReleaseSnapshot, profile: &Profile) -> Result<(), Failure> {
    let expected = profile.names();
    let set = &snapshot.live.metadata.name;
    let claim = data_claim(snapshot).map(|template| format!("{}-{set}-0", template.metadata.name));
    let has_same_claim = claim.is_none() || claim.as_ref() == expected.claims.first();
    if expected.stateful_set == *set && has_same_claim {
        return Ok(());
    }

    let with_claim = match claim {
        Some(claim) => format!(" with PVC `{claim}`"),
        None => String::new(),
    };
    Err(refusal(format!(
        "`{}` has StatefulSet `{set}`{with_claim}, but mqctl expects `{}` with PVC `{}` for \
         this chart",
        snapshot.release,
        expected.stateful_set,
        expected.claims.first().map_or("", String::as_str)
    )))
}

fn unknown_chart(snapshot: &ReleaseSnapshot) -> Failure {
    let message = format!(
        "`{}` uses chart `{}`, whose values mqctl does not recognize",
        snapshot.release, snapshot.revision.chart
    );
    let status = mqctl!["status", snapshot.release];
    refusal(message)
        .hint(status.comment("works without a profile, as do doctor, recover and backup"))
        .hint(mqctl!["migrate", snapshot.release].comment("moves it to a chart that mqctl manages"))
}

fn invalid_profile(snapshot: &ReleaseSnapshot, error: &InvalidProfile) -> Failure {
    let mut message = format!("cannot create a profile for `{}`", snapshot.release);
    for mistake in &error.errors {
        message += &format!("\n  {:<20}  {}", mistake.path, mistake.message);
    }

    let failure = refusal(message);
    if error.errors.iter().any(|mistake| mistake.path.starts_with("chart.")) {
        return failure.hint(snapshot.chart_hint());
    }
    failure
}
