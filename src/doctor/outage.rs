//! Reads the profile, the cluster and every broker once, for `mqctl recover` and `mqctl force-boot`.

use std::collections::BTreeSet;

use anyhow::Result;

use super::read_nodes::{NodeReadings, ReadRequest, read_nodes};
use super::unknown::unknown;
use super::volume_reader::read_unread_volumes;
use crate::chart::ChartRef;
use crate::cluster::observe::{StateQuery, fetch_for_recovery, require_permissions_in};
use crate::cluster::permissions::{INSTALL_PERMISSIONS, STRATEGY_PERMISSIONS};
use crate::cluster::{ClusterState, Pod, chart_match};
use crate::context::Context;
use crate::credentials::UnfinishedRotation;
use crate::execute::lease;
use crate::execute::read_volumes::delete_helper_pods;
use crate::plan::Plan;
use crate::plan::save_evidence::keep;
use crate::profile::{Profile, Release};
use crate::recovery::in_progress::RecoveryInProgress;
use crate::recovery::page::Page;
use crate::recovery::saved_readings::SavedReadings;
use crate::recovery::tried::TimedOutStrategy;
use crate::tools::kubectl::objects::stateful_set::StatefulSet;
use crate::tools::kubectl::objects::{self, pod::PodSpec};
use crate::tools::kubectl::{self, Permission};
use crate::tools::process::Program;
use crate::tools::rabbitmq::versions::Series;
use crate::tools::secret::SecretStore;
use crate::tools::timestamp::Timestamp;

/// The state of a release whose brokers may have stopped.
pub(crate) struct Outage {
    pub(crate) release: Release,
    pub(crate) state: ClusterState,
    pub(crate) readings: NodeReadings,
    /// mqctl may create helper pods.
    pub(crate) helper_pods: bool,
    /// Secrets that the pods cannot start without, and that do not exist.
    pub(crate) missing_secrets: Vec<String>,
    pub(crate) rotation: Option<UnfinishedRotation>,
    saved: SavedReadings,
}

impl Outage {
    /// Reads the release. If `rights` is not empty, the caller will change the release. In that case, this function
    /// also checks these permissions, and waits while another mqctl process holds the Lease.
    ///
    /// # Errors
    /// The profile cannot be loaded, the cluster cannot be read, a permission is missing, another mqctl process is
    /// changing the release, or the user presses Ctrl-C.
    pub(crate) fn read(
        context: &Context,
        name: Option<&str>,
        helper_pods: bool,
        rights: &[Permission],
    ) -> Result<Self> {
        let release = context.load(name)?;
        let Release { profile, target, .. } = &release;
        context.tools.require_installed(&Program::Kubectl)?;
        let all_permissions = all_permissions(profile, rights);
        let query = StateQuery::new(&release, &all_permissions);
        let state = match rights {
            [] => fetch_for_recovery(&context.tools, &query)
                .map_err(|error| unknown(context, "Evidence", target, error))?,
            _ => lease::fetch_when_free(context, &query, fetch_for_recovery)?,
        };
        require_permissions_in(rights, &state, target)?;
        chart_match::require_match(&release, state.stateful_set_spec(), None)?;
        let saved = state.evidence.as_ref().map(SavedReadings::read).unwrap_or_default();
        if helper_pods && !context.globals.dry_run {
            delete_helper_pods(context, target, &state.leftover_readers)?;
        }
        let taken = Timestamp(context.now().as_second());
        let request = ReadRequest { release: &release, state: &state, saved: &saved, taken };
        let readings = read_nodes(context, &request)?;
        let missing_secrets = missing_secrets(context, &release, &state)?;
        let rotation = state.secret.as_ref().and_then(UnfinishedRotation::of);
        Ok(Self { release, state, readings, helper_pods, missing_secrets, rotation, saved })
    }

    /// Reads the volumes that only helper pods can read. The user has to confirm their creation. If `is_optional` and
    /// the user cannot confirm it, these volumes stay unread.
    ///
    /// # Errors
    /// The errors of `read_unread_volumes`.
    pub(crate) fn read_volumes(&mut self, context: &Context, is_optional: bool) -> Result<()> {
        if self.helper_pods {
            let request = ReadRequest {
                release: &self.release,
                state: &self.state,
                saved: &self.saved,
                taken: self.readings.evidence.taken,
            };
            self.readings = read_unread_volumes(context, &request, &self.readings, is_optional)?;
        }
        Ok(())
    }

