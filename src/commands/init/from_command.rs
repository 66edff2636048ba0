//! `mqctl init` with Helm's `--values` and `--set`: drafts the profile that replaces that command.

use std::path::Path;

use anyhow::Result;
use serde_json::{Map, Value};
use strum::VariantArray as _;

use super::chart::{BITNAMI_TAG, NewChart};
use super::convert::comparison::ComparisonInput;
use super::convert::credentials::{first_user, require_readable};
use super::convert::differences::RenderComparison;
use super::convert::to_profile::{self, Converter, ImportedProfile};
use super::convert::{Installation, defaults};
use super::original_command;
use super::{InitArgs, wrapped_values};
use crate::chart::{self, ChartRef};
use crate::context::Context;
use crate::diagnosis::forecast::lint::images;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials;
use crate::live::state::ClusterState;
use crate::profile::draft::{InitAnswers, InitField, ProfileDraft};
use crate::profile::{InvalidProfile, Profile};
use crate::rabbitmq::versions;
use crate::system::secret::extraction::credential_set_by;
use crate::system::secret::{Secret, SecretKind, SecretStore, placeholder};

/// What the plan needs to know about a converted command, besides the profile.
pub(super) struct ConvertedCommand {
    pub(super) installation: Installation,
    pub(super) secrets: SecretStore,
    pub(super) comparison: RenderComparison,
    pub(super) warnings: Vec<String>,
}

/// The fields in which the profile departs from the command on purpose, each with the reason.
type Departures = Vec<(InitField, String)>;

/// Doesn't contact the cluster.
///
/// # Errors
/// Helm or mqctl rejects a value. The error says where it was set.
pub(super) fn convert(
    args: &InitArgs,
    chart: &NewChart,
    answers: InitAnswers,
    path: &Path,
    context: &Context,
) -> Result<(ProfileDraft, ConvertedCommand)> {
    let bare = chart.bare_release(&answers, path, context)?;
    let given = wrapped_values::read(args, &bare, context)?;
    let installation = original_command::render(context, &bare, given)?;
    require_readable(&installation, &bare.profile.chart)?;

    let chosen = defaults::chosen(&installation.given, &bare.profile.chart);
    let choices = Choices { installation: &installation, chart: &bare.profile.chart, chosen };
    let mut departures = choices.check_flags(&answers)?;
    let answers = choices.with_usable_image(answers, &mut departures)?;

    let converter = Converter {
        installation: &installation,
        reference: &chart.location.reference,
        lookup: &|_| Ok(chart.metadata.clone()),
        path,
    };
    let has_username = answers.get(InitField::Username).is_some();
    let ImportedProfile { mut drafts, mut secrets, user } =
        converter.convert(answers, &[]).map_err(|error| invalid_values(&installation, &error))?;

    let profile = &drafts[0].profile;
    if user.is_none() && !has_username && profile.chart.other_user().is_some() {
        let message = "the administrator's name is in a Secret, but the profile needs it too";
        return Err(invalid(message).hint("add --username with the name from that Secret").into());
    }

    let input = ComparisonInput {
        context,
        installation: &installation,
        release: &chart.location.release(profile, context)?,
        state: &ClusterState::default(),
        secrets: &with_stand_ins(&secrets)?,
        departures,
        is_deployed: false,
    };
    let (closest, comparison) = input.choose(&drafts)?;
    require_one_of_each(profile, &secrets)?;
    let warnings = check_credentials(&installation, &drafts[closest].profile, &mut secrets)?;

    let command = ConvertedCommand { installation, secrets, comparison, warnings };
    Ok((drafts.swap_remove(closest), command))
}

/// The values that the user set on purpose, which are either honored or refused.
struct Choices<'a> {
    installation: &'a Installation,
    chart: &'a ChartRef,
    chosen: Map<String, Value>,
}

