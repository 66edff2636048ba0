//! The profile that describes an imported release. Chart, image, size and user become fields. All other values go under
//! `values:`, with references in place of secrets. Pure.

use std::path::Path;

use serde_json::{Map, Value};

use super::ReleaseSnapshot;
use crate::chart::{self, ChartFamily};
use crate::cluster::pod::image_parts;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::draft::{ImportedRelease, InitAnswers, InitField, ProfileDraft};
use crate::profile::{ChartLookupFn, Image, InvalidProfile, Profile, name_of, remove};
use crate::tools::kubectl::objects::stateful_set::{ClaimTemplate, StatefulSet};
use crate::tools::secret::extraction::move_secrets;
use crate::tools::secret::references::{SecretValues, reference};
use crate::tools::secret::{Secret, SecretKind, SecretStore};

/// The chart of the release.
pub(crate) struct Chart<'a> {
    /// The reference as the profile must contain it.
    pub(crate) reference: &'a str,
    pub(crate) look: ChartLookupFn<'a>,
    pub(crate) profile: &'a Path,
}

/// The result of the import.
pub(crate) struct ImportedProfile {
    pub(crate) draft: ProfileDraft,
    /// The same profile, but the chart also gets the password as a value, and then the cookie too, as in the release.
    /// Templates may use them for more than the chart's own Secret.
    pub(crate) alternatives: Vec<ProfileDraft>,
    pub(crate) secret_values: SecretValues,
    /// The Erlang cookie and the password, if the values contained them.
    pub(crate) secrets: SecretStore,
    pub(crate) warnings: Vec<String>,
}

/// Creates the profile. `known` contains secrets that must not appear in it.
///
/// # Errors
/// The chart or the user is not the release's, or no profile can describe the release: exit 78, nothing changed.
pub(crate) fn to_profile(
    reading: &ReleaseSnapshot,
    answers: InitAnswers,
    chart: &Chart<'_>,
    known: &[&SecretStore],
) -> Result<ImportedProfile, Failure> {
    let answers = fields(reading, answers);
    let (bare, dialect) = with_chart(reading, &answers, chart)?;
    let answers = with_user(reading, answers, &bare)?;

    let mut values = reading.values.clone();
    let secrets = take_credentials(&mut values, &bare);
    bare.chart.contents().remove_defaults(&mut values);
    let unread = leave_out_unread(&mut values, &bare);
    parallel(reading, &bare, &mut values);
    let known: Vec<&SecretStore> = known.iter().copied().chain([&secrets]).collect();
    let user = answers.get(InitField::Username).unwrap_or(&bare.credentials.username);
    let secret_values = move_secrets(&mut values, &known, user);

    let draft_with = |values: &Value| {
        let values = values.as_object().cloned().unwrap_or_default();
        let release = ImportedRelease { values, ..imported_release(reading, chart, dialect) };
        let draft = answers.clone().with_release(release).draft(chart.profile, chart.look);
        draft.map_err(|error| invalid_profile(reading, &error))
    };
    let mut values = Value::Object(values);
    let draft = draft_with(&values)?;
    require_same_chart(reading, &draft.profile)?;

    let mut alternatives = Vec::new();
    for (path, kind) in bare.chart.credential_values() {
        if secrets.get(kind).is_some() {
            chart::set(&mut values, path, reference(kind.key()).into());
            alternatives.push(draft_with(&values)?);
        }
    }

    let warnings = warnings(reading).into_iter().chain(unread).collect();
    Ok(ImportedProfile { draft, alternatives, secret_values, secrets, warnings })
}

/// Takes the fields from the live StatefulSet. Its claim template, which is immutable, contains the storage class.
fn fields(reading: &ReleaseSnapshot, answers: InitAnswers) -> InitAnswers {
    let image = chart::broker(&reading.live, Image::REPOSITORY)
        .and_then(|container| container.image.as_deref())
        .and_then(image_parts);
    let claim = claim(reading).cloned().unwrap_or_default().spec;
    let texts = [
        (InitField::Repository, image.map(|(name, _)| name.to_owned())),
        (InitField::Tag, image.map(|(_, tag)| tag.to_owned())),
        (InitField::Replicas, replicas(reading).map(|count| count.to_string())),
        (InitField::Class, claim.storage_class_name),
        (InitField::Size, claim.resources.request("storage").map(str::to_owned)),
    ];
    let present = texts.into_iter().filter_map(|(field, text)| Some((field, text?)));
    present.fold(answers, |answers, (field, text)| answers.with(field, text))
}

