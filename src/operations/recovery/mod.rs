//! Plans a recovery strategy. The same plan also finishes an interrupted run.
//!
//! The first half starts the brokers that may have the newest data and holds all others back. In
//! the second half, the others join. If one of the first brokers is already serving clients, only
//! the second half remains.

use serde_json::{Value, json};

use crate::chart::{ChartRef, PARALLEL, POLICY, ResourceNames};
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::broker_reading::{BrokerReading, MetadataStore};
use crate::diagnosis::outage::evidence::read_brokers::PartialReading;
use crate::diagnosis::outage::evidence::{BrokerEvidence, Evidence};
use crate::diagnosis::outage::strategy::{Strategy, StrategyDetails};
use crate::engine::absent::Tolerance;
use crate::engine::health::{self, VerifyHealth};
use crate::engine::report::recovered_line;
use crate::engine::{Condition, ExpectedHealth, Plan, Step, StepId, Verb};
use crate::error::Failure;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::{self, stateful_set};
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::UnfinishedRotation;
use crate::live::journal::{RecoveryInProgress, SavedStatefulSet};
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::operations::brokers::{start, statefulset};
use crate::operations::credentials::rotate;
use crate::operations::raw_objects::set_replicas;
use crate::profile::{Profile, Release};
use crate::rabbitmq::queues::ClusterQueues;
use crate::system::units::format_duration;
use crate::text::plurals::count;
use crate::text::{Text, mqctl, text};
use deployed_chart::DeployedChart;
use queues::check::{count_queue_messages, wait_for_queue_leaders};
use queues::members::RestoreMembers;
use start_first::ForceBootMethod;

pub mod abandon;
mod backup_data;
pub mod deployed_chart;
pub(crate) mod fence;
pub(crate) mod give_up;
mod hold_back;
mod join_others;
pub(crate) mod outage;
pub mod queues;
mod repair_metadata;
mod repair_volumes;
pub mod replace;
mod reread;
pub(crate) mod run;
pub(crate) mod save_evidence;
mod secrets;
pub(crate) mod selected_strategy;
pub(crate) mod selection;
pub mod start_first;
mod start_together;
pub(crate) mod take_over;
pub(crate) mod uninstalled;
pub(crate) mod volume_reader;
pub(crate) mod way_forward;

const SAVE_PROGRESS: StepId = StepId("save the progress");

pub struct RecoveryInput<'a> {
    /// The command name: `recover` or `force-boot`.
    pub command: &'static str,
    pub release: &'a Release,
    pub state: &'a Live,
    pub evidence: &'a Evidence,
    /// What this run read. Unlike the evidence, it covers the brokers that were given up.
    pub(crate) readings: &'a [PartialReading],
    /// `None` if no broker could list them.
    pub queues: Option<&'a ClusterQueues>,
    pub strategy: Strategy,
    pub details: &'a StrategyDetails,
    pub force_boot_method: ForceBootMethod,
    /// Whether mqctl may create helper pods, which read and change the volumes.
    pub helper_pods: bool,
    /// The user has said that the lost brokers' machines are off.
    pub is_powered_off: bool,
    /// The journal record of an interrupted run.
    pub in_progress: Option<&'a RecoveryInProgress>,
    /// Secrets that the pods refer to but that don't exist.
    pub missing_secrets: &'a [String],
    /// Set if the recovery switches the chart's force boot value.
    pub chart: Option<&'a DeployedChart>,
    pub rotation: Option<UnfinishedRotation>,
}

/// The planner's input, with shortcuts to the parts that most steps need.
struct Recovery<'a> {
    input: &'a RecoveryInput<'a>,
    profile: &'a Profile,
    target: &'a Target,
    names: &'a ResourceNames,
    state: &'a Live,
    evidence: &'a Evidence,
    details: &'a StrategyDetails,
    /// The StatefulSet as it should be after the recovery.
    afterward: Value,
    /// The same, but with the pod management policy that the recovery itself needs.
    desired: Value,
    /// The parsed `spec` of `afterward`.
    final_spec: stateful_set::StatefulSetSpec,
}

