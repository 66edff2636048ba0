//! Builds the profile. The chart, image, size and user become fields. All other values go under
//! `values:`, with secrets replaced by references.

use std::path::Path;

use serde_json::{Map, Value};

use super::credentials::{self, FoundCredentials};
use super::{Installation, defaults};
use crate::chart::{self, ChartFamily, POLICY};
use crate::live::state::pod::image_parts;
use crate::profile::draft::{ImportedRelease, InitAnswers, InitField, ProfileDraft};
use crate::profile::helm::templates;
use crate::profile::{ChartLookupFn, InvalidProfile, Profile, remove};
use crate::system::secret::SecretStore;
use crate::system::secret::extraction::move_secrets;
use crate::system::secret::references::reference;

pub(super) const TAG: &[&str] = &["image", "tag"];
pub(super) const DIGEST: &[&str] = &["image", "digest"];

pub(crate) struct Converter<'a> {
    pub(crate) installation: &'a Installation,
    /// The chart reference to write to the profile.
    pub(crate) reference: &'a str,
    pub(crate) lookup: ChartLookupFn<'a>,
    /// The new profile's path, which relative references are resolved against.
    pub(crate) path: &'a Path,
}

pub(crate) struct ImportedProfile {
    /// Never empty. Each draft passes one more credential as a chart value than the one before it,
    /// because templates may use them for more than the chart's own Secret.
    pub(crate) drafts: Vec<ProfileDraft>,
    /// Every secret that the values contained.
    pub(crate) secrets: SecretStore,
    /// The installation's initial user, if the values reveal it.
    pub(crate) user: Option<String>,
}

impl Converter<'_> {
    /// `answers` take precedence over the installation. `known` contains secrets that must not
    /// appear in the profile.
    ///
    /// # Errors
    /// No profile can describe the installation.
    pub(crate) fn convert(
        &self,
        mut answers: InitAnswers,
        known: &[&SecretStore],
    ) -> Result<ImportedProfile, InvalidProfile> {
        let installation = self.installation;

        // Start with a profile without values, to learn which chart values its fields map to.
        for (field, text) in fields(installation) {
            answers = answers.with_default(field, text);
        }
        let (bare, family) = self.bare_profile(&answers)?;

        let user = credentials::first_user(installation, &bare.chart);
        if let Some(user) = &user {
            answers = answers.with_default(InitField::Username, user);
        }
        let FoundCredentials { mut secrets, links } = credentials::find(installation, &bare);
        let answers = answers.with_links(links);

        let mut values = remaining_values(installation, &bare);
        let known: Vec<&SecretStore> = known.iter().copied().chain([&secrets]).collect();
        let username = answers.get(InitField::Username).unwrap_or(&bare.credentials.username);
        secrets.values = move_secrets(&mut values, &known, username);

        // Loading a profile supplies the credentials to its templates, but not to those that have
        // just become secret values.
        for (path, kind) in bare.chart.credential_values() {
            if secrets.values.reveal_all().any(|(_, text)| templates::reads_value(text, path)) {
                chart::set_in(&mut values, path, reference(kind.key()).into());
            }
        }

        let mut drafts = vec![self.draft(&answers, family, values.clone())?];
        for (path, kind) in bare.chart.credential_values() {
            if installation.text_at(path).is_some() {
                chart::set_in(&mut values, path, reference(kind.key()).into());
                drafts.push(self.draft(&answers, family, values.clone())?);
            }
        }
        Ok(ImportedProfile { drafts, secrets, user })
    }

    /// Also returns the chart family, if the profile has to specify it.
    fn bare_profile(
        &self,
        answers: &InitAnswers,
    ) -> Result<(Profile, Option<ChartFamily>), InvalidProfile> {
        let error = match self.draft(answers, None, Map::new()) {
            Ok(draft) => return Ok((draft.profile, None)),
            Err(error) => error,
        };

        // If the chart doesn't reveal its family, the values may.
        let family = ChartFamily::detect_from_values(&self.installation.all_values);
        if family.is_some()
            && let Ok(draft) = self.draft(answers, family, Map::new())
        {
            return Ok((draft.profile, family));
        }
        Err(error)
    }

    fn draft(
        &self,
        answers: &InitAnswers,
        family: Option<ChartFamily>,
        values: Map<String, Value>,
    ) -> Result<ProfileDraft, InvalidProfile> {
        let Installation { release, chart, .. } = self.installation;
        let version = chart::split_title(chart).map_or("", |(_, version)| version);
        let release = ImportedRelease {
            release: release.clone(),
            chart: self.reference.to_owned(),
            version: Some(version.to_owned()),
            dialect: family.map(ChartFamily::as_str),
            values,
        };

        answers.clone().with_release(release).draft(self.path, self.lookup)
    }
}

/// The fields that the StatefulSet determines.
pub(crate) fn fields(installation: &Installation) -> Vec<(InitField, String)> {
    let mut fields = Vec::new();
    if let Some((repository, tag)) = image(installation) {
        fields.extend([(InitField::Repository, repository), (InitField::Tag, tag)]);
    }

    // If the live StatefulSet is scaled to zero, use the replica count from Helm's manifest.
    let rendered = installation.rendered.spec.replicas;
    let replicas = match &installation.live {
        Some(live) => [live.spec.replicas, rendered].into_iter().flatten().find(|count| *count > 0),
        None => Some(rendered.unwrap_or(1)),
    };
    fields.extend(replicas.map(|count| (InitField::Replicas, count.to_string())));

    if let Some(claim) = installation.data_claim() {
        let class = claim.spec.storage_class_name.clone().filter(|class| !class.is_empty());
        fields.extend(class.map(|class| (InitField::Class, class)));

        let size = claim.spec.resources.request("storage");
        fields.extend(size.map(|size| (InitField::Size, size.to_owned())));
    }
    fields
}

/// The broker image's repository and tag.
pub(crate) fn image(installation: &Installation) -> Option<(String, String)> {
    let image = installation.image()?;
    if let Some((repository, tag)) = image_parts(image) {
        return Some((repository.to_owned(), tag.to_owned()));
    }

    // Bitnami's chart drops the tag in favor of a digest. The chart's default tag says nothing
    // about the version behind that digest, so only the user's own is kept.
    let Some((repository, digest)) = image.split_once('@') else {
        return Some((image.to_owned(), "latest".to_owned()));
    };
    let tag = chart::find_in(installation.values(), TAG).and_then(Value::as_str);
    Some((repository.to_owned(), format!("{}@{digest}", tag.unwrap_or("pinned"))))
}

/// The values that aren't covered by a field, mqctl's Secret or a chart default.
fn remaining_values(installation: &Installation, bare: &Profile) -> Map<String, Value> {
    let mut values = defaults::shrink(&installation.given, &bare.chart);

    // A field can't express a dash for "no StorageClass", or permit a third-party sidecar image.
    let from_fields = bare.chart_values();
    for (path, _) in bare.chart.own_values() {
        let is_beyond_fields = chart::find(&from_fields, &path).is_none()
            && chart::find_in(&values, &path).is_some_and(|it| *it == "-" || *it == true);
        if !is_beyond_fields {
            remove(&mut values, &path);
        }
    }

    let mut covered = bare.chart.secret_key_values();
    covered.extend(bare.chart.credential_values().into_iter().map(|(path, _)| path));
    covered.extend(bare.chart.other_user().map(|(path, _)| path));
    if bare.image.tag.contains('@') {
        covered.push(DIGEST);
    }
    if installation.has_other_policy() {
        covered.push(&[POLICY]);
    }

    for path in covered {
        remove(&mut values, path);
    }
    values
}
