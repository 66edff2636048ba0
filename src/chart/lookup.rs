//! Determines the name, version and family of a profile's chart from its files or from Helm, and
//! asks the user if the family is still ambiguous.

use std::io;
use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::default_values::{Contents, first_document};
use super::reference::{ChartLocation, ChartRequest};
use super::{ChartFamily, ChartMetadata, available_versions, describe};
use crate::error::{ErrorKind, Failure};
use crate::helm::{self, ChartSource};
use crate::kube::kubectl;
use crate::kube::tools::Tools;
use crate::system::input_file;
use crate::system::process::{CommandOutput, Program};
use crate::text::{Command, Text, text};
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};

/// When to run Helm to read a chart's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupPolicy {
    /// Only if the profile and the chart reference aren't enough. Most commands just need the
    /// object names.
    IfNeeded,
    /// Always, because the command installs or renders the chart.
    Always,
    /// Always, but fall back to the metadata inferred from the reference if Helm fails.
    IfReachable,
}

/// Why a chart's metadata or family couldn't be determined.
#[derive(Debug)]
pub enum LookupError {
    /// The reference is invalid. Carries the reason, as a clause.
    InvalidReference(String),
    /// The chart's family can't be determined. Carries the reason, as a clause.
    UnknownFamily(String),
    /// Helm couldn't be run or didn't find the chart, or the user canceled the prompt.
    Failed(anyhow::Error),
}

impl From<anyhow::Error> for LookupError {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

pub(crate) struct ChartLookup<'a> {
    pub(crate) tools: &'a Tools,
    pub(crate) interactivity: Interactivity,
    pub(crate) policy: LookupPolicy,
}

impl ChartLookup<'_> {
    /// Returns the chart's metadata, running Helm only if the policy and the kind of chart require
    /// it.
    pub(crate) fn metadata(&self, request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
        match (&request.location, self.policy, request.inferred.clone()) {
            (ChartLocation::Local(path), ..) if !request.location.is_packed() => {
                let metadata = describe(path).map_err(LookupError::InvalidReference)?;
                self.resolve_family(request, metadata)
            }
            (_, LookupPolicy::IfNeeded, Some(metadata)) => Ok(metadata),
            (_, LookupPolicy::IfReachable, Some(metadata)) => match self.fetch(request) {
                Err(LookupError::Failed(error)) => {
                    Ok(ChartMetadata { metadata_error: Some(error.to_string()), ..metadata })
                }
                result => result,
            },
            _ => self.fetch(request),
        }
    }

    /// Runs `helm show` on a packaged or remote chart.
    fn fetch(&self, request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
        if let ChartLocation::Local(path) = &request.location {
            require_readable(path)?;
        }
        self.tools.require_installed(&Program::Helm)?;

        let source = ChartSource {
            reference: request.location.name(),
            version: if request.location.is_remote() { request.version.clone() } else { None },
        };
        let commands = [helm::show("chart", &source), helm::show("values", &source)];
        let replies = self.tools.run_all(&commands).into_iter().collect::<Result<Vec<_>>>()?;
        if let Some(refused) = replies.iter().find(|reply| !reply.success()) {
            return Err(helm_error(self.tools, request, refused));
        }

        // Helm doesn't print the schema, but validates the values itself when rendering.
        let contents =
            Contents { defaults: first_document(helm::printed(&replies[1])), schema: Value::Null };
        let metadata = ChartMetadata::read(&first_document(helm::printed(&replies[0])), contents)
            .map_err(LookupError::InvalidReference)?;
        self.resolve_family(request, metadata)
    }

    /// Asks the user if the family is ambiguous.
    fn resolve_family(
        &self,
        request: &ChartRequest,
        metadata: ChartMetadata,
    ) -> Result<ChartMetadata, LookupError> {
        let Some(ambiguity) = family_ambiguity(request, &metadata) else { return Ok(metadata) };

        match self.interactivity {
            Interactivity::Interactive => {
                let family = ask_for_family(request, &ambiguity)?;
                Ok(ChartMetadata { dialect: Some(family), ..metadata })
            }
            Interactivity::NonInteractive => Err(LookupError::UnknownFamily(ambiguity)),
        }
    }
}

/// Returns the values.yaml of any chart, with its comments.
pub(crate) fn values_yaml(
    tools: &Tools,
    location: &ChartLocation,
    version: Option<&str>,
) -> Result<String> {
    let version = version.filter(|_| location.is_remote()).map(str::to_owned);
    let request =
        ChartRequest { location: location.clone(), version, declared: None, inferred: None };

    show_values(tools, &request).map_err(|error| match error {
        LookupError::Failed(error) => error,
        LookupError::InvalidReference(reason) | LookupError::UnknownFamily(reason) => {
            Failure::new(ErrorKind::Usage, format!("cannot read the chart: {reason}")).into()
        }
    })
}