/// Plans one strategy, or the rest of an interrupted one.
///
/// # Errors
/// The StatefulSet is missing and no copy of it is saved; the version from before a refused upgrade
/// is unknown; or the brokers to hold back are not at one end of the ordinals.
pub fn recover(input: &RecoveryInput<'_>) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    let steps = recovery.steps()?;
    Ok(recovery.into_plan(steps))
}

/// Whether the chart lacks the start gate that it would take to start the brokers in this strategy's
/// order. Unlike the planner's other refusals, the user can do nothing about that.
fn is_order_impossible(input: &RecoveryInput<'_>) -> bool {
    let Ok(recovery) = Recovery::new(input) else { return false };
    if input.details.repair.is_some() || recovery.starts_all_at_once() {
        return false;
    }

    let cannot_hold_back = !recovery.is_first_serving() && recovery.hold_back().is_err();
    cannot_hold_back || recovery.start_others().is_err()
}

impl<'a> Recovery<'a> {
    fn new(input: &'a RecoveryInput<'a>) -> Result<Self, Failure> {
        let Release { profile, target, names } = input.release;
        let RecoveryInput { state, evidence, details, .. } = *input;
        let mut afterward = desired_statefulset(input)?;
        let mut desired = afterward.clone();
        let keeps_policy = (input.strategy == Strategy::Replace
            && state.journal.given_up.is_empty())
            || start_together::can_create_missing_pods(input, &afterward);
        if !keeps_policy {
            desired["spec"][POLICY] = json!(PARALLEL);
        }
        // The built-in chart has no other policy to go back to.
        if profile.chart == ChartRef::Builtin {
            afterward.clone_from(&desired);
        }

        let final_spec = objects::read::<stateful_set::StatefulSet>(&afterward)?.spec;
        Ok(Self {
            input,
            profile,
            target,
            names,
            state,
            evidence,
            details,
            afterward,
            desired,
            final_spec,
        })
    }

    fn steps(&self) -> Result<Vec<Step>, Failure> {
        // Prepare.
        let mut steps = Vec::new();
        steps.extend(self.count_messages());
        steps.extend(self.delete_failed_revision());
        steps.extend(self.restore_secrets()?);

        // Start the brokers.
        if let Some(repair) = &self.details.repair {
            steps.extend(self.repair_metadata(repair));
        } else if self.starts_all_at_once() {
            steps.extend(self.repair_volumes()?);
            steps.extend(self.start_together());
            steps.extend(self.details.lost.iter().map(|pod| self.join(pod)));
        } else {
            steps.extend(self.first_half()?);
            steps.extend(self.start_others()?);
        }

        // Undo the temporary settings. Helm can't change the policy, so that comes first.
        steps.extend(self.restore_policy());
        steps.extend(self.disable_chart_force_boot());

        // Check the result and clean up.
        if !self.details.lost.is_empty() || self.evidence.nodes.iter().any(BrokerEvidence::is_blank)
        {
            steps.push(RestoreMembers::step(self.input.release, self.state));
        }
        steps.push(self.verify_brokers());
        steps.push(self.verify_queues());
        if self.is_resumed() || steps.iter().any(|step| step.is(SAVE_PROGRESS)) {
            steps.push(self.delete_progress());
        }

        if self.input.rotation == Some(UnfinishedRotation::PodsHaveNewPassword) {
            let pod = self.earliest_pod();
            rotate::planner::set_password_before_ready(&mut steps, self.input.release, pod);
        }
        Ok(steps)
    }

    fn starts_all_at_once(&self) -> bool {
        self.details.first.is_empty() || self.cannot_hold_blank_back()
    }

    fn is_first_serving(&self) -> bool {
        self.details.first.iter().any(|pod| self.serves_clients(pod))
    }

    /// The remaining steps to get the first brokers serving clients while the others are held back.
    fn first_half(&self) -> Result<Vec<Step>, Failure> {
        let mut steps = Vec::new();
        steps.extend(publish(self.input.release, self.state));

        if self.is_first_serving() {
            if !self.still_lost().is_empty() {
                steps.push(self.save_progress());
                steps.push(self.hold_back_lost_pods());
                steps.extend(self.lacks_majority().then(|| self.boot_survivors()));
            }
            steps.extend(self.repair_volumes()?);
        } else {
            steps.extend(self.copy_dirs());
            steps.push(self.save_progress());
            steps.extend(self.hold_back()?);
            steps.extend(self.repair_volumes()?);
            steps.extend(self.reread_evidence());
            steps.extend(self.start_first()?);
        }
        Ok(steps)
    }