impl Choices<'_> {
    /// Names the value that sets this field, if the user chose one.
    fn input_for(&self, field: InitField) -> Option<String> {
        let mut paths = self.chart.own_values();
        let other_user = self.chart.other_user();
        paths.extend(other_user.map(|(path, _)| (path.to_vec(), InitField::Username.path())));

        // The switch that permits other images doesn't choose one.
        let is_choice = |value: &Value| !chart::is_empty(value) && !value.is_boolean();
        let (path, _) = paths.into_iter().rfind(|(path, own)| {
            *own == field.path() && chart::find_in(&self.chosen, path).is_some_and(is_choice)
        })?;
        self.installation.given.describe(&path.join("."))
    }

    /// A flag such as `--replicas` may replace one of the chart's defaults, but not a value.
    fn check_flags(&self, answers: &InitAnswers) -> Result<Departures, Failure> {
        let mut rendered = to_profile::fields(self.installation);
        let user = first_user(self.installation, self.chart);
        rendered.extend(user.map(|user| (InitField::Username, user)));

        let mut departures = Vec::new();
        for &field in InitField::VARIANTS {
            let Some((flag, answer)) = field.flag().zip(answers.get(field)) else { continue };
            if rendered.contains(&(field, answer.to_owned())) {
                continue;
            }

            if let Some(input) = self.input_for(field) {
                let message = format!("{input} and {flag} set the same thing");
                let hint = format!("leave out {flag}; to override a file, use --set");
                return Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint));
            }
            departures.push((field, format!("you passed {flag}")));
        }
        Ok(departures)
    }

    /// Replaces a default image that can no longer be pulled, or that mqctl can't manage.
    fn with_usable_image(
        &self,
        mut answers: InitAnswers,
        departures: &mut Departures,
    ) -> Result<InitAnswers, Failure> {
        let Some((repository, tag)) = to_profile::image(self.installation) else {
            return Ok(answers);
        };

        if images::is_withdrawn(&format!("{repository}:{tag}"))
            && answers.get(InitField::Repository).is_none()
            && self.input_for(InitField::Repository).is_none()
        {
            answers = answers.with(InitField::Repository, images::archived(&repository));
            let reason = "Bitnami has moved the chart's default image to an archive";
            departures.push((InitField::Repository, reason.to_owned()));
        }

        if answers.get(InitField::Tag).is_none() && versions::is_too_old(&repository, &tag) {
            let reason = format!("mqctl needs RabbitMQ {} or later", versions::OLDEST);
            if let Some(input) = self.input_for(InitField::Tag) {
                let hint = format!("add --set-string image.tag={BITNAMI_TAG}");
                return Err(invalid(format!("{input}: {reason}")).hint(hint));
            }
            answers = answers.with(InitField::Tag, BITNAMI_TAG);
            departures.push((InitField::Tag, reason));
        }
        Ok(answers)
    }
}

/// Fills in the credentials that will be generated or read from the cluster later.
fn with_stand_ins(secrets: &SecretStore) -> Result<SecretStore> {
    let mut complete = secrets.duplicate();
    for kind in SecretKind::BOTH {
        if complete.get(kind).is_none() {
            complete.insert(kind, Secret::generate()?);
        }
    }
    Ok(complete)
}

/// Refuses a password or cookie that reaches the broker some other way, such as through a variable.
/// mqctl would store a different one.
fn require_one_of_each(profile: &Profile, secrets: &SecretStore) -> Result<(), Failure> {
    for (path, kind) in profile.chart.credential_values() {
        // Bitnami's older charts replace `CHANGEME` with the password.
        let mut values = secrets.values.reveal_all().filter(|(_, text)| *text != "CHANGEME");
        if let Some((name, _)) = values.find(|(name, _)| credential_set_by(name) == Some(kind)) {
            let key = path.join(".");
            let message = format!("`{name}` sets a different {kind} than `{key}`");
            let hint = format!("add --set-string {key}=VALUE with the same {kind}, or remove it");
            return Err(invalid(message).hint(hint));
        }
    }
    Ok(())
}

/// Drops the credentials that the chart ignores in favor of a Secret, with a warning for each.
///
/// # Errors
/// One of the others wouldn't work as it is.
fn check_credentials(
    installation: &Installation,
    profile: &Profile,
    secrets: &mut SecretStore,
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    for (path, kind) in profile.chart.credential_values() {
        let Some(secret) = secrets.get(kind) else { continue };
        let key = path.join(".");
        let input = installation.given.describe(&key).unwrap_or_else(|| format!("the {kind}"));

        if let Some(source) = credentials::source_of(profile, kind) {
            if profile.referred_secrets().contains(kind.key()) {
                let message = format!("{input} and {source} both set the {kind}");
                return Err(invalid(message).hint("remove one of them"));
            }
            warnings.push(format!("{input} was left out, because the {kind} comes from {source}"));
            secrets.remove(kind);
            continue;
        }

        let problem = if placeholder::source_instead(secret.reveal()).is_some() {
            Some("this is a variable or placeholder, which Helm doesn't expand")
        } else {
            secret.validation_error(kind)
        };
        if let Some(problem) = problem {
            let hint = format!("add --set-string {key}=VALUE, with an empty value to generate one");
            return Err(invalid(format!("{input}: {problem}")).hint(hint));
        }
    }
    Ok(warnings)
}

fn invalid_values(installation: &Installation, error: &InvalidProfile) -> Failure {
    let mut message = String::from("mqctl cannot use these values");
    for mistake in &error.errors {
        let input = installation.input_for(&mistake.path);
        let input = input.unwrap_or_else(|| format!("`{}`", mistake.path));
        message += &format!("\n  {input}: {}", mistake.message);
    }
    invalid(message).hint("correct or remove them, or override them with --set")
}

fn invalid(message: impl Into<String>) -> Failure {
    Failure::before_changes(ErrorKind::InvalidProfile, message)
}