/// Returns the number of replicas. If the StatefulSet is scaled to zero, the number in Helm's manifest counts.
fn replicas(reading: &ReleaseSnapshot) -> Option<u32> {
    let count = |set: &StatefulSet| set.spec.replicas.filter(|count| *count > 0);
    count(&reading.live).or_else(|| count(&reading.rendered))
}

/// Returns the claim template of the volume with the broker's data, or `None` if it is not clear which one that is.
fn claim(reading: &ReleaseSnapshot) -> Option<&ClaimTemplate> {
    chart::data_claim(&reading.live, chart::broker(&reading.live, Image::REPOSITORY)?)
}

fn imported_release(reading: &ReleaseSnapshot, chart: &Chart<'_>, dialect: Option<ChartFamily>) -> ImportedRelease {
    let version = chart::split_title(&reading.revision.chart).map_or("", |(_, version)| version);
    ImportedRelease {
        release: reading.release.clone(),
        chart: chart.reference.to_owned(),
        version: Some(version.to_owned()),
        dialect: dialect.map(ChartFamily::as_str),
        values: Map::new(),
    }
}

/// Creates the profile without values. If the chart itself does not show its family, the release's values do.
fn with_chart(
    reading: &ReleaseSnapshot,
    answers: &InitAnswers,
    chart: &Chart<'_>,
) -> Result<(Profile, Option<ChartFamily>), Failure> {
    let of = |dialect| {
        answers.clone().with_release(imported_release(reading, chart, dialect)).draft(chart.profile, chart.look)
    };
    let first = match of(None) {
        Ok(draft) => return Ok((draft.profile, None)),
        Err(error) => error,
    };
    let dialect = ChartFamily::detect_from_values(&reading.all);
    match dialect.map(|dialect| of(Some(dialect))) {
        Some(Ok(draft)) => Ok((draft.profile, dialect)),
        None if first.mistakes.iter().any(|mistake| mistake.path == "chart.dialect") => {
            Err(unknown_chart(reading, chart.profile))
        }
        _ => Err(invalid_profile(reading, &first)),
    }
}

/// Returns the error for a chart of an unknown family. The user has to name its values.
fn unknown_chart(reading: &ReleaseSnapshot, profile: &Path) -> Failure {
    let (release, chart, name) = (&reading.release, &reading.revision.chart, name_of(profile));
    let text = format!("`{release}` uses chart `{chart}`, whose values mqctl does not know");
    Failure::before_changes(ExitCode::Mismatch, text)
        .hint(format!("write {} with `chart.dialect: custom`: see mqctl's docs/other-charts.md", profile.display()))
        .hint(format!("mqctl credentials adopt {name}   # then mqctl plan {name}"))
}

fn invalid_profile(reading: &ReleaseSnapshot, error: &InvalidProfile) -> Failure {
    let lines: Vec<String> = error.mistakes.iter().map(|m| format!("  {:<20}  {}", m.path, m.message)).collect();
    let text = format!("mqctl cannot describe `{}` in a profile\n{}", reading.release, lines.join("\n"));
    let failure = Failure::before_changes(ExitCode::Mismatch, text);
    let chart = error.mistakes.iter().any(|mistake| mistake.path.starts_with("chart."));
    if chart { failure.hint(reading.chart_pull_command()) } else { failure }
}

/// Takes the first user from the release's values. `--username` may name the same user, but no other.
fn with_user(reading: &ReleaseSnapshot, answers: InitAnswers, bare: &Profile) -> Result<InitAnswers, Failure> {
    match (first_user(reading, bare), answers.get(InitField::Username)) {
        (Some(user), Some(flag)) if user != flag => Err(other_user(reading, user, flag)),
        (Some(user), _) => {
            let user = user.to_owned();
            Ok(answers.with(InitField::Username, user))
        }
        (None, _) => Ok(answers),
    }
}