    fn into_plan(self, steps: Vec<Step>) -> Plan {
        let RecoveryInput { command, release, .. } = *self.input;
        let name = &self.profile.name;

        let mut warnings: Vec<Text> = Vec::new();
        warnings.extend(self.interruption_warning());
        warnings.extend(self.image_tag_warning());
        warnings.extend(self.no_backup_warning());
        warnings.extend(self.unread_volumes_warning());
        if self.state.stateful_set.as_ref().is_some_and(|set| !set.settled)
            && self.final_spec.update_strategy.is_paused()
        {
            let warning = "the rollout stays paused, but recreated pods may get its changes early";
            warnings.push(warning.into());
        }

        let mut next_steps = vec![recovered_line(name)];
        next_steps.extend(self.backup_notice());

        if self.input.rotation.is_some() {
            let rotate = mqctl!["credentials", "rotate", name];
            warnings.push(text![
                "a password rotation is unfinished; after the recovery, run: ",
                rotate.clone()
            ]);
            next_steps.push(text!["To finish the password rotation: ", rotate]);
        }

        let serving = self.evidence.pods_where(|node| node.runs || node.is_separate_broker);
        Plan {
            tolerance: Some(self.tolerance()),
            starts_from_outage: serving.is_empty(),
            summary: format!("Recovery: {}", self.describe_strategy()),
            warnings,
            next_steps,
            ..Plan::new(command, release, self.state, steps)
        }
    }

    fn tolerance(&self) -> Tolerance {
        let StrategyDetails { first, lost, .. } = self.details;
        let members = self.names.pods.len().saturating_sub(lost.len());
        let enough = match self.input.strategy {
            Strategy::Repair | Strategy::GiveUp => members,
            _ if self.is_on_khepri() => members / 2 + 1,
            _ => first.len().max(1),
        };

        let known = self.evidence.nodes.iter().filter_map(|node| {
            let absence = match self.input.strategy {
                Strategy::GiveUp if lost.contains(&node.pod) => Absence::GivenUp,
                Strategy::Replace | Strategy::Repair => return None,
                _ => node.absence?,
            };
            Some((node.pod.clone(), absence.to_string()))
        });
        Tolerance { enough, known: known.collect() }
    }

    fn describe_strategy(&self) -> String {
        let first = self.earliest_pod();
        let lost = self.details.lost.join(", ");
        match self.input.strategy {
            Strategy::Together => "start all brokers together".to_owned(),
            Strategy::NewestFirst => "start the newest broker first".to_owned(),
            Strategy::Forget => format!("forget {lost}"),
            Strategy::Replace => format!("replace {lost}"),
            Strategy::ForceBoot => format!("force-boot {first}"),
            Strategy::KhepriStandalone | Strategy::GiveUp => format!("continue without {lost}"),
            Strategy::Repair => "repair the metadata".to_owned(),
        }
    }

    /// With all the evidence, mqctl might have refused to force the boot.
    fn unread_volumes_warning(&self) -> Option<Text> {
        let unread = self.evidence.unread_volumes();
        if unread.is_empty() || self.input.strategy != Strategy::ForceBoot || self.is_resumed() {
            return None;
        }

        let recover = mqctl!["recover", self.profile.name];
        let warning = format!(
            "the data on {} hasn't been read, and may show a way that loses nothing; to find \
             out, run: ",
            unread.join(", ")
        );
        Some(text![warning, recover])
    }

    fn interruption_warning(&self) -> Option<Text> {
        let earlier = self.input.in_progress.filter(|earlier| !earlier.is_serving)?.strategy;
        let effect = if !self.state.journal.given_up.is_empty() {
            "this plan finishes it"
        } else if earlier == self.input.strategy {
            "this plan finishes it; use a different `--strategy` to replace it, or `mqctl \
             abandon` to revert it"
        } else {
            "this plan replaces it"
        };
        Some(
            format!("an earlier `{}` recovery was interrupted, and {effect}", earlier.word())
                .into(),
        )
    }
}

