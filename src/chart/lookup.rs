//! Finds out the name, the version and the family of the chart in a profile: from its files, from
//! Helm, or from the user if the family remains unclear.

use std::io;
use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::default_values::Contents;
use super::external::first_document;
use super::reference::{ChartLocation, ChartRequest};
use super::{ChartFamily, ChartMetadata, describe};
use crate::error::{ErrorKind, Failure};
use crate::helm::{self, ChartSource};
use crate::kube::kubectl;
use crate::system::input_file;
use crate::system::process::{CommandOutput, CommandRunner, Program};
use crate::text::{Command, Text, text};
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};

/// When mqctl runs Helm to read the metadata of a chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupPolicy {
    /// Only if the profile and the chart's reference do not say enough. Most commands need only the
    /// object names.
    IfNeeded,
    /// Always, because the command installs or renders the chart.
    Always,
    /// Always. If Helm fails, the metadata inferred from the reference are used instead.
    IfReachable,
}

/// Why the metadata or the family of a chart are unknown.
#[derive(Debug)]
pub enum LookupError {
    /// The reference is wrong. Contains the reason: a part of a sentence.
    InvalidReference(String),
    /// The chart's family cannot be determined. Contains the reason: a part of a sentence.
    UnknownFamily(String),
    /// Helm could not be run or did not find the chart, or the user cancelled the prompt.
    Failed(anyhow::Error),
}

impl From<anyhow::Error> for LookupError {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

/// Looks up the metadata of charts.
pub(crate) struct ChartLookup<'a> {
    pub(crate) tools: &'a CommandRunner,
    pub(crate) interactivity: Interactivity,
    pub(crate) policy: LookupPolicy,
}

impl ChartLookup<'_> {
    /// The metadata of the chart. Runs Helm only if the policy and the kind of chart require it.
    pub(crate) fn metadata(&self, request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
        match (&request.location, self.policy, request.inferred.clone()) {
            (ChartLocation::Local(path), ..) if !request.location.is_packed() => {
                let metadata = describe(path).map_err(LookupError::InvalidReference)?;
                self.settle_family(request, metadata)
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

    /// Runs `helm show` for a packed or a remote chart.
    fn fetch(&self, request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
        if let ChartLocation::Local(path) = &request.location {
            require_readable(path)?;
        }
        self.tools.require_installed(&Program::Helm)?;

        let source = ChartSource {
            reference: request.location.name(),
            version: request.version.clone().filter(|_| request.location.is_remote()),
        };
        let commands = [helm::show("chart", &source), helm::show("values", &source)];
        let replies = self.tools.run_all(&commands).into_iter().collect::<Result<Vec<_>>>()?;
        if let Some(refused) = replies.iter().find(|reply| !reply.success()) {
            return Err(helm_error(request, refused));
        }

        // Helm prints no schema; it checks the values itself when it renders them.
        let contents =
            Contents { defaults: first_document(&replies[1].stdout), schema: Value::Null };
        let metadata = ChartMetadata::read(&first_document(&replies[0].stdout), contents)
            .map_err(LookupError::InvalidReference)?;
        self.settle_family(request, metadata)
    }

    /// Asks the user if the family is unclear.
    fn settle_family(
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

/// Rejects a file that cannot be read, because Helm would wait for ever for a pipe or a device. A
/// missing file is accepted here: Helm reports it itself.
fn require_readable(path: &Path) -> Result<(), LookupError> {
    match input_file::read_start(path, 1) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(LookupError::InvalidReference(input_file::named(path, &error).to_string()))
        }
        _ => Ok(()),
    }
}

/// The metadata of a chart without running Helm: from the reference, the profile and the files on
/// this computer.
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
            let text = format!("only Helm can read chart `{}`", request.location.name());
            Err(LookupError::Failed(Failure::new(ErrorKind::Unreachable, text).into()))
        }
    }
}

/// Why the family of the chart is unclear. The chart's default values must show a family, and the
/// reference must not name another one. If the profile names the family, nothing is unclear.
fn family_ambiguity(request: &ChartRequest, metadata: &ChartMetadata) -> Option<String> {
    if request.declared.is_some() || metadata.exported_digest.is_some() {
        return None;
    }

    let by_name =
        request.inferred.as_ref().and_then(|inferred| inferred.dialect).map(ChartFamily::as_str);
    match (by_name, metadata.dialect.map(ChartFamily::as_str)) {
        (None, None) => Some("mqctl does not recognize the values of this chart".to_owned()),
        (Some(named), None) => {
            Some(format!("the chart has the name of a `{named}` chart, but other values"))
        }
        (Some(named), Some(detected)) if named != detected => Some(format!(
            "the chart has the name of a `{named}` chart, but the values of `{detected}`"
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
    output::print_status(text!["to skip this question, add to the profile: ", setting]);
    Ok(family)
}

/// Helm's error message, with a hint for a remote chart. For a chart on this computer the error is
/// a mistake in the profile, which names its path.
fn helm_error(request: &ChartRequest, reply: &CommandOutput) -> LookupError {
    let name = request.location.name();
    let message = kubectl::last_error_line(reply);
    let ChartLocation::Remote(reference) = &request.location else {
        return LookupError::InvalidReference(format!("helm: {message}"));
    };

    let hint = match request.location.repository() {
        None => {
            let host = reference.split('/').nth(2).unwrap_or_default();
            Command::new(["helm", "registry", "login", host])
                .comment("if the registry requires a login")
        }
        Some(repository) if message.contains(&format!("repo {repository} not found")) => {
            let add = Command::new(["helm", "repo", "add", repository]);
            match ChartFamily::from_name(repository).and_then(ChartFamily::repository_url) {
                Some(url) => add.args([url]).comment("then the same command again"),
                None => add.args(["URL"]).comment("the URL is in the chart's documentation"),
            }
        }
        Some(repository) => Command::new(["helm", "repo", "update", repository])
            .unquoted("&&")
            .args(["helm", "search", "repo", &name, "--versions"])
            .into(),
    };

    let version = request.version.as_deref().unwrap_or_default();
    let text = format!("no chart `{name}` {version}: helm: {message}");
    LookupError::Failed(Failure::before_changes(ErrorKind::Unreachable, text).hint(hint).into())
}
