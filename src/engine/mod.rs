//! Plans, and how they run. A plan is a list of steps that mqctl can print, count, refuse and
//! compare in a test. A planner may read the cluster and send dry runs, but it changes nothing:
//! `session` shows a plan, asks for consent and executes it.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::chart::settings::ProfileKeys;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::lint;
use crate::helm::manifest_diff::ObjectChange;
use crate::kube::op::Op;
use crate::kube::owner::Owners;
use crate::kube::target::Target;
use crate::live::credentials::old_passwords::PasswordChange;
use crate::live::gitops::GitSync;
use crate::live::journal::DeployOptions;
use crate::live::observe::require_permissions_for;
use crate::live::state::{ClusterState, PodState, ProfileMismatch};
use crate::live::stored_revision::{Approval, Concern};
use crate::profile::Release;
use crate::text::Text;
use crate::ui::page::Page;

pub use crate::diagnosis::health::ExpectedHealth;
pub(crate) use comparison::Loss;
pub use danger::Danger;
pub(crate) use deferred::DeferredStep;
pub(crate) use deploy::Deploy;
pub(crate) use fallback::Fallback;
pub(crate) use guard::Guard;
pub use lease::{AdditionalLease, LeaseRequest};
pub use local::LocalChange;
pub use notes::PlanNotes;
pub(crate) use plan_run::PlanRun;
pub(crate) use step::{Action, Caveat, StepId, Task};
pub use step::{Condition, Impact, Step};
pub(crate) use verb::Verb;

pub(crate) mod absent;
mod admission;
pub(crate) mod backlog;
mod backup_job;
mod baselines;
pub(crate) mod chart_review;
mod comparison;
mod consent;
pub(crate) mod create_secret;
mod danger;
mod deferred;
pub(crate) mod deploy;
mod disruption;
pub(crate) mod execution;
mod fallback;
mod gitops;
mod guard;
pub(crate) mod health;
mod helm_change;
pub mod helper_pod;
pub(crate) mod helper_pods;
mod hooks;
pub(crate) mod journal;
pub(crate) mod kept_secrets;
pub(crate) mod lease;
mod local;
pub(crate) mod lost_messages;
mod manual_pause;
mod notes;
pub(crate) mod old_passwords;
pub(crate) mod operator;
pub(crate) mod outdated;
mod ownership;
pub(crate) mod page;
mod plan_run;
pub(crate) mod pod_template;
pub(crate) mod regression;
pub(crate) mod report;
pub(crate) mod roll_call;
pub(crate) mod run;
pub(crate) mod scheduling;
mod sequence;
mod session;
pub mod step;
mod verb;
pub(crate) mod wait;

/// The steps of a command, and what mqctl prints about them.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is independent of the others")]
pub struct Plan {
    /// The command name, such as `upgrade` or `definitions sync`. Only for display.
    pub command: &'static str,
    pub target: Target,
    pub names: ResourceNames,
    /// The headline that follows the cluster's name.
    pub summary: String,
    pub steps: Vec<Step>,
    pub warnings: Vec<Text>,
    /// The Argo CD or Flux objects that may undo the steps, and that mqctl can't suspend.
    pub(crate) unpaused: Vec<GitSync>,
    /// The controllers that would undo the steps. Cleared once steps to suspend them have been
    /// added.
    pub(crate) controllers: Controllers,
    /// The known owners of the objects that the steps may overwrite or delete.
    pub(crate) owners: Owners,
    /// The permissions that the user is known to lack. The plan is refused if a step needs one.
    pub(crate) denied: Vec<String>,
    /// Explanations, drift and lint warnings, which are printed below the steps.
    pub notes: PlanNotes,
    /// Lint warnings for the release as it is now. Every plan gets them, whichever command made it.
    pub(crate) live_risks: Vec<Finding>,
    /// The release objects that the plan creates, changes or removes.
    pub changes: Vec<ObjectChange>,
    /// Printed if there are no steps.
    pub no_change_message: Text,
    /// Printed after all steps succeed.
    pub next_steps: Vec<Text>,
    /// The timeout for any wait that doesn't have its own.
    pub timeout: Duration,
    /// `--timeout`, which also replaces a wait's own limit. A cleanup doesn't get it, because
    /// giving up early there would leave brokers stopped.
    pub requested_timeout: Option<Duration>,
    /// How long applications get to reconnect.
    pub(crate) reconnect_timeout: Duration,
    /// Whether a wait fails early if a pod can't pull its image or be scheduled. Most plans keep
    /// waiting, because a node under maintenance will come back.
    pub(crate) fails_on_stuck_pods: bool,
    /// Set if the plan rolls out a change to running brokers. A wait then ends as soon as it's clear
    /// that one of them won't start.
    pub(crate) fallback: Option<Arc<dyn Fallback>>,
    /// Why the fallback must not run, whatever it says itself.
    pub(crate) rollback_obstacle: Option<&'static str>,
    pub(crate) approval: Arc<Approval>,
    /// What Helm's records would do beyond that approval. The plan shows these, and needs the release
    /// name.
    pub(crate) concerns: Vec<Concern>,
    /// The flags that a later run needs to finish this deploy.
    pub(crate) deploy_options: Option<DeployOptions>,
    /// Set if the plan counts as partly done, rather than failed, when some brokers can't start.
    pub(crate) tolerance: Option<absent::Tolerance>,
    /// Whether the profile sets `protected: true`, or the cluster records that another profile did.
    /// If so, destructive steps must be confirmed in a terminal, and `--confirm` isn't enough.
    pub protected: bool,
    /// How the profile spells its settings, if the release has one.
    pub(crate) profile_keys: Option<ProfileKeys>,
    pub(crate) profile_mismatch: Option<ProfileMismatch>,
    /// The Lease that locks the release. `None` if the plan needs no lock.
    pub lease: Option<LeaseRequest>,
    /// The operation to record in the journal, if this isn't the command's main plan.
    pub operation: Option<OperationKind>,
    /// The pods whose broker container was running when the plan was made.
    pub running_pods: Vec<(String, PodState)>,
    /// No broker is serving clients. The pods may be ready anyway, because some charts' probes pass
    /// while a broker waits for its peers.
    pub(crate) starts_from_outage: bool,
    /// The plan only gathers evidence, so there's nothing to compare afterward.
    pub(crate) only_reads_data: bool,
    /// The fastest boot among the current pods. The slower ones may have been waiting for a peer.
    pub(crate) boot_seconds: Option<u32>,
    pub(crate) stop_terms: backlog::StopTerms,
    /// What stopping the brokers would lose. `None` until the plan has been checked.
    pub(crate) prediction: Option<backlog::Prediction>,
    /// The brokers that need a node to come back to. Empty until the plan has been checked.
    pub(crate) returning: scheduling::ReturningBrokers,
    /// The password changes that an open connection may be older than.
    pub(crate) password_changes: Vec<PasswordChange>,
}

