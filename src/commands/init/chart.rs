//! Resolves `--chart` to the chart and image for a new profile.

use std::path::Path;

use anyhow::Result;

use super::draft_with;
use crate::chart::families::BUILTIN;
use crate::chart::lookup::LookupPolicy;
use crate::chart::{
    ChartFamily, ChartLocation, ChartMetadata, ChartRef, ChartRequest, EmbeddedChart, LookupError,
};
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::profile::draft::{InitAnswers, InitField, ProfileDraft};
use crate::profile::{Image, Profile, Release, relative_to_profile};
use crate::rabbitmq::versions::{OLDEST_TESTED, Series};
use crate::system::process::Program;

/// Replaces a default tag that is too old for mqctl. The charts that have one only work with 3.x.
pub(super) const BITNAMI_TAG: &str = "3.10.25";

/// A chart that the user specified.
pub(super) struct NamedChart {
    /// The reference to write to the profile. Paths are relative to the profile's directory.
    pub(super) reference: String,
    /// The path relative to the working directory, if it differs. Helm needs this one, because the
    /// profile's directory may not exist yet.
    pub(super) from_here: Option<ChartLocation>,
}

impl NamedChart {
    pub(super) fn new(typed: &str, profile: &Path) -> Self {
        let typed = ChartLocation::complete_path(typed);
        let reference = relative_to_profile(profile, &typed);
        let from_here = (reference != typed).then(|| ChartLocation::Local(typed.into()));
        Self { reference, from_here }
    }

    /// A release that Helm can render before the profile's directory exists.
    pub(super) fn release(&self, profile: &Profile, context: &Context) -> Result<Release> {
        let mut profile = profile.clone();
        match (&self.from_here, &mut profile.chart, &mut profile.exported) {
            (Some(location), ChartRef::External(chart), _) => chart.location = location.clone(),
            (Some(location), _, Some(copy)) => copy.reference = location.name(),
            _ => {}
        }
        context.release(profile)
    }
}

/// The chart of a new release.
pub(super) struct NewChart {
    pub(super) location: NamedChart,
    /// Empty for the embedded charts.
    pub(super) metadata: ChartMetadata,
}

impl NewChart {
    /// Reads the chart, and adds it to the answers.
    ///
    /// # Errors
    /// The chart can't be read or belongs to no known family.
    pub(super) fn choose(
        typed: Option<&str>,
        version: Option<&str>,
        mut answers: InitAnswers,
        profile: &Path,
        context: &Context,
    ) -> Result<(Self, InitAnswers)> {
        if let Some(version) = version {
            answers = answers.with(InitField::ChartVersion, version);
        }

        if let Some(typed) = typed {
            answers = answers.with(InitField::Chart, typed);
        }

        let typed = typed.unwrap_or(BUILTIN);
        if EmbeddedChart::from_reference(typed).is_some() {
            let location = NamedChart { reference: typed.to_owned(), from_here: None };
            return Ok((Self { location, metadata: ChartMetadata::default() }, answers));
        }

        let location = NamedChart::new(typed, profile);
        let source = match &location.from_here {
            Some(source) => source.clone(),
            None => ChartLocation::read(&location.reference).map_err(|reason| invalid(&reason))?,
        };
        let metadata = read_metadata(&source, version, context)?;

        // Helm accepts a range of versions, but a profile pins the one that Helm chose.
        answers = answers.with(InitField::Chart, &location.reference);
        if source.is_remote() {
            answers = answers.with(InitField::ChartVersion, &metadata.version);
        }
        Ok((Self { location, metadata }, answers))
    }

    /// Adds an image that the chart can run.
    ///
    /// # Errors
    /// The chart's default image is too old.
    pub(super) fn with_image(&self, answers: InitAnswers) -> Result<InitAnswers, Failure> {
        // The built-in chart and its copies run the default image.
        if !self.is_external() || self.metadata.exported_digest.is_some() {
            return Ok(answers);
        }
        with_image(answers, &self.metadata)
    }

