//! Reads the profile, the cluster and every broker once, for `mqctl recover` and `mqctl
//! force-boot`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;

use super::deployed_chart::DeployedChart;
use super::selection::SelectedStrategy;
use super::start_first::ForceBootMethod;
use crate::chart::ChartRef;
use crate::context::Context;
use crate::diagnosis::evidence::read_brokers::{BrokerReadings, ReadRequest, read_brokers};
use crate::diagnosis::evidence::saved_readings::SavedReadings;
use crate::diagnosis::health::ExpectedHealth;
use crate::diagnosis::health::fetch::{HealthQuery, HealthReport};
use crate::diagnosis::strategy::{self, Strategy, StrategyDetails, StrategyOption, tried};
use crate::diagnosis::unknown::unknown;
use crate::engine::{Plan, lease};
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::kubectl::{self, Permission};
use crate::kube::objects;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::live::credentials::{self, UnfinishedRotation};
use crate::live::failed_read::{FailedRead, Read};
use crate::live::journal::RecoveryInProgress;
use crate::live::observe::permissions::{INSTALL_PERMISSIONS, STRATEGY_PERMISSIONS};
use crate::live::observe::{
    StateQuery, fetch_volume_nodes, require_permissions_in, require_readable_journal,
};
use crate::live::preview::chart_match;
use crate::live::state::{ClusterState, Existence};
use crate::live::{Live, discovery};
use crate::operations::recovery::volume_reader::read_unread_volumes;
use crate::operations::recovery::{self, RecoveryInput, save_evidence};
use crate::profile::{Profile, Release};
use crate::rabbitmq::queues::{self, ClusterQueues};
use crate::system::process::Program;
use crate::system::timestamp::Timestamp;

/// The state of a release whose brokers may have stopped.
pub(crate) struct Outage {
    /// The release that `state` describes. A recovery through the chart may adjust its version.
    pub(crate) release: Release,
    pub(crate) state: Live,
    pub(crate) readings: BrokerReadings,
    /// mqctl may create helper pods.
    pub(crate) helper_pods: bool,
    /// Missing Secrets that the pods need in order to start.
    pub(crate) missing_secrets: Vec<String>,
    pub(crate) rotation: Option<UnfinishedRotation>,
    /// Empty unless all brokers are running, since otherwise the stopped broker is the problem.
    pub(crate) health: HealthReport,
    /// Empty unless a broker can be replaced.
    queues: ClusterQueues,
    saved: SavedReadings,
}

impl Outage {
    /// Reads the release. If `permissions` is not empty, the caller will change the release. In
    /// that case, this function also checks them, and waits while another mqctl process holds the
    /// Lease.
    ///
    /// # Errors
    /// The profile cannot be loaded, the cluster cannot be read, a permission is missing, another
    /// mqctl process is changing the release, or the user presses Ctrl-C.
    pub(crate) fn read(
        context: &Context,
        name: Option<&str>,
        helper_pods: bool,
        permissions: &[Permission],
    ) -> Result<Self> {
        let desired = discovery::load(context, name)?;
        context.tools.require_installed(&Program::Kubectl)?;

        // Helm doesn't know which broker stopped last, and may not even be installed.
        let all_permissions = all_permissions(&desired.profile, permissions);
        let query = StateQuery {
            asks_helm: false,
            is_for_recovery: true,
            ..StateQuery::new(&desired, &all_permissions)
        };
        let mut state = if permissions.is_empty() {
            Live::observe(&context.tools, &query)
                .map_err(|error| unknown(context, &desired.target, error))?
        } else {
            lease::observe_when_free(context, &query)?
        };

        let release = state.release().clone();
        let Release { profile, target, .. } = &release;
        require_permissions_in(permissions, &state, target)?;
        require_readable_journal(&state).map_err(|error| unknown(context, target, error))?;
        chart_match::require_match(&release, state.stateful_set_spec(), None)?;
        fetch_volume_nodes(&context.tools, &release, &mut state)?;

        let saved = state.evidence.get().map(SavedReadings::read).unwrap_or_default();
        let taken = Timestamp(context.now().as_second());
        let request = ReadRequest { release: &release, state: &state, saved: &saved, taken };
        let mut readings = read_brokers(context, &request)?;

        let mut health = HealthReport::default();
        if readings.evidence.healthy() {
            let listed = context.tools.run(&helm::list(target));
            match listed.and_then(|reply| helm::read_list(&reply)) {
                Ok(listed) => state.release = Existence::read(listed),
                Err(error) => readings.failed.push(FailedRead::from_error(Read::HelmList, error)),
            }

            let expected = &ExpectedHealth::of(&release);
            let secrets = &credentials::local_to_compare(context, profile)?.secrets;
            let query = HealthQuery { expected, target, names: &release.names, secrets };
            health = query.ask_brokers(&context.tools, &mut state)?;
            if readings.failed.is_empty() {
                readings.failed.clone_from(&health.failed);
            }
        }

        let missing_secrets = fetch_missing_secrets(context, &release, &state)?;
        let rotation = state.secret.as_ref().and_then(UnfinishedRotation::of);
        Ok(Self {
            release,
            state,
            readings,
            helper_pods,
            missing_secrets,
            rotation,
            health,
            queues: ClusterQueues::default(),
            saved,
        })
    }