/// The controllers that reconcile a release, as they were before the plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Controllers {
    operator: Option<operator::OperatorState>,
    git_syncs: Vec<GitSync>,
}

impl Plan {
    /// A bare plan. Each planner adds its own summary and warnings.
    pub(crate) fn new(
        command: &'static str,
        release: &Release,
        state: &ClusterState,
        steps: Vec<Step>,
    ) -> Self {
        let Release { profile, target, names } = release;
        let controllers = Controllers {
            operator: operator::OperatorState::of(release, state),
            git_syncs: state.git_syncs.clone(),
        };
        let running = state.pods.iter().filter(|pod| pod.is_running());

        Self {
            command,
            target: target.clone(),
            names: names.clone(),
            summary: String::new(),
            steps,
            unpaused: Vec::new(),
            controllers,
            owners: state.owners.clone(),
            denied: state.denied.clone(),
            warnings: Vec::new(),
            notes: PlanNotes::default(),
            live_risks: lint::of_live(release, state),
            changes: Vec::new(),
            no_change_message: Text::default(),
            next_steps: Vec::new(),
            timeout: profile.timeouts.boot,
            requested_timeout: None,
            reconnect_timeout: profile.timeouts.reconnect,
            fails_on_stuck_pods: false,
            fallback: None,
            approval: Approval::of(release),
            concerns: Vec::new(),
            rollback_obstacle: None,
            deploy_options: None,
            tolerance: None,
            protected: profile.protected || state.secret_annotations.is_protected,
            profile_keys: profile.discovered.is_none().then(|| profile.keys()),
            profile_mismatch: state.profile_mismatch(profile),
            lease: Some(LeaseRequest::on(release, state)),
            operation: None,
            starts_from_outage: false,
            only_reads_data: false,
            boot_seconds: state.pods.iter().filter_map(|pod| pod.boot).min(),
            stop_terms: backlog::StopTerms::new(profile, state),
            prediction: None,
            returning: scheduling::ReturningBrokers::default(),
            password_changes: PasswordChange::since_boot(release, state),
            running_pods: running.map(|pod| (pod.name.clone(), pod.state.clone())).collect(),
        }
    }

    /// Applies `--timeout` to every wait, including Helm's.
    pub(crate) fn request_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
        self.requested_timeout = Some(timeout);
        if let Some(options) = &mut self.deploy_options {
            options.timeout_seconds = Some(timeout.as_secs());
        }