fn show_values(tools: &Tools, request: &ChartRequest) -> Result<String, LookupError> {
    match &request.location {
        ChartLocation::Local(path) if request.location.is_packed() => require_readable(path)?,
        // This refuses a values.yaml that links to some other file, which Helm would print.
        ChartLocation::Local(path) => drop(describe(path).map_err(LookupError::InvalidReference)?),
        ChartLocation::Remote(_) => {}
    }
    tools.require_installed(&Program::Helm)?;

    let source =
        ChartSource { reference: request.location.name(), version: request.version.clone() };
    let reply = tools.run(&helm::show("values", &source))?;
    if reply.success() {
        Ok(helm::printed(&reply).to_owned())
    } else {
        Err(helm_error(tools, request, &reply))
    }
}

/// Rejects unreadable files, because Helm would block forever on a pipe or device. A missing file
/// is left for Helm to report.
fn require_readable(path: &Path) -> Result<(), LookupError> {
    match input_file::read_start(path, 1) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(LookupError::InvalidReference(input_file::named(path, &error).to_string()))
        }
        _ => Ok(()),
    }
}

/// Returns a chart's metadata without running Helm, using only the reference, the profile and local
/// files.
pub(crate) fn lookup_offline(request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
    match (&request.location, request.inferred.clone()) {
        (ChartLocation::Local(path), _) if !request.location.is_packed() => {
            let metadata = describe(path).map_err(LookupError::InvalidReference)?;
            match family_ambiguity(request, &metadata) {
                Some(ambiguity) => Err(LookupError::UnknownFamily(ambiguity)),
                None => Ok(metadata),
            }
        }
        (_, Some(metadata)) => Ok(metadata),
        (_, None) => {
            let text = format!("cannot read chart `{}` without Helm", request.location.name());
            Err(LookupError::Failed(Failure::new(ErrorKind::Unreachable, text).into()))
        }
    }
}

/// Explains why the chart's family is ambiguous, if it is. Unless the profile declares the family,
/// the default values must identify one and the reference must not contradict it.
fn family_ambiguity(request: &ChartRequest, metadata: &ChartMetadata) -> Option<String> {
    if request.declared.is_some() || metadata.exported_digest.is_some() {
        return None;
    }

    let by_name =
        request.inferred.as_ref().and_then(|inferred| inferred.dialect).map(ChartFamily::as_str);
    match (by_name, metadata.dialect.map(ChartFamily::as_str)) {
        (None, None) => Some("mqctl does not recognize this chart's values".to_owned()),
        (Some(named), None) => {
            Some(format!("the chart is named like a `{named}` chart, but its values don't match"))
        }
        (Some(named), Some(detected)) if named != detected => Some(format!(
            "the chart is named like a `{named}` chart, but its values match `{detected}`"
        )),
        _ => None,
    }
}

fn ask_for_family(request: &ChartRequest, ambiguity: &str) -> Result<ChartFamily, LookupError> {
    let mut items = ChartFamily::ALL.map(|family| family.as_str().to_owned()).to_vec();
    items.push("none of these".to_owned());

    output::print_status(format!("`{}`: {ambiguity}", request.location.name()));
    let choice = prompt::select("Which family does the chart belong to", &items)?;
    let Some(&family) = ChartFamily::ALL.get(choice) else {
        return Err(LookupError::UnknownFamily(ambiguity.to_owned()));
    };

    let setting = Text::setting(format!("chart: {{dialect: {}}}", family.as_str()));
    output::print_status(text!["To skip this question, add this to the profile: ", setting]);
    Ok(family)
}

/// Wraps Helm's error message, adding a hint for remote charts. For a local chart, the path in the
/// profile is at fault.
fn helm_error(tools: &Tools, request: &ChartRequest, reply: &CommandOutput) -> LookupError {
    let name = request.location.name();
    let message = kubectl::last_error_line(reply);
    let ChartLocation::Remote(reference) = &request.location else {
        return LookupError::InvalidReference(format!("helm: {message}"));
    };

    let version = request.version.as_deref().unwrap_or_default();
    let chart = format!("`{name}` {version}");
    let text = format!("could not fetch chart {}: helm: {message}", chart.trim_end());
    let mut failure = Failure::before_changes(ErrorKind::Unreachable, text);

    // After a network or login error, a second request would only fail the same way.
    let lacks_version = message.contains(version)
        && ["not found", "manifest unknown"].iter().any(|words| message.contains(words));
    let available = if lacks_version {
        available_versions::hint(tools, &request.location, version)
    } else {
        None
    };
    failure.hints.extend(available.iter().map(Text::from));

    let hint = match request.location.repository() {
        // The registry responded, so logging in wouldn't help.
        None if available.is_some() => return LookupError::Failed(failure.into()),
        None => {
            let host = reference.split('/').nth(2).unwrap_or_default();
            Command::new(["helm", "registry", "login", host])
                .comment("if the registry requires a login")
        }
        Some(repository) if message.contains(&format!("repo {repository} not found")) => {
            let add = Command::new(["helm", "repo", "add", repository]);
            match ChartFamily::from_name(repository).and_then(ChartFamily::repository_url) {
                Some(url) => add.args([url]).comment("then run the same command again"),
                None => add.args(["URL"]).comment("see the chart's documentation for the URL"),
            }
        }
        Some(repository) => Command::new(["helm", "repo", "update", repository])
            .unquoted("&&")
            .args(["helm", "search", "repo", &name, "--versions"])
            .into(),
    };

    LookupError::Failed(failure.hint(hint).into())
}
