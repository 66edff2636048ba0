//! Reads the profile, the cluster and every broker once, for `mqctl recover` and `mqctl force-boot`.

use std::collections::BTreeSet;

use anyhow::Result;

use super::read_nodes::{NodeReadings, ReadRequest, read_nodes};
use super::unknown::unknown;
use super::volume_reader::read_unread_volumes;
use crate::chart::ChartRef;
use crate::cluster::observe::{StateQuery, fetch_for_recovery, require_permissions_in};
use crate::cluster::permissions::{INSTALL_PERMISSIONS, STRATEGY_PERMISSIONS};
use crate::cluster::{ClusterState, chart_match};
use crate::context::Context;
use crate::execute::lease;
use crate::execute::read_volumes::delete_helper_pods;
use crate::plan::Plan;
use crate::plan::save_evidence::keep;
use crate::profile::{Profile, Release};
use crate::recovery::in_progress::RecoveryInProgress;
use crate::recovery::page::Page;
use crate::recovery::saved_readings::SavedReadings;
use crate::recovery::tried::Tried;
use crate::tools::kubectl::objects::stateful_set::StatefulSet;
use crate::tools::kubectl::objects::{self, pod::PodSpec};
use crate::tools::kubectl::{self, Permission};
use crate::tools::process::Program;
use crate::tools::secret::SecretStore;
use crate::tools::timestamp::Timestamp;

/// The state of a release whose brokers may have stopped.
pub(crate) struct Outage {
    pub(crate) release: Release,
    pub(crate) observed: ClusterState,
    pub(crate) gathered: NodeReadings,
    /// mqctl may create helper pods.
    pub(crate) helper_pods: bool,
    /// Secrets that the pods cannot start without, and that do not exist.
    pub(crate) missing_secrets: Vec<String>,
    kept: SavedReadings,
}

impl Outage {
    /// Reads the release. If `rights` is not empty, the caller will change the release. In that case, this function
    /// also checks these permissions, and waits while another mqctl process holds the Lease.
    ///
    /// # Errors
    /// The profile cannot be loaded, the cluster cannot be read, a permission is missing, another mqctl process is
    /// changing the release, or the user presses Ctrl-C.
    pub(crate) fn read(cx: &Context, name: Option<&str>, helper_pods: bool, rights: &[Permission]) -> Result<Self> {
        let release = cx.load(name)?;
        let Release { profile, target, .. } = &release;
        cx.tools.require_installed(&Program::Kubectl)?;
        let asked = asked(profile, rights);
        let question = StateQuery::new(&release, &asked);
        let observed = match rights {
            [] => fetch_for_recovery(&cx.tools, &question).map_err(|error| unknown(cx, "Evidence", target, error))?,
            _ => lease::fetch_when_free(cx, &question, fetch_for_recovery)?,
        };
        require_permissions_in(rights, &observed, target)?;
        chart_match::require_match(&release, observed.stateful_set_spec(), None)?;
        let kept = observed.evidence.as_ref().map(SavedReadings::read).unwrap_or_default();
        if helper_pods && !cx.globals.dry_run {
            delete_helper_pods(cx, target, &observed.leftover_readers)?;
        }
        let taken = Timestamp(cx.now().as_second());
        let request = ReadRequest { release: &release, observed: &observed, saved: &kept, taken };
        let gathered = read_nodes(cx, &request)?;
        let missing_secrets = missing_secrets(cx, &release, &observed)?;
        Ok(Self { release, observed, gathered, helper_pods, missing_secrets, kept })
    }

    /// Reads the volumes that only helper pods can read. The user has to confirm their creation. If `is_optional` and
    /// the user cannot confirm it, these volumes stay unread.
    ///
    /// # Errors
    /// The errors of `read_unread_volumes`.
    pub(crate) fn read_volumes(&mut self, cx: &Context, is_optional: bool) -> Result<()> {
        if self.helper_pods {
            let request = ReadRequest {
                release: &self.release,
                observed: &self.observed,
                saved: &self.kept,
                taken: self.gathered.evidence.taken,
            };
            self.gathered = read_unread_volumes(cx, &request, &self.gathered, is_optional)?;
        }
        Ok(())
    }

    pub(crate) fn page(&self) -> Page<'_> {
        Page {
            target: &self.release.target,
            about: self.release.profile.chart_title(),
            evidence: &self.gathered.evidence,
            kept_in: &self.release.names.evidence,
            failed: &self.gathered.failed,
            readers: &self.gathered.readers,
        }
    }

    /// Returns the plan that saves the first readings of this outage in the cluster.
    pub(crate) fn plan_to_save_readings(&self) -> Plan {
        let (next, keeping) = self.kept.merge(&self.gathered.fresh);
        keep(&self.release, &self.observed, &next, keeping)
    }

    /// Returns the last recovery strategy that did not help.
    pub(crate) fn tried(&self) -> Option<Tried> {
        self.observed.evidence.as_ref().and_then(Tried::read)
    }

    /// Returns the recovery that an earlier run has not finished.
    pub(crate) fn under_way(&self) -> Option<RecoveryInProgress> {
        self.observed.evidence.as_ref().and_then(RecoveryInProgress::read)
    }
}

/// Returns the missing Secrets without which the pods cannot start, both now and after an unfinished recovery has
/// ended. If the user may not read a Secret, it counts as existing.
fn missing_secrets(cx: &Context, release: &Release, observed: &ClusterState) -> Result<Vec<String>> {
    let noted = observed.evidence.as_ref().and_then(RecoveryInProgress::read).map(|noted| noted.stateful_set);
    let saved: Option<StatefulSet> = noted.as_ref().map(objects::read).transpose()?;
    let pods = observed.pod_spec().into_iter().chain(saved.as_ref().map(|set| &set.spec.template.spec));
    let uses = pods.flat_map(PodSpec::secret_uses).filter(|used| !used.is_optional);
    let needed: BTreeSet<String> = uses.map(|used| used.secret.to_owned()).collect();
    let (own, others): (Vec<String>, Vec<String>) =
        needed.into_iter().partition(|secret| *secret == release.names.secret);
    let mut missing: Vec<String> = own.into_iter().filter(|_| !observed.secret_annotations.there).collect();
    if others.is_empty() {
        return Ok(missing);
    }
    let objects: Vec<String> = others.iter().map(|secret| format!("secret/{secret}")).collect();
    let reply = cx.tools.run(&kubectl::get(&release.target, &objects), &SecretStore::default())?;
    if reply.success() {
        let there = kubectl::items(&reply);
        let is_missing = |secret: &String| !there.iter().any(|object| object["metadata"]["name"] == secret.as_str());
        missing.extend(others.into_iter().filter(is_missing));
    }
    Ok(missing)
}

/// Returns all permissions to check, because mqctl checks them in one call. They include those that only some recovery
/// strategies need, and those that Helm needs to force a boot through a value of the chart.
fn asked(profile: &Profile, rights: &[Permission]) -> Vec<Permission> {
    match (rights, &profile.chart) {
        ([], _) => Vec::new(),
        (_, ChartRef::Builtin) => [rights, &STRATEGY_PERMISSIONS].concat(),
        (_, ChartRef::External(_)) => [rights, &STRATEGY_PERMISSIONS, &INSTALL_PERMISSIONS].concat(),
    }
}
