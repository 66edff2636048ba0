//! Finds out the name, the version and the family of the chart in a profile: from its files, from Helm, or from the
//! user if the family remains unclear.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::default_values::Contents;
use super::external::first_document;
use super::reference::{ChartLocation, ChartRequest};
use super::{ChartFamily, ChartMetadata, describe};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::output;
use crate::terminal::prompt::{self, Interactivity};
use crate::terminal::shell;
use crate::tools::helm::{self, ChartSource};
use crate::tools::process::{CommandOutput, CommandRunner, Program};
use crate::tools::secret::SecretStore;
use crate::tools::{input_file, kubectl};

/// When mqctl runs Helm to read the metadata of a chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupPolicy {
    /// Only if the profile and the chart's reference do not say enough. Most commands need only the object names.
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
    /// Returns the metadata of the chart. Runs Helm only if the policy and the kind of chart require it.
    pub(crate) fn metadata(&self, request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
        match (&request.location, self.policy, request.inferred.clone()) {
            (ChartLocation::Local(path), ..) if !request.location.is_packed() => {
                self.settle_family(request, describe(path).map_err(LookupError::InvalidReference)?)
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

    /// Returns what `helm show` prints about a packed or a remote chart.
    fn fetch(&self, request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
        if let ChartLocation::Local(path) = &request.location {
            require_readable(path)?;
        }
        self.tools.require_installed(&Program::Helm)?;
        let source = ChartSource {
            reference: request.location.name(),
            version: request.version.clone().filter(|_| request.location.is_remote()),
        };
        let calls = [helm::show("chart", &source), helm::show("values", &source)];
        let replies = self.tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
        if let Some(refused) = replies.iter().find(|reply| !reply.success()) {
            return Err(helm_error(request, refused));
        }
        let [chart_yaml, defaults] = [0, 1].map(|which| first_document(&replies[which].stdout));
        // Helm prints no schema; it checks the values itself when it renders them.
        let contents = Contents { defaults, schema: Value::Null };
        self.settle_family(request, ChartMetadata::read(&chart_yaml, contents).map_err(LookupError::InvalidReference)?)
    }

    fn settle_family(&self, request: &ChartRequest, metadata: ChartMetadata) -> Result<ChartMetadata, LookupError> {
        match (family_ambiguity(request, &metadata), self.interactivity) {
            (None, _) => Ok(metadata),
            (Some(ambiguity), Interactivity::Interactive) => {
                Ok(ChartMetadata { dialect: Some(ask_for_family(request, &ambiguity)?), ..metadata })
            }
            (Some(ambiguity), Interactivity::NonInteractive) => Err(LookupError::UnknownFamily(ambiguity)),
        }
    }
}

/// Rejects a file that cannot be read, because Helm would wait for ever for a pipe or a device. A missing file is
/// accepted here: Helm reports it itself.
fn require_readable(path: &Path) -> Result<(), LookupError> {
    match input_file::read_start(path, 1) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(LookupError::InvalidReference(input_file::named(path, &error).to_string()))
        }
        _ => Ok(()),
    }
}

/// Returns the metadata of a chart without running Helm: from the reference, the profile and the files on this
/// computer.
pub(crate) fn lookup_offline(request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
    match (&request.location, request.inferred.clone()) {
        (ChartLocation::Local(path), _) if !request.location.is_packed() => {
            let metadata = describe(path).map_err(LookupError::InvalidReference)?;
            family_ambiguity(request, &metadata)
                .map_or(Ok(metadata), |ambiguity| Err(LookupError::UnknownFamily(ambiguity)))
        }
        (_, Some(metadata)) => Ok(metadata),
        (_, None) => {
            let text = format!("only Helm can read chart `{}`", request.location.name());
            Err(LookupError::Failed(Failure::new(ExitCode::Unreachable, text).into()))
        }
    }
}

/// Returns why the family of the chart is unclear. The chart's default values must show a family, and the reference
/// must not name another one. If the profile names the family, nothing is unclear.
fn family_ambiguity(request: &ChartRequest, metadata: &ChartMetadata) -> Option<String> {
    if request.declared.is_some() || metadata.exported_digest.is_some() {
        return None;
    }
    let by_name = request.inferred.as_ref().and_then(|inferred| inferred.dialect).map(ChartFamily::as_str);
    match (by_name, metadata.dialect.map(ChartFamily::as_str)) {
        (None, None) => Some("mqctl does not recognize the values of this chart".to_owned()),
        (Some(one), None) => Some(format!("the chart has the name of a `{one}` chart, but other values")),
        (Some(one), Some(other)) if one != other => {
            Some(format!("the chart has the name of a `{one}` chart, but the values of `{other}`"))
        }
        _ => None,
    }
}

/// Asks the user which family the chart belongs to.
fn ask_for_family(request: &ChartRequest, ambiguity: &str) -> Result<ChartFamily, LookupError> {
    let words = ChartFamily::ALL.map(ChartFamily::as_str);
    let items: Vec<String> = words.into_iter().chain(["none of these"]).map(str::to_owned).collect();
    output::print_status(&format!("`{}`: {ambiguity}", request.location.name()));
    let choice = prompt::select("Which family does the chart belong to", &items)?;
    let dialect =
        ChartFamily::ALL.get(choice).copied().ok_or_else(|| LookupError::UnknownFamily(ambiguity.to_owned()))?;
    output::print_status(&format!(
        "to skip this question, add to the profile: chart: {{dialect: {}}}",
        dialect.as_str()
    ));
    Ok(dialect)
}

/// Returns Helm's error message, with a hint for a remote chart. For a chart on this computer the error is a mistake in
/// the profile, which names its path.
fn helm_error(request: &ChartRequest, reply: &CommandOutput) -> LookupError {
    let name = request.location.name();
    let words = kubectl::last_error_line(reply);
    let ChartLocation::Remote(reference) = &request.location else {
        return LookupError::InvalidReference(format!("helm: {words}"));
    };
    let version = request.version.as_deref().unwrap_or_default();
    let text = format!("no chart `{name}` {version}: helm: {words}");
    let failure = Failure::before_changes(ExitCode::Unreachable, text);
    let Some(repository) = request.location.repository() else {
        let host = shell::quote(reference.split('/').nth(2).unwrap_or_default());
        return LookupError::Failed(
            failure.hint(format!("helm registry login {host}   # if the registry requires a login")).into(),
        );
    };
    let is_unknown = words.contains(&format!("repo {repository} not found"));
    let (repository, name) = (shell::quote(repository), shell::quote(&name));
    let hint = if is_unknown {
        format!("helm repo add {repository} URL   # the URL is in the chart's documentation")
    } else {
        format!("helm repo update {repository} && helm search repo {name} --versions")
    };
    LookupError::Failed(failure.hint(hint).into())
}