/// The steps and actions that all strategies share.
impl Recovery<'_> {
    /// Counts the messages if a broker is serving clients. Messages on stopped brokers can only be
    /// counted afterward.
    fn count_messages(&self) -> Option<Step> {
        let serving =
            self.evidence.nodes.iter().find(|node| node.runs && !node.runs_without_metadata())?;
        let step = Step::reads(Verb::COUNT, "messages", format!("via {}", serving.pod))
            .action(count_queue_messages(serving.pod.clone()));
        Some(step)
    }

    fn all_ready(&self) -> Step {
        let size = self.state.size();
        let detail = format!("up to {}", format_duration(self.profile.timeouts.boot));
        Step::reads(Verb::WAIT_FOR, count(size, "broker"), detail)
            .listed()
            .wait(Condition::AllReady)
            .done(start::brokers_ready(size))
    }

    fn verify_brokers(&self) -> Step {
        let mut expected = ExpectedHealth::of(self.input.release);
        expected.any_password |= self.input.rotation.is_some();

        let detail = "checks membership, alarms and Erlang cookies";
        let step = if expected.any_password {
            Step::reads(Verb::CHECK, "cluster health", detail)
        } else {
            Step::reads(Verb::TEST, format!("the login as {}", expected.username), detail)
                .done(format!("The cluster is healthy, and `{}` can log in", expected.username))
        };
        step.id(health::STEP).action(VerifyHealth::new(expected))
    }

    fn verify_queues(&self) -> Step {
        Step::reads(Verb::CHECK, "all queues", "each must have a leader")
            .action(wait_for_queue_leaders(self.earliest_pod().to_owned()))
    }

    fn save_progress(&self) -> Step {
        // A replacement only gets this far once the old brokers are gone.
        let mut cut_off = self.cut_off_brokers();
        for broker in &mut cut_off {
            broker.is_gone |= self.input.strategy == Strategy::Replace;
        }

        let progress = RecoveryInProgress {
            strategy: self.input.strategy,
            details: self.details.clone(),
            stateful_set: SavedStatefulSet::new(&self.afterward),
            by_chart: self.uses_chart_value()
                || self.input.in_progress.is_some_and(|it| it.by_chart),
            copies: match self.input.in_progress {
                Some(earlier) => earlier.copies,
                None => self.wants_copies(),
            },
            is_serving: false,
            given_up_at: self.given_up_at(),
            cut_off,
        };

        Step::changes(
            Verb::RECORD,
            "the recovery",
            "in the journal, along with the final StatefulSet",
        )
        .id(SAVE_PROGRESS)
        .record(self.target, move |journal| {
            journal.recovery = Some(progress.clone());
        })
        .internal()
    }

    /// Goes back to ordered startup, which may be what protects the data at the next outage.
    fn restore_policy(&self) -> Option<Step> {
        if self.afterward == self.desired {
            return None;
        }

        let detail = "recreates the StatefulSet as OrderedReady; the pods keep running";
        let step = Step::changes(Verb::RESTORE, "ordered startup", detail);
        Some(statefulset::recreate(self.state, step, &[], &self.afterward))
    }

    fn delete_progress(&self) -> Step {
        Step::changes(Verb::CLEAR, "the recovery record", "")
            .record(self.target, |journal| {
                journal.recovery = None;
                journal.given_up.clear();
            })
            .internal()
    }

    /// Adds the actions that recreate the StatefulSet. Pods that are not ready are recreated too,
    /// except those for which `stays` is true.
    fn recreate_statefulset(
        &self,
        step: Step,
        manifest: &Value,
        stays: impl Fn(&BrokerPod) -> bool,
    ) -> Step {
        let recreated = self.pods_where(|pod| pod.state != PodState::Ready && !stays(pod));
        statefulset::recreate(self.state, step, &recreated, manifest)
    }
}

