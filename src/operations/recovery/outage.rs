//! Reads the profile, the cluster and every broker once, for `mqctl recover` and `mqctl
//! force-boot`.

use std::collections::BTreeSet;

use anyhow::Result;

use super::deployed_chart::DeployedChart;
use super::selected_strategy::SelectedStrategy;
use super::start_first::ForceBootMethod;
use crate::chart::ChartRef;
use crate::context::Context;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::health::ExpectedHealth;
use crate::diagnosis::health::fetch::{HealthQuery, HealthReport};
use crate::diagnosis::health::unknown::unknown;
use crate::diagnosis::outage::evidence::Evidence;
use crate::diagnosis::outage::evidence::read_brokers::{BrokerReadings, ReadRequest, read_brokers};
use crate::diagnosis::outage::evidence::saved_readings::SavedReadings;
use crate::diagnosis::outage::obstacle::{Obstacle, OlderImage};
use crate::diagnosis::outage::strategy::next_step::NextStep;
use crate::diagnosis::outage::strategy::{
    self, Request, Strategy, StrategyDetails, StrategyOption, tried,
};
use crate::engine::{Plan, lease};
use crate::error::Failure;
use crate::kube::kubectl;
use crate::kube::objects;
use crate::kube::objects::Permission;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{Kind, SecretObject};
use crate::live::credentials::{self, UnfinishedRotation};
use crate::live::failed_read::{FailedRead, Read};
use crate::live::journal::recovery::{CutOffBroker, RecoveryInProgress};
use crate::live::observe::events::EventScope;
use crate::live::observe::permissions::{INSTALL_PERMISSIONS, STRATEGY_PERMISSIONS};
use crate::live::observe::{
    StateQuery, fetch_volume_nodes, require_permissions_in, require_readable_journal,
};
use crate::live::preview::chart_match;
use crate::live::state::helm_records;
use crate::live::state::{ClusterState, Existence, PodState};
use crate::live::{Live, discovery};
use crate::operations::recovery::volume_reader::read_unread_volumes;
use crate::operations::recovery::{self, RecoveryInput, save_evidence};
use crate::profile::{Profile, Release};
use crate::rabbitmq::queues::{self, ClusterQueues};
use crate::system::process::Program;
use crate::system::timestamp::Timestamp;

/// What the user asked for, as far as it affects what has to be read.
#[derive(Clone, Copy)]
pub(crate) struct OutageQuery<'a> {
    pub(crate) name: Option<&'a str>,
    /// mqctl may create helper pods.
    pub(crate) helper_pods: bool,
    /// Empty if the caller won't change the release.
    pub(crate) permissions: &'a [Permission],
    /// The broker to replace, as in `--broker`. It may be running, but its view doesn't count.
    pub(crate) discarded: Option<&'a str>,
}

/// The state of a release whose brokers may have stopped. It's always complete enough to plan with:
/// whatever changes the evidence returns a new one.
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
    /// `None` unless all brokers are running, since otherwise the stopped broker is the problem.
    pub(crate) health: Option<HealthReport>,
    /// `None` unless a recovery may be needed, and a broker that stays has listed them.
    pub(crate) queues: Option<ClusterQueues>,
    discarded: Option<String>,
    saved: SavedReadings,
}

