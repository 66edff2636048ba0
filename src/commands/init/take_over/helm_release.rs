//! Reads a release that was installed with plain Helm: its revision, values, objects and Secrets.

use anyhow::Result;
use serde_json::Value;

use super::refusals;
use crate::chart::{self, ChartFamily, EmbeddedChart};
use crate::commands::init::convert::Installation;
use crate::helm::value_flags::GivenValues;
use crate::helm::{self, Revision};
use crate::kube::kubectl;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::text::{Command, Text, shell};

pub(crate) struct ReleaseSnapshot {
    pub(crate) installation: Installation,
    pub(crate) target: Target,
    /// False for an adoption, which has no Helm release yet.
    pub(crate) is_deployed: bool,
    /// The numbers of the deployed revision and a later one that failed.
    pub(crate) failed: Option<(u64, u64)>,
    /// For an adoption, the user that the pods name. The values have to agree.
    pub(crate) running_user: Option<String>,
}

impl ReleaseSnapshot {
    /// Returns a reference to the release's chart, if it's an embedded or public one.
    pub(super) fn known_chart(&self) -> Option<&'static str> {
        let (name, version) = chart::split_title(&self.installation.chart)?;
        if let Some(embedded) = EmbeddedChart::from_name(name) {
            return Some(embedded.reference());
        }

        let family = ChartFamily::detect_from_values(&self.installation.all_values)?;
        (name == "rabbitmq").then(|| family.public_reference(version))
    }

    /// The command that downloads the release's chart, or the flag that selects an embedded chart.
    pub(crate) fn chart_hint(&self) -> Text {
        let title = &self.installation.chart;
        let (name, version) = chart::split_title(title).unwrap_or((title, "VERSION"));
        if let Some(embedded) = EmbeddedChart::from_name(name) {
            return format!("add --chart {}", embedded.reference()).into();
        }

        let quoted_name = shell::quote(name);
        Command::new(["helm", "pull"])
            .unquoted(format!("REPOSITORY/{quoted_name}"))
            .args(["--version", version, "--untar"])
            .comment(format!("then add --chart ./{quoted_name}"))
    }
}

/// Finds the deployed revision, then reads its values and manifest.
///
/// # Errors
/// The cluster is unreachable, or the release doesn't exist, doesn't run RabbitMQ, or can't be
/// imported in its current state.
pub(crate) fn fetch(tools: &Tools, target: &Target) -> Result<ReleaseSnapshot> {
    let replies = run_all(tools, &[helm::list_all(target), helm::history(target)])?;
    let releases = helm::read_list_of_all(&replies[0])?;
    let sets = tools.read(&kubectl::list_all(target, "statefulsets")).require()?;

    let Some(release) = releases.iter().find(|release| release.name == target.release) else {
        return Err(refusals::not_found(target, &releases).into());
    };
    refusals::require_idle(tools, target, release)?;

    let history = helm::read_history(&replies[1])?;
    let Some((revision, failed)) = deployed(&history) else {
        return Err(refusals::uninstalled(target, release).into());
    };
    fetch_revision(tools, target, revision.clone(), failed, &sets)
}

fn fetch_revision(
    tools: &Tools,
    target: &Target,
    revision: Revision,
    failed: Option<u64>,
    live_sets: &[Value],
) -> Result<ReleaseSnapshot> {
    let number = revision.revision;
    let calls = [
        helm::values(target, number, false),
        helm::values(target, number, true),
        helm::manifest_of(target, number),
    ];
    let replies = run_all(tools, &calls)?;

    let manifest = helm::read_manifest(&replies[2])?;
    let objects = Manifest::parse(&manifest)?.into_objects();
    let rendered = refusals::require_one_stateful_set(target, &revision.chart, &objects)?;
    let Some(live) = StatefulSet::find(live_sets, &rendered.metadata.name)? else {
        return Err(
            refusals::missing_stateful_set(tools, target, number, &rendered.metadata.name).into()
        );
    };

    let installation = Installation {
        release: target.release.clone(),
        chart: revision.chart,
        given: GivenValues::without_origins(helm::read_values(&replies[0])?),
        all_values: helm::read_values(&replies[1])?.into(),
        manifest,
        objects,
        rendered,
        live: Some(live),
    };
    let failed = failed.map(|failed| (number, failed));
    Ok(ReleaseSnapshot {
        installation,
        target: target.clone(),
        is_deployed: true,
        failed,
        running_user: None,
    })
}

fn run_all(tools: &Tools, calls: &[CommandSpec]) -> Result<Vec<CommandOutput>> {
    tools.run_all(calls).into_iter().collect()
}

/// The deployed revision, and the number of a later one that failed.
fn deployed(history: &[Revision]) -> Option<(&Revision, Option<u64>)> {
    let last = history.last()?;
    let has_failed = last.status == "failed";

    match helm::last_success(history).filter(|_| last.status != "uninstalled") {
        Some(revision) => Some((revision, has_failed.then_some(last.revision))),
        // A failed first install still counts, because its objects exist.
        None if has_failed => Some((last, None)),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The deployed and failed revision numbers for a history with these statuses.
    fn numbers(statuses: &[&str]) -> Option<(u64, Option<u64>)> {
        let mut history = Vec::new();
        for (revision, &status) in (1..).zip(statuses) {
            history.push(Revision { revision, status: status.to_owned(), chart: "c-1".to_owned() });
        }
        deployed(&history).map(|(revision, failed)| (revision.revision, failed))
    }

    #[test]
    fn uses_the_deployed_revision() {
        assert_eq!(numbers(&["superseded", "deployed"]), Some((2, None)));
        assert_eq!(numbers(&["superseded", "deployed", "failed", "failed"]), Some((2, Some(4))));
        assert_eq!(numbers(&["failed"]), Some((1, None)), "a first install that timed out");
        assert_eq!(numbers(&["uninstalled"]), None);
        assert_eq!(numbers(&[]), None);
    }
}