    /// Reads the volumes that require helper pods, after the user agrees to create them. If
    /// `is_optional` is set and the user can't be asked, these volumes are skipped.
    ///
    /// # Errors
    /// See `read_unread_volumes`.
    pub(crate) fn read_volumes(
        &mut self,
        context: &Context,
        command: &'static str,
        is_optional: bool,
    ) -> Result<()> {
        if self.helper_pods {
            let request = ReadRequest {
                release: &self.release,
                state: &self.state,
                saved: &self.saved,
                taken: self.readings.evidence.taken,
            };
            self.readings =
                read_unread_volumes(context, &request, &self.readings, command, is_optional)?;
            lease::refresh(context, &mut self.state)?;
        }
        Ok(())
    }

    /// If a broker can be replaced, lists the queues on one of the others.
    ///
    /// # Errors
    /// That broker doesn't respond.
    pub(crate) fn read_queues(
        &mut self,
        context: &Context,
        requested_pod: Option<&str>,
    ) -> Result<()> {
        let interrupted =
            self.recovery_in_progress().filter(|note| note.strategy == Strategy::Replace);
        let possible = self.evaluate(Strategy::Replace, requested_pod).details.ok();
        let details = interrupted.map(|note| note.details).or(possible).unwrap_or_default();
        let Some(peer) = details.first.first() else {
            return Ok(());
        };

        let reply = context.tools.run(&queues::list(&self.release.target, peer))?;
        self.queues = queues::read(&reply).map_err(|reason| {
            let message = format!("could not list the queues on `{peer}`: {reason}");
            Failure::before_changes(ErrorKind::Unreachable, message)
        })?;
        Ok(())
    }

    /// Evaluates each strategy against the evidence. Rules out one that already failed, and any
    /// that mqctl can't plan for this release.
    pub(crate) fn strategies(&self, requested_pod: Option<&str>) -> Vec<StrategyOption> {
        let evidence = &self.readings.evidence;
        let mut options: Vec<StrategyOption> = Strategy::ALL
            .into_iter()
            .map(|strategy| self.evaluate(strategy, requested_pod))
            .map(|option| option.unless_tried(evidence, &self.state))
            .collect();

        for option in &mut options {
            if let Some(failure) = self.planning_failure(option) {
                option.details = Err(failure.message);
            }
        }
        options
    }

    /// If no pod is requested, `replace` targets the pod whose volume is on a lost node.
    pub(crate) fn evaluate(
        &self,
        strategy: Strategy,
        requested_pod: Option<&str>,
    ) -> StrategyOption {
        let stranded = self
            .state
            .stranded_pods()
            .find(|pod| pod.has_lost_its_node() && strategy == Strategy::Replace);
        let pod = requested_pod.or(stranded.map(|pod| pod.name.as_str()));
        strategy::evaluate(strategy, &self.readings.evidence, pod)
            .with_placement(&self.state, &self.release.names)
    }