impl Outage {
    /// Reads the release. If the caller will change it, this also checks the permissions, and waits
    /// while another mqctl process holds the Lease.
    ///
    /// # Errors
    /// The profile cannot be loaded, the cluster cannot be read, a permission is missing, another
    /// mqctl process is changing the release, or the user presses Ctrl-C.
    pub(crate) fn read(context: &Context, query: OutageQuery<'_>) -> Result<Self> {
        let OutageQuery { name, helper_pods, permissions, discarded } = query;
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
        fetch_volume_nodes(&context.tools, &release, &mut state);
        if state.stateful_set.is_some() && state.pods.len() < release.names.pods.len() {
            // Only an event shows that a quota or policy rejected a pod.
            state.fetch_events(&context.tools, target, EventScope::Namespace);
        }

        let saved = state.evidence.get().map(SavedReadings::read).unwrap_or_default();
        let taken = Timestamp(context.now().as_second());
        let request = ReadRequest { release: &release, state: &state, saved: &saved, taken };
        let mut readings = read_brokers(context, &request)?;
        if !permissions.is_empty() {
            kubectl::require_exec(readings.failed.iter().map(|failed| failed.reason.as_str()))?;
        }

        let mut health = None;
        if readings.evidence.healthy() {
            match helm_records::fetch_latest(context, target) {
                Ok(listed) => state.release = Existence::read(listed),
                Err(error) => readings.failed.push(FailedRead::from_error(Read::HelmList, error)),
            }

            let expected = &ExpectedHealth::of(&release);
            let secrets = &credentials::local_to_compare(context, profile)?.secrets;
            let query = HealthQuery { expected, target, names: &release.names, secrets };
            let report = health.insert(query.ask_brokers(&context.tools, &mut state)?);
            if readings.failed.is_empty() {
                readings.failed.clone_from(&report.failed);
            }
            readings.failed.extend(report.unchecked());
        }

        let missing_secrets = fetch_missing_secrets(context, &release, &state)?;
        let rotation = state.secret.as_ref().and_then(UnfinishedRotation::of);
        let discarded = discarded.map(|broker| release.names.pod_named(broker).to_owned());
        let mut outage = Self {
            release,
            state,
            readings,
            helper_pods,
            missing_secrets,
            rotation,
            health,
            queues: None,
            discarded,
            saved,
        };
        outage.compare_given_up_with_fences();
        if !permissions.is_empty() && outage.state.is_uninstalled_during_hold() {
            return Err(outage.state.given_up_refusal(&outage.release.profile).into());
        }
        outage.with_queues(context)
    }

    /// Corrects the record of the brokers that were given up, if the survivors contradict it.
    fn compare_given_up_with_fences(&mut self) {
        let given_up = &self.state.journal.given_up;
        let evidence = self.evidence();

        let mut fenced = Vec::new();
        let mut is_whole_again = false;
        let mut lists_survivor = false;
        for node in &self.readings.nodes {
            let Ok(reading) = &node.reading else { continue };
            let members = evidence.node(&node.pod.name).map_or(&[][..], |it| it.listed_members());

            fenced.extend(reading.fenced.iter().filter(|pod| !members.contains(pod)));
            lists_survivor |=
                node.runs() && !reading.fenced.is_empty() && given_up.contains(&node.pod.name);
            is_whole_again |= node.runs() && given_up.iter().all(|pod| members.contains(pod));
        }

        // The fence outranks both ConfigMaps. If each side has fenced off the other, the user went
        // back to the old brokers, and only the record could tell.
        let fenced = evidence.pods_where(|node| fenced.contains(&&node.pod));
        if (given_up.is_empty() || lists_survivor)
            && (1..evidence.nodes.len()).contains(&fenced.len())
        {
            return self.change_given_up(fenced);
        }

        // A listed broker that runs may be part of the old cluster. Only a missing fence proves
        // that the survivors never left it, because nothing else changes until there is one.
        let (listed, survivors): (Vec<_>, Vec<_>) =
            self.readings.nodes.iter().partition(|node| given_up.contains(&node.pod.name));
        let is_unfenced =
            survivors.iter().all(|it| it.reading.as_ref().is_ok_and(|it| it.fenced.is_empty()));
        if is_whole_again && is_unfenced && listed.iter().any(|node| node.runs()) {
            self.change_given_up(Vec::new());
            self.state.is_hold_record_damaged = self.state.journal.recovery.is_none();
        }
    }

    /// Goes back to the old brokers if `pod` is one that can be revived. Only one side may ever run,
    /// so that gives up on all the others.
    pub(crate) fn reviving(mut self, context: &Context, pod: Option<&str>) -> Result<Self> {
        let revivable = self.revivable();
        if !revivable.iter().any(|it| Some(it.as_str()) == pod) {
            return Ok(self);
        }

        self.change_given_up(self.evidence().pods_where(|it| !revivable.contains(&it.pod)));
        self.with_queues(context)
    }