        for action in self.steps.iter_mut().flat_map(|step| &mut step.actions) {
            match action {
                Action::Do(op) | Action::Try(op) => op.set_helm_timeout(timeout),
                Action::Deploy(deploy) => deploy.op.set_helm_timeout(timeout),
                _ => {}
            }
        }
    }

    /// The limit for a wait that normally takes less time than a boot.
    pub(crate) fn short_timeout(&self, default: Duration) -> Duration {
        self.requested_timeout.unwrap_or(default.min(self.timeout))
    }

    /// How long to wait for applications.
    fn reconnect_limit(&self, context: &Context) -> Duration {
        self.reconnect_timeout.min(context.timeout_or(self.reconnect_timeout))
    }

    /// Prepends these steps. The step that creates mqctl's Secret stays first, because it also
    /// creates the namespace and the Lease. So does a trial.
    pub(crate) fn begin_with(&mut self, steps: impl IntoIterator<Item = Step>) {
        let trial = self.steps.iter().rposition(|step| step.is(StepId::TRIAL));
        let position = trial.map_or(usize::from(self.creates_secret_first()), |trial| trial + 1);
        self.steps.splice(position..position, steps);
    }

    /// Adds the steps that suspend and resume the operator, Argo CD and Flux.
    fn suspend_controllers(&mut self) {
        let Controllers { operator, git_syncs } = take(&mut self.controllers);
        if let Some(state) = &operator {
            self.steps = operator::add_steps(&self.target, state, take(&mut self.steps));
        }
        gitops::add_steps(self, git_syncs);
    }

    /// Makes the plan clear the unfinished operation instead of warning about it.
    pub(crate) fn abandoning(mut self) -> Self {
        if let Some(request) = &mut self.lease {
            request.unfinished = None;
            request.abandons = true;
        }
        self.stop_terms.is_unconditional = true;
        self
    }

    /// Runs the plan even if some of its calls may be denied. A plan that brings brokers back should
    /// get as far as it can.
    pub(crate) fn without_permission_check(self) -> Self {
        Self { denied: Vec::new(), ..self }
    }

    pub(crate) fn require_permissions(&self) -> Result<()> {
        require_permissions_for(self.ops(), &self.denied, &self.target)
    }

    /// The highest impact of all steps, or `ReadOnly` if there are no steps.
    pub fn impact(&self) -> Impact {
        self.steps.iter().map(|step| step.impact).max().unwrap_or(Impact::ReadOnly)
    }

    pub fn changes(&self) -> bool {
        self.impact() > Impact::ReadOnly
    }

    /// Every operation in the plan that may change something, including the ones that suspend and
    /// resume controllers.
    pub(crate) fn ops(&self) -> impl Iterator<Item = Op> {
        let mut complete = self.clone();
        complete.suspend_controllers();
        complete.steps.into_iter().flat_map(|step| step.ops(&self.target, &self.names))
    }

    fn stops_running_broker(&self) -> bool {
        self.steps.iter().any(|step| self.stops_broker_in(step))
    }

    fn disconnects_clients(&self) -> bool {
        self.stops_running_broker() || self.steps.iter().any(|step| step.closes_connections)
    }

    fn stops_broker_in(&self, step: &Step) -> bool {
        let ops = step.ops(&self.target, &self.names);
        ops.iter().any(|op| self.running_pods.iter().any(|(pod, _)| op.stops(pod)))
    }

    fn has_only_ready_pods(&self) -> bool {
        self.running_pods.iter().all(|(_, state)| *state == PodState::Ready)
    }

    pub fn diffs(&self) -> impl Iterator<Item = &Page> {
        self.steps.iter().filter_map(|step| step.diff.as_ref())
    }

    /// The warnings from the planner and the steps, plus one if the release's protection applies to
    /// this plan.
    pub(crate) fn all_warnings(&self) -> Vec<Text> {
        let mut warnings = self.warnings.clone();
        for warning in self.steps.iter().flat_map(|step| &step.warnings) {
            if !warnings.contains(warning) {
                warnings.push(warning.clone());
            }
        }
        if self.protected && self.impact().is_destructive() {
            let remark = format!(
                "`{}` is protected: to run this plan, you must type its name in a terminal",
                self.target.release
            );
            warnings.push(remark.into());
        }
        if let Some(mismatch) = self.other_profile() {
            let context = self.target.context_name();
            warnings.push(format!("{mismatch}; is `{context}` the right kube context?").into());
        }
        warnings
    }

    /// Set if any of the plan's releases belongs to another profile.
    fn other_profile(&self) -> Option<&ProfileMismatch> {
        let of_additional = || self.lease.as_ref()?.additional.as_ref()?.profile_mismatch.as_ref();
        self.profile_mismatch.as_ref().or_else(of_additional)
    }

    /// The Lease to acquire. A plan that changes nothing needs none.
    fn lease_request(&self) -> Option<&LeaseRequest> {
        if self.changes() { self.lease.as_ref() } else { None }
    }

    /// The name to use in hints. A plan without a Lease doesn't record it, and falls back to the
    /// release name.
    pub(crate) fn profile_name(&self) -> &str {
        self.lease.as_ref().map_or(&self.target.release, |request| &request.profile)
    }

    /// Whether the first action creates mqctl's Secret. The same kubectl call can then create the
    /// Lease.
    pub(crate) fn creates_secret_first(&self) -> bool {
        self.steps.first().is_some_and(|step| step.is(create_secret::STEP))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_impacts_and_shows_waits() {
        let [mild, serious] = [Danger::DeletesSecret, Danger::DeletesData].map(Impact::Destructive);
        assert!([Impact::ReadOnly, Impact::Additive, Impact::Modifying, mild, serious].is_sorted());
        let step = Step::reads(Verb::WAIT_FOR, "a", "b").wait(Condition::AllReady);
        assert_eq!(step.word(), "waits");
    }
}