impl Recovery<'_> {
    /// The pod template of `desired`.
    fn pod_spec(&self) -> &PodSpec {
        &self.final_spec.template.spec
    }

    /// Whether an earlier run was interrupted.
    fn is_resumed(&self) -> bool {
        self.input.in_progress.is_some()
    }

    /// Whether an interrupted run left this StatefulSet field modified. `field` is a JSON pointer.
    fn has_earlier_run_changed(&self, field: &str) -> bool {
        let Some(live) = &self.state.stateful_set else { return false };
        self.is_resumed() && live.manifest.pointer(field) != self.desired.pointer(field)
    }

    /// Whether a partition would bring a pod back from an older template than it has now, and so
    /// perhaps on an older RabbitMQ version. A recreated StatefulSet only uses the newest template.
    fn would_revert_pods(&self) -> bool {
        let Some(set) = &self.state.stateful_set else { return false };
        self.state.pods.iter().any(|pod| {
            let next = set.next_revision_of(pod);
            next != set.revision.as_ref() && next != pod.revision.as_ref()
        })
    }

    /// The pod that starts first, or the lowest ordinal if all start together.
    fn earliest_pod(&self) -> &str {
        let mut pods = self.details.first.iter().chain(&self.names.pods);
        pods.find(|pod| !self.details.lost.contains(pod)).unwrap_or(&self.names.pods[0])
    }

    fn ordinal(&self, pod: &str) -> Option<usize> {
        self.names.pods.iter().position(|known| known == pod)
    }

    fn is_on_khepri(&self) -> bool {
        self.evidence.readings().any(|reading| reading.store == MetadataStore::Khepri)
    }

    /// Whether the broker that should continue alone is running but still counts the lost members.
    fn lacks_majority(&self) -> bool {
        let is_counted = |pod: &String| {
            self.evidence.known_as_member_by(pod).is_some_and(|peers| !peers.is_empty())
        };
        self.input.strategy == Strategy::KhepriStandalone
            && self.still_lost() == self.details.lost
            && self.details.lost.iter().all(is_counted)
    }

    fn fresh_reading(&self, pod: &str) -> Option<&BrokerReading> {
        self.input.readings.iter().find(|it| it.pod.name == pod)?.reading.as_ref().ok()
    }

    fn serves_clients(&self, pod: &str) -> bool {
        self.evidence.node(pod).is_some_and(|node| node.runs)
    }

    fn pods_where(&self, condition: impl Fn(&BrokerPod) -> bool) -> Vec<String> {
        self.state.pods.iter().filter(|pod| condition(pod)).map(|pod| pod.name.clone()).collect()
    }
}

/// The StatefulSet as it should be after the recovery.
fn desired_statefulset(input: &RecoveryInput<'_>) -> Result<Value, Failure> {
    let Some(set) = original_statefulset(input) else {
        return Err(uninstalled::refusal(input.state, input.evidence));
    };

    let mut set = repair_metadata::with_previous_image(input, set)?;
    set_replicas(&mut set, input.state.size());

    // A rollout to the survivors leaves this partition behind, and a new StatefulSet needs none.
    let has_own_gate = input.state.pod_spec().is_some_and(|pod| !pod.has_added_gate());
    let is_left_over = set["spec"]["updateStrategy"]["rollingUpdate"] == json!({"partition": 0});
    if is_left_over && has_own_gate && !input.state.journal.given_up.is_empty() {
        set["spec"]["updateStrategy"] = json!({"type": "RollingUpdate"});
    }
    Ok(set)
}

/// The StatefulSet as it was before any recovery changed it.
fn original_statefulset(input: &RecoveryInput<'_>) -> Option<Value> {
    // With the built-in chart, a deploy may have changed it since brokers were given up.
    let is_live_current = input.release.profile.chart == ChartRef::Builtin
        && !input.state.journal.given_up.is_empty()
        && input.state.pod_spec().is_some_and(PodSpec::has_start_gate);
    if let Some(earlier) = input.in_progress
        && earlier.stateful_set.has_template()
        && !is_live_current
    {
        return Some(earlier.stateful_set.manifest().clone());
    }
    if let Some(live) = &input.state.stateful_set {
        return Some(live.manifest.clone());
    }

    // An upgrade that was interrupted while recreating the StatefulSet saved a copy. Ignore it if
    // there are no pods, because an install will recreate the StatefulSet in that case.
    if input.state.pods.is_empty() {
        return None;
    }
    input.state.manifest()
}

/// Lets waiting brokers find each other, if the headless Service doesn't already.
pub(crate) fn publish(release: &Release, state: &ClusterState) -> Option<Step> {
    state.hides_not_ready_pods.then(|| start::publish_unready_pods(release))
}