    /// The brokers that were given up and have since returned, if they now hold the only data within
    /// reach.
    pub(crate) fn revivable(&self) -> Vec<String> {
        let evidence = self.evidence();
        let unstartable = evidence.unstartable();
        if !evidence
            .nodes
            .iter()
            .all(|it| unstartable.contains(&it.pod) || it.is_blank() || it.fails_by_itself())
        {
            return Vec::new();
        }

        let held = self.state.pods.iter().filter(|pod| pod.state == PodState::HeldBack);
        held.map(|pod| pod.name.clone())
            .filter(|pod| self.state.journal.given_up.contains(pod))
            .collect()
    }

    /// Reassesses the outage with these pods as the ones that must never start.
    fn change_given_up(&mut self, pods: Vec<String>) {
        self.state.change_given_up(pods);

        let taken = self.evidence().taken;
        let mut nodes = self.readings.nodes.clone();
        for node in &mut nodes {
            node.add_cluster_state(taken, &self.state);
        }

        let request =
            ReadRequest { release: &self.release, state: &self.state, saved: &self.saved, taken };
        self.readings =
            BrokerReadings::new(&request, nodes, self.readings.failed.clone(), Vec::new());
    }

    /// Reads the volumes that require helper pods, after the user agrees to create them. If
    /// `is_optional` is set and the user can't be asked, these volumes are skipped.
    ///
    /// # Errors
    /// See `read_unread_volumes`.
    pub(crate) fn with_volumes(
        mut self,
        context: &Context,
        command: &'static str,
        is_optional: bool,
    ) -> Result<Self> {
        if !self.helper_pods {
            return Ok(self);
        }

        let Evidence { taken, .. } = *self.evidence();
        let request =
            ReadRequest { release: &self.release, state: &self.state, saved: &self.saved, taken };
        let readings =
            read_unread_volumes(context, &request, &self.readings, command, is_optional)?;
        lease::refresh(context, &mut self.state)?;

        // The volumes may show that a running broker isn't part of the cluster.
        let is_same = readings.evidence == self.readings.evidence;
        self.readings = readings;
        if is_same { Ok(self) } else { self.with_queues(context) }
    }

    /// Lists the queues on a broker that stays, if one is running.
    fn with_queues(self, context: &Context) -> Result<Self> {
        let leaving = self.recovery_in_progress().map(|note| note.details.lost).unwrap_or_default();
        let stays = |pod| !leaving.contains(pod) && self.discarded.as_ref() != Some(pod);
        let peer = self.evidence().nodes.iter().find(|node| node.runs && stays(&node.pod));

        let queues = match peer.filter(|_| !self.is_over() || self.discarded.is_some()) {
            Some(peer) => {
                queues::read(&context.tools.run(&queues::list(&self.release.target, &peer.pod))?)
                    .ok()
            }
            None => None,
        };
        Ok(Self { queues, ..self })
    }

    pub(crate) fn evidence(&self) -> &Evidence {
        &self.readings.evidence
    }

    /// Whether all brokers are serving, and no recovery has left anything behind.
    pub(crate) fn is_over(&self) -> bool {
        self.evidence().healthy()
            && self.state.journal.recovery.is_none()
            && !self.state.pods_held_back
    }

    /// Evaluates each strategy against the evidence. Rules out one that already failed, and any
    /// that mqctl can't plan for this release.
    pub(crate) fn strategies(&self, request: Request<'_>) -> Vec<StrategyOption> {
        let evidence = self.evidence();
        let mut options: Vec<StrategyOption> = strategy::evaluate_all(evidence, request)
            .into_iter()
            .map(|option| option.unless_tried(evidence, &self.state))
            .collect();

        for option in &mut options {
            if let Some(failure) = self.planning_failure(option) {
                option.details = Err(failure.message);
            }
        }
        options
    }

    pub(crate) fn next_step(&self) -> NextStep {
        if self.obstacle().is_some() {
            return NextStep::FixCause;
        }

        let options = self.strategies(Request::Any);
        let can_read_more = !self.helper_pods || !self.readings.skipped.is_empty();
        NextStep::of(self.evidence(), &options, can_read_more, |it| {
            self.planning_failure(it).is_none()
        })
    }

