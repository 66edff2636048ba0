//! A release that was installed with Helm alone: its state, and the profile that describes it.

use anyhow::Result;
use serde_json::{Map, Value};

use crate::chart;
use crate::cluster::pod_secrets;
use crate::credentials::broker_check::{Candidate, Holder};
use crate::terminal::shell;
use crate::tools::helm::{self, Revision};
use crate::tools::kubectl::objects::{pod::PodSpec, stateful_set::StatefulSet};
use crate::tools::process::{self, CommandOutput, CommandRunner};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::{kubectl, yaml};

pub(crate) use comparison::ComparisonInput;
pub(crate) use to_profile::{Chart, ImportedProfile, to_profile};

mod comparison;
mod refusals;
mod to_profile;

/// Everything that was read of the release.
pub(crate) struct ReleaseSnapshot {
    pub(crate) release: String,
    /// The deployed revision, or the last one if no revision was ever deployed.
    pub(crate) revision: Revision,
    /// The number of a later revision that failed.
    pub(crate) failed: Option<u64>,
    /// The values that were passed to Helm.
    pub(crate) values: Map<String, Value>,
    /// All values, including the defaults of the chart.
    pub(crate) all: Value,
    /// The objects of the revision, as Helm stores them.
    pub(crate) manifest: String,
    /// The StatefulSet in the manifest of the revision; `live` is the one in the cluster.
    pub(crate) rendered: StatefulSet,
    pub(crate) live: StatefulSet,
}

/// Reads which revision is deployed, then its values and its manifest.
///
/// # Errors
/// The release does not exist, cannot be imported in its state, or does not run RabbitMQ; an unreachable cluster.
pub(crate) fn read(tools: &CommandRunner, target: &Target) -> Result<ReleaseSnapshot> {
    let calls = [helm::list_all(target), helm::history(target), kubectl::list_all(target, "statefulsets")];
    let replies = all(tools, &calls)?;
    let releases = helm::read_list_of_all(&replies[0])?;
    if !replies[2].success() {
        return Err(kubectl::from_output("kubectl get", &replies[2]).into());
    }
    let sets = kubectl::items(&replies[2]);
    let Some(release) = releases.iter().find(|release| release.name == target.release) else {
        return Err(refusals::not_found(target, &releases, &sets).into());
    };
    refusals::busy(target, release)?;
    let history = helm::read_history(&replies[1])?;
    let Some((revision, failed)) = deployed(&history) else {
        return Err(refusals::uninstalled(target, release).into());
    };
    ReleaseSnapshot::of(tools, target, revision.clone(), failed, &sets)
}

fn all(tools: &CommandRunner, calls: &[process::CommandSpec]) -> Result<Vec<CommandOutput>> {
    tools.run_all(calls, &SecretStore::default()).into_iter().collect()
}

/// Returns the deployed revision, and the number of a later one that failed. If the first installation failed, that
/// revision counts, because its objects exist.
fn deployed(history: &[Revision]) -> Option<(&Revision, Option<u64>)> {
    let last = history.last()?;
    let failed = (last.status == "failed").then_some(last.revision);
    let deployed = history.iter().rev().find(|revision| revision.status == "deployed");
    match deployed {
        Some(revision) => Some((revision, failed)),
        None => failed.map(|_| (last, None)),
    }
}

impl ReleaseSnapshot {
    fn of(
        tools: &CommandRunner,
        target: &Target,
        revision: Revision,
        failed: Option<u64>,
        sets: &[Value],
    ) -> Result<Self> {
        let number = revision.revision;
        let calls = [
            helm::values(target, number, false),
            helm::values(target, number, true),
            helm::manifest_of(target, number),
        ];
        let replies = all(tools, &calls)?;
        let manifest = helm::read_manifest(&replies[2])?;
        let rendered = refusals::stateful_set(target, &revision, &yaml::parse_documents(&manifest))?;
        let Some(live) = StatefulSet::find(sets, &rendered.metadata.name)? else {
            return Err(refusals::missing_statefulset(target, &rendered.metadata.name).into());
        };
        Ok(Self {
            release: target.release.clone(),
            failed,
            values: helm::read_values(&replies[0])?,
            all: helm::read_values(&replies[1])?.into(),
            manifest,
            live,
            rendered,
            revision,
        })
    }

    /// Returns the command that downloads the chart of the release, or the flag for a chart inside mqctl.
    pub(crate) fn chart_pull_command(&self) -> String {
        let (name, version) = chart::split_title(&self.revision.chart).unwrap_or((&self.revision.chart, "VERSION"));
        if let Some(own) = chart::EmbeddedChart::from_name(name) {
            return format!("add --chart {}", own.reference());
        }
        let (name, version) = (shell::quote(name), shell::quote(version));
        format!("helm pull REPOSITORY/{name} --version {version} --untar   # then --chart ./{name}")
    }
}

/// Returns the Erlang cookie and the password from the chart's own Secret, or from those that the pods refer to
/// instead.
///
/// # Errors
/// The cluster is unreachable, or the user may not read the Secrets.
pub(crate) fn secret_of_chart(
    tools: &CommandRunner,
    target: &Target,
    own: &str,
    template: &PodSpec,
) -> Result<Option<Candidate>> {
    let referred = template.secret_names().into_iter().filter(|name| *name != target.stateful_set);
    let names = std::iter::once(target.stateful_set.as_str()).chain(referred).filter(|name| *name != own);
    let objects: Vec<String> = names.map(|name| format!("secret/{name}")).collect();
    let reply = tools.run(&kubectl::get(target, &objects), &SecretStore::default())?;
    if !reply.success() {
        return Err(kubectl::from_output("kubectl get", &reply).into());
    }
    let held = pod_secrets::find_credentials(template, &kubectl::items(&reply));
    Ok(held.map(|(name, secrets)| Candidate { holder: Holder::Chart(name), secrets }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_the_deployed_revision() {
        let history = |states: &[&str]| -> Vec<Revision> {
            let revision = |(n, status): (usize, &&str)| Revision {
                revision: n as u64 + 1,
                status: (*status).to_owned(),
                chart: "c-1".to_owned(),
            };
            states.iter().enumerate().map(revision).collect()
        };
        let of = |states: &[&str]| deployed(&history(states)).map(|(revision, failed)| (revision.revision, failed));
        assert_eq!(of(&["superseded", "deployed"]), Some((2, None)));
        assert_eq!(of(&["superseded", "deployed", "failed", "failed"]), Some((2, Some(4))));
        assert_eq!(of(&["failed"]), Some((1, None)), "a first install that timed out");
        assert_eq!(of(&["uninstalled"]), None);
        assert_eq!(of(&[]), None);
    }
}