    /// A release that only locates the chart, so any image will do.
    pub(super) fn bare_release(
        &self,
        answers: &InitAnswers,
        path: &Path,
        context: &Context,
    ) -> Result<Release> {
        context.tools.require_installed(&Program::Helm)?;
        let any_image = answers
            .clone()
            .with_default(InitField::Repository, Image::REPOSITORY)
            .with_default(InitField::Tag, Image::TAG);
        self.location.release(&self.draft(&any_image, path)?.profile, context)
    }

    pub(super) fn is_external(&self) -> bool {
        self.metadata.dialect.is_some()
    }

    pub(super) fn draft(&self, answers: &InitAnswers, path: &Path) -> Result<ProfileDraft> {
        draft_with(answers, path, &|_| Ok(self.metadata.clone()))
    }
}

fn read_metadata(
    location: &ChartLocation,
    version: Option<&str>,
    context: &Context,
) -> Result<ChartMetadata> {
    let helm = context.chart_lookup(LookupPolicy::Always);
    let may_be_too_old = version.is_some() && location.tested_version().is_some();

    // The latest version of a public chart may be one that mqctl doesn't know yet.
    let version = version.or_else(|| location.tested_version()).map(str::to_owned);
    let request =
        ChartRequest { location: location.clone(), version, declared: None, inferred: None };

    helm.metadata(&request).map_err(|error| match error {
        LookupError::Failed(error) => error,
        LookupError::InvalidReference(reason) => invalid(&reason).into(),
        LookupError::UnknownFamily(reason) if may_be_too_old => invalid(&reason)
            .hint("this version may be too old; leave out --chart-version to get a supported one")
            .into(),
        LookupError::UnknownFamily(reason) => invalid(&reason)
            .hint("for a modified copy of a known chart, write a profile with `chart.dialect`")
            .into(),
    })
}

/// Fills in the parts of the image that no flag has set.
fn with_image(answers: InitAnswers, metadata: &ChartMetadata) -> Result<InitAnswers, Failure> {
    let usual = usual_image(metadata);
    let repository = answers.get(InitField::Repository).map_or(usual.repository, str::to_owned);
    let tag = match answers.get(InitField::Tag) {
        Some(tag) => tag.to_owned(),
        None if Series::parse(&usual.tag) >= Some(OLDEST_TESTED) => usual.tag,
        None if metadata.dialect == Some(ChartFamily::Stable) => BITNAMI_TAG.to_owned(),
        None => {
            let reason = format!(
                "its default image tag is `{}`, but mqctl needs RabbitMQ {OLDEST_TESTED} or later",
                usual.tag.escape_debug()
            );
            let hint =
                format!("use --image-tag to choose a newer tag of `{}`", repository.escape_debug());
            return Err(invalid(&reason).hint(hint));
        }
    };

    Ok(answers.with(InitField::Repository, repository).with(InitField::Tag, tag))
}

fn usual_image(metadata: &ChartMetadata) -> Image {
    if metadata.dialect.is_some_and(|family| family.table().shortcuts.runs_official_image) {
        return Image { repository: Image::REPOSITORY.to_owned(), tag: Image::TAG.to_owned() };
    }

    let default = |key: &str| metadata.contents.defaults["image"][key].as_str().unwrap_or_default();
    let repository = match (default("registry"), default("repository")) {
        // Bitnami has moved its versioned images to an archive.
        ("docker.io" | "", "bitnami/rabbitmq") => "bitnamilegacy/rabbitmq".to_owned(),
        ("docker.io" | "", repository) => repository.to_owned(),
        (registry, repository) => format!("{registry}/{repository}"),
    };
    Image { repository, tag: default("tag").to_owned() }
}

fn invalid(reason: &str) -> Failure {
    Failure::before_changes(ErrorKind::Usage, format!("`--chart`: {reason}"))
}