    /// Rules out all strategies at once, so that a lossy one can't become the next best choice.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        Obstacle::find(self.evidence(), &self.state, &self.release.names)
    }

    pub(super) fn older_image(&self) -> Option<OlderImage> {
        OlderImage::find(self.evidence(), &self.state, &self.release.names)
    }

    pub(super) fn has_invalid_configuration(&self) -> bool {
        self.evidence().nodes.iter().any(|node| node.failed_with(Name::InvalidConfiguration))
    }

    /// Returns why a strategy that the evidence allows cannot be planned.
    pub(crate) fn planning_failure(&self, option: &StrategyOption) -> Option<Failure> {
        let selected = SelectedStrategy::new(option.strategy, option.details.clone().ok()?);
        self.plan(&selected, "recover", None).err()
    }

    /// Without `chart`, the plan doesn't run Helm.
    pub(crate) fn plan(
        &self,
        selected: &SelectedStrategy,
        command: &'static str,
        chart: Option<&DeployedChart>,
    ) -> Result<Plan, Failure> {
        discovery::require_stateful_set(&self.release)?;

        self.with_input(selected, command, chart, |input| match selected.strategy {
            _ if selected.abandons => recovery::abandon::abandon(input),
            Strategy::Replace => recovery::replace::replace(input),
            Strategy::GiveUp => recovery::give_up::give_up(input),
            _ => recovery::recover(input),
        })
    }

    /// The brokers that this strategy would leave running if their nodes are only cut off.
    pub(crate) fn cut_off_brokers(&self, selected: &SelectedStrategy) -> Vec<CutOffBroker> {
        self.with_input(selected, "recover", None, recovery::give_up::cut_off_brokers)
    }

    /// Whether no remedy would let the planner carry out this strategy.
    pub(super) fn is_dead_end(&self, selected: &SelectedStrategy) -> bool {
        self.with_input(selected, "recover", None, recovery::is_order_impossible)
    }

    fn with_input<T>(
        &self,
        selected: &SelectedStrategy,
        command: &'static str,
        chart: Option<&DeployedChart>,
        planner: impl FnOnce(&RecoveryInput<'_>) -> T,
    ) -> T {
        let force_boot_method = match (selected.force_boot_method, chart) {
            (ForceBootMethod::Chart, None) => ForceBootMethod::StatefulSet,
            (method, _) => method,
        };

        // An interrupted run has deleted the pods that showed which volumes are out of reach.
        let mut details = selected.details.clone();
        if selected.strategy == Strategy::Replace && details.with_new_claims.is_empty() {
            details.with_new_claims = recovery::replace::needing_new_claims(
                &self.state,
                &self.release.names,
                &details.lost,
            );
        }

        let in_progress = self.recovery_in_progress();
        let input = RecoveryInput {
            command,
            release: &self.release,
            state: &self.state,
            evidence: &self.readings.evidence,
            readings: &self.readings.nodes,
            is_powered_off: selected.is_powered_off,
            strategy: selected.strategy,
            details: &details,
            queues: self.queues.as_ref(),
            force_boot_method,
            helper_pods: self.helper_pods,
            in_progress: in_progress.as_ref(),
            missing_secrets: &self.missing_secrets,
            chart,
            rotation: self.rotation,
        };
        planner(&input)
    }

    /// Returns the plan that saves the first readings of this outage in the cluster.
    pub(crate) fn plan_to_save_readings(&self) -> Plan {
        let (merged, effect) = self.saved.merge(&self.readings.fresh);
        save_evidence::plan(&self.release, &self.state, &merged, effect)
    }

    /// Whether a partition or `OnDelete` is in effect, other than one that a recovery has set.
    pub(crate) fn is_rollout_paused(&self) -> Result<bool, Failure> {
        let Some(recovery) = &self.state.journal.recovery else {
            let live = self.state.stateful_set.as_ref();
            return Ok(live.is_some_and(|set| set.spec.update_strategy.is_paused()));
        };

        let original: StatefulSet = objects::read(recovery.stateful_set.manifest())?;
        Ok(original.spec.update_strategy.is_paused())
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

    let read = context.tools.api(&release.target).get_all::<SecretObject>(&needed);
    missing.extend(
        needed.into_iter().filter(|name| read.is_absent(&Kind::Secret.named(name).to_string())),
    );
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