    /// Returns why a strategy that the evidence allows cannot be planned.
    pub(crate) fn planning_failure(&self, option: &StrategyOption) -> Option<Failure> {
        let selected = SelectedStrategy::new(option.strategy, option.details.clone().ok()?);
        self.plan(&selected, "recover", None, self.release.profile.timeouts.boot).err()
    }

    /// Without `chart`, the plan doesn't run Helm.
    pub(crate) fn plan(
        &self,
        selected: &SelectedStrategy,
        command: &'static str,
        chart: Option<&DeployedChart>,
        timeout: Duration,
    ) -> Result<Plan, Failure> {
        discovery::require_stateful_set(&self.release)?;

        let force_boot_method = match (selected.force_boot_method, chart) {
            (ForceBootMethod::Chart, None) => ForceBootMethod::StatefulSet,
            (method, _) => method,
        };

        let in_progress = self.recovery_in_progress();
        let input = RecoveryInput {
            command,
            release: &self.release,
            state: &self.state,
            evidence: &self.readings.evidence,
            strategy: selected.strategy,
            details: &selected.details,
            force_boot_method,
            helper_pods: self.helper_pods,
            in_progress: in_progress.as_ref(),
            missing_secrets: &self.missing_secrets,
            chart,
            rotation: self.rotation,
            timeout,
        };

        if selected.abandons {
            recovery::abandon::abandon(&input)
        } else if selected.strategy == Strategy::Replace {
            recovery::replace::replace(&input, &self.queues)
        } else {
            recovery::recover(&input)
        }
    }

    /// Returns the plan that saves the first readings of this outage in the cluster.
    pub(crate) fn plan_to_save_readings(&self) -> Plan {
        let (merged, effect) = self.saved.merge(&self.readings.fresh);
        save_evidence::plan(&self.release, &self.state, &merged, effect)
    }

    /// Whether this plan has already failed on the same evidence.
    pub(crate) fn has_tried(&self, strategy: Strategy, details: &StrategyDetails) -> bool {
        tried::refusal(strategy, details, &self.readings.evidence, &self.state).is_some()
    }

    /// The recovery that an earlier run left unfinished.
    pub(crate) fn recovery_in_progress(&self) -> Option<RecoveryInProgress> {
        self.state.journal.recovery.clone()
    }
}

/// Returns the missing Secrets that the pods need in order to start, either now or once an
/// unfinished recovery completes. A Secret that the user can't read is assumed to exist.
fn fetch_missing_secrets(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Vec<String>> {
    let mut needed = BTreeSet::new();
    if let Some(pod) = state.pod_spec() {
        needed.extend(required_secrets(pod));
    }
    if let Some(recovery) = &state.journal.recovery {
        let afterwards: StatefulSet = objects::read(recovery.stateful_set.manifest())?;
        needed.extend(required_secrets(&afterwards.spec.template.spec));
    }

    // The state already says whether mqctl's own Secret exists.
    let mut missing = Vec::new();
    if needed.remove(&release.names.secret) && !state.secret_annotations.exists {
        missing.push(release.names.secret.clone());
    }
    if needed.is_empty() {
        return Ok(missing);
    }

    let objects: Vec<String> = needed.iter().map(|secret| format!("secret/{secret}")).collect();
    let read = context.tools.read(&kubectl::get(&release.target, &objects));
    missing.extend(needed.into_iter().filter(|name| read.is_absent(&format!("secret/{name}"))));
    Ok(missing)
}

fn required_secrets(pod: &PodSpec) -> Vec<String> {
    pod.secret_uses()
        .iter()
        .filter(|used| !used.is_optional)
        .map(|used| used.secret.to_owned())
        .collect()
}

/// Collects every permission, so that they can be checked in one call. This includes those that
/// only some strategies need, and those that Helm needs to force a boot through a chart value.
fn all_permissions(profile: &Profile, permissions: &[Permission]) -> Vec<Permission> {
    match (permissions, &profile.chart) {
        ([], _) => Vec::new(),
        (_, ChartRef::Builtin) => [permissions, &STRATEGY_PERMISSIONS].concat(),
        (_, ChartRef::External(_) | ChartRef::Unknown) => {
            [permissions, &STRATEGY_PERMISSIONS, &INSTALL_PERMISSIONS].concat()
        }
    }
}