    /// Replaces the version in the loaded profile by that of the pods, so that a Helm revision of the recovery is no
    /// version step. The profile may already have the version of the next upgrade.
    pub(crate) fn keep_running_version(&mut self) {
        let desired = &mut self.release.profile.image.tag;
        // A pod with a newer version than the profile is left from a version step that the user has taken back.
        let of_pods =
            self.state.pods.iter().filter_map(Pod::tag).filter(|tag| Series::parse(tag) <= Series::parse(desired));
        if let Some(tag) = of_pods.chain(self.state.volume_image()).max_by_key(|tag| Series::parse(tag))
            && Series::parse(tag) != Series::parse(desired)
        {
            tag.clone_into(desired);
        }
    }

    pub(crate) fn page(&self) -> Page<'_> {
        Page {
            target: &self.release.target,
            about: self.release.profile.chart_title(),
            evidence: &self.readings.evidence,
            saved_in: &self.release.names.evidence,
            failed: &self.readings.failed,
            readers: &self.readings.readers,
        }
    }

    /// Returns the plan that saves the first readings of this outage in the cluster.
    pub(crate) fn plan_to_save_readings(&self) -> Plan {
        let (next, effect) = self.saved.merge(&self.readings.fresh);
        keep(&self.release, &self.state, &next, effect)
    }

    /// Returns the last recovery strategy that did not help.
    pub(crate) fn tried(&self) -> Option<TimedOutStrategy> {
        self.state.evidence.as_ref().and_then(TimedOutStrategy::read)
    }

    /// Returns the recovery that an earlier run has not finished.
    pub(crate) fn recovery_in_progress(&self) -> Option<RecoveryInProgress> {
        self.state.evidence.as_ref().and_then(RecoveryInProgress::read)
    }
}

/// Returns the missing Secrets without which the pods cannot start, both now and after an unfinished recovery has
/// ended. If the user may not read a Secret, it counts as existing.
fn missing_secrets(context: &Context, release: &Release, state: &ClusterState) -> Result<Vec<String>> {
    let note = state.evidence.as_ref().and_then(RecoveryInProgress::read).map(|note| note.stateful_set);
    let saved: Option<StatefulSet> = note.as_ref().map(objects::read).transpose()?;
    let pods = state.pod_spec().into_iter().chain(saved.as_ref().map(|set| &set.spec.template.spec));
    let uses = pods.flat_map(PodSpec::secret_uses).filter(|used| !used.is_optional);
    let needed: BTreeSet<String> = uses.map(|used| used.secret.to_owned()).collect();
    let (own, others): (Vec<String>, Vec<String>) =
        needed.into_iter().partition(|secret| *secret == release.names.secret);
    let mut missing: Vec<String> = own.into_iter().filter(|_| !state.secret_annotations.exists).collect();
    if others.is_empty() {
        return Ok(missing);
    }
    let objects: Vec<String> = others.iter().map(|secret| format!("secret/{secret}")).collect();
    let reply = context.tools.run(&kubectl::get(&release.target, &objects), &SecretStore::default())?;
    if reply.success() {
        let existing = kubectl::items(&reply);
        let is_missing = |secret: &String| !existing.iter().any(|object| object["metadata"]["name"] == secret.as_str());
        missing.extend(others.into_iter().filter(is_missing));
    }
    Ok(missing)
}

/// Returns all permissions to check, because mqctl checks them in one call. They include those that only some recovery
/// strategies need, and those that Helm needs to force a boot through a value of the chart.
fn all_permissions(profile: &Profile, rights: &[Permission]) -> Vec<Permission> {
    match (rights, &profile.chart) {
        ([], _) => Vec::new(),
        (_, ChartRef::Builtin) => [rights, &STRATEGY_PERMISSIONS].concat(),
        (_, ChartRef::External(_)) => [rights, &STRATEGY_PERMISSIONS, &INSTALL_PERMISSIONS].concat(),
    }
}