/// Returns the first user from the chart's value for it, or else the chart's default user.
fn first_user<'a>(reading: &'a ReleaseSnapshot, bare: &Profile) -> Option<&'a str> {
    let at = |path: &[&str]| path.iter().try_fold(&reading.all, |at, key| at.get(key))?.as_str();
    let named = |path: &[&str]| at(path).filter(|user| !user.is_empty());
    let own = bare.chart.own_values();
    if let Some((path, _)) = own.iter().find(|(_, field)| *field == InitField::Username.path()) {
        return named(path);
    }
    let (path, default_user) = bare.chart.other_user()?;
    // If the user is in a Secret, the values do not contain the name.
    let in_a_secret = own.iter().any(|(own, _)| own.ends_with(&["user", "secretKey"]) && named(own).is_some());
    named(path).or_else(|| (!in_a_secret).then_some(default_user))
}

fn other_user(reading: &ReleaseSnapshot, user: &str, flag: &str) -> Failure {
    let text = format!("`{}` was installed with the user `{user}`, not `{flag}`", reading.release);
    Failure::before_changes(ExitCode::Mismatch, text).hint("omit --username").code(ErrorCode::Username)
}

/// Removes the values that mqctl sets itself, and returns the cookie and the password among them.
fn take_credentials(values: &mut Map<String, Value>, bare: &Profile) -> SecretStore {
    let mut secrets = SecretStore::default();
    for (path, kind) in bare.chart.credential_values() {
        take_secret(values, path, kind, &mut secrets);
    }

    let own = bare.chart.own_values();
    let others = bare.chart.secret_key_values().into_iter().chain(bare.chart.other_user().map(|(path, _)| path));
    for path in own.iter().map(|(path, _)| path.as_slice()).chain(others) {
        remove(values, path);
    }
    secrets
}

fn take_secret(values: &mut Map<String, Value>, path: &[&str], kind: SecretKind, secrets: &mut SecretStore) {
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

/// Removes values that the chart does not read, which a profile must not contain. Returns a warning for each.
fn leave_out_unread(values: &mut Map<String, Value>, bare: &Profile) -> Vec<String> {
    let all = Value::Object(values.clone());
    let holds = |path: &&[&str]| path.iter().try_fold(&all, |at, key| at.get(*key)).is_some();
    let existing: Vec<_> = bare.chart.ignored_values().into_iter().filter(holds).collect();
    for path in &existing {
        remove(values, path);
    }
    let warning = |path: &&[&str]| format!("`values.{}` was left out: this chart ignores it", path.join("."));
    existing.iter().map(warning).collect()
}

/// Keeps a StatefulSet parallel that was recreated as `Parallel` outside Helm.
fn parallel(reading: &ReleaseSnapshot, bare: &Profile, values: &mut Map<String, Value>) {
    if reading.live.spec.is_parallel() && !reading.rendered.spec.is_parallel() && !bare.is_parallel() {
        values.insert("podManagementPolicy".to_owned(), "Parallel".into());
    }
}

/// Checks that the release was made by this chart, and that its objects have the names that mqctl expects.
fn require_same_chart(reading: &ReleaseSnapshot, profile: &Profile) -> Result<(), Failure> {
    let chart = &reading.revision.chart;
    let refuse = |text: String| Failure::before_changes(ExitCode::Mismatch, text);
    if !profile.uses_chart(chart) {
        let text = format!("`{}` uses chart `{chart}`, but --chart is {}", reading.release, profile.chart_title());
        return Err(refuse(text).hint(reading.chart_pull_command()).code(ErrorCode::ReleaseTaken));
    }
    let names = profile.names();
    let set = reading.live.metadata.name.as_str();
    let existing = claim(reading).map(|claim| format!("{}-{set}-0", claim.metadata.name));
    let expected = names.claims.first().cloned();
    if names.stateful_set != set || existing.as_ref().is_some_and(|existing| Some(existing) != expected.as_ref()) {
        let found = existing.map_or_else(String::new, |claim| format!(" with the claim `{claim}`"));
        let text = format!(
            "`{}` has StatefulSet `{set}`{found}, but mqctl expects `{}` with the claim `{}` for this chart",
            reading.release,
            names.stateful_set,
            expected.unwrap_or_default()
        );
        return Err(refuse(text));
    }
    Ok(())
}

fn warnings(reading: &ReleaseSnapshot) -> Vec<String> {
    let failed = reading.failed.map(|failed| {
        let deployed = reading.revision.revision;
        format!("revision {failed} has failed; the profile describes revision {deployed}, which is deployed")
    });
    let bare = claim(reading)
        .is_none()
        .then(|| "its brokers have no volumes: every restart deletes their data, also during an upgrade".to_owned());
    failed.into_iter().chain(bare).collect()
}
