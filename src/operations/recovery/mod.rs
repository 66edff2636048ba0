//! Plans a recovery strategy. The same plan finishes what an interrupted run has left.
//!
//! In the first half, the brokers that may have the newest data start, and all others are held
//! back. In the second half, the others join. If one of the first brokers already serves clients,
//! only the second half is left to do.

use std::time::Duration;

use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::diagnosis::evidence::broker_reading::MetadataStore;
use crate::diagnosis::evidence::{BrokerEvidence, Evidence};
use crate::diagnosis::strategy::{Strategy, StrategyDetails};
use crate::engine::health::{self, VerifyHealth};
use crate::engine::{Condition, ExpectedHealth, Plan, Step, StepId};
use crate::error::Failure;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::{self, stateful_set};
use crate::kube::recovery;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::UnfinishedRotation;
use crate::live::journal::{RecoveryInProgress, SavedStatefulSet};
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::operations::brokers::statefulset;
use crate::operations::credentials::rotate;
use crate::profile::{Profile, Release};
use crate::system::units::{count, format_duration};
use crate::text::{Text, mqctl, text};
use queues::check::{CountQueueMessages, WaitForQueueLeaders};
use queues::repair::RestoreMembers;
use start_first::ForceBootMethod;
use std::collections::BTreeMap;

pub mod abandon;
mod backup_data;
mod hold_back;
mod join_others;
pub(crate) mod outage;
pub(crate) mod profile_line;
pub mod queues;
mod repair_metadata;
mod repair_volumes;
pub mod replace;
pub(crate) mod run;
pub(crate) mod save_evidence;
mod secrets;
pub(crate) mod selection;
pub mod start_first;
mod start_together;
pub(crate) mod volume_reader;

const SAVE_PROGRESS: StepId = StepId("save the progress");

pub struct RecoveryInput<'a> {
    /// The name of the command: `recover` or `force-boot`.
    pub command: &'static str,
    pub release: &'a Release,
    pub state: &'a Live,
    pub evidence: &'a Evidence,
    pub strategy: Strategy,
    pub details: &'a StrategyDetails,
    pub force_boot_method: ForceBootMethod,
    /// Whether mqctl may create helper pods, which read and change the volumes.
    pub helper_pods: bool,
    /// The note of an interrupted run.
    pub in_progress: Option<&'a RecoveryInProgress>,
    /// Secrets that the pods refer to and that do not exist.
    pub missing_secrets: &'a [String],
    /// Secrets that the pods refer to and that a Helm revision within this recovery would delete.
    pub outgoing: &'a [String],
    pub rotation: Option<UnfinishedRotation>,
    /// The time limit for each wait.
    pub timeout: Duration,
}

/// What the steps are planned from: the input, and shortcuts to the parts that most steps need.
struct Recovery<'a> {
    input: &'a RecoveryInput<'a>,
    profile: &'a Profile,
    target: &'a Target,
    names: &'a ResourceNames,
    state: &'a Live,
    evidence: &'a Evidence,
    details: &'a StrategyDetails,
    /// The StatefulSet as it has to be at the end.
    desired: Value,
    /// The pod template of `desired`.
    pod_spec: PodSpec,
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

impl<'a> Recovery<'a> {
    fn new(input: &'a RecoveryInput<'a>) -> Result<Self, Failure> {
        let Release { profile, target, names } = input.release;
        let RecoveryInput { state, evidence, details, .. } = *input;
        let desired = desired_statefulset(input)?;
        let pod_spec = objects::read::<stateful_set::StatefulSet>(&desired)?.spec.template.spec;
        Ok(Self { input, profile, target, names, state, evidence, details, desired, pod_spec })
    }

    fn steps(&self) -> Result<Vec<Step>, Failure> {
        // Prepare.
        let mut steps = Vec::new();
        steps.extend(self.count_messages());
        steps.extend(self.delete_failed_revision());
        steps.extend(self.restore_secrets()?);
        steps.extend(self.keep_outgoing_secrets());

        // Start the brokers.
        if let Some(repair) = &self.details.repair {
            steps.extend(self.repair_metadata(repair));
            steps.extend(self.disable_chart_force_boot());
        } else if self.details.first.is_empty() || self.cannot_hold_blank_back() {
            steps.extend(self.repair_volumes()?);
            steps.extend(self.start_together());
            steps.extend(self.disable_chart_force_boot());
        } else {
            steps.extend(self.first_half()?);
            steps.extend(self.start_others());
        }

        // Check the result and clean up.
        if !self.details.lost.is_empty() || self.evidence.nodes.iter().any(BrokerEvidence::is_blank)
        {
            steps.push(RestoreMembers::step(self.input.release, self.state, BTreeMap::new()));
        }
        steps.push(self.verify_brokers());
        steps.push(self.verify_queues());
        steps.extend(self.delete_outgoing_secrets());
        if self.is_resumed() || steps.iter().any(|step| step.is(SAVE_PROGRESS)) {
            steps.push(self.delete_progress());
        }

        if self.input.rotation == Some(UnfinishedRotation::PodsHaveNewPassword) {
            let pod = self.earliest_pod();
            rotate::planner::set_password_before_ready(&mut steps, self.input.release, pod);
        }
        Ok(steps)
    }

    /// What is left to do until the first brokers serve clients and the others are held back.
    fn first_half(&self) -> Result<Vec<Step>, Failure> {
        let mut steps = Vec::new();
        steps.extend(publish(self.input.release, self.state));

        if self.details.first.iter().any(|pod| self.serves_clients(pod)) {
            if !self.still_lost().is_empty() {
                steps.push(self.save_progress());
                steps.push(self.hold_back_lost_pods());
                steps.extend(self.lacks_majority().then(|| self.boot_standalone()));
            }
            steps.extend(self.repair_volumes()?);
        } else {
            steps.extend(self.copy_folders());
            steps.push(self.save_progress());
            steps.extend(self.hold_back()?);
            steps.extend(self.repair_volumes()?);
            steps.extend(self.start_first()?);
        }
        Ok(steps)
    }

    fn into_plan(self, steps: Vec<Step>) -> Plan {
        let RecoveryInput { command, release, strategy, timeout, .. } = *self.input;
        let name = &self.profile.name;

        let mut warnings: Vec<Text> = Vec::new();
        warnings.extend(self.interruption_warning());
        warnings.extend(self.image_tag_warning());
        warnings.extend(self.no_backup_warning());

        let mut next_steps = vec![text![name, " is back.   ", mqctl!["status", name]]];
        next_steps.extend(self.backup_notice());

        if self.input.rotation.is_some() {
            let rotate = mqctl!["credentials", "rotate", name];
            warnings.push(text![
                "a rotation of the password is unfinished; after the recovery, run: ",
                rotate.clone()
            ]);
            next_steps.push(text!["finish the rotation of the password: ", rotate]);
        }

        Plan {
            summary: format!("{command} ({})", strategy.word()),
            warnings,
            next_steps,
            timeout,
            ..Plan::new(command, release, self.state, steps)
        }
    }

    fn interruption_warning(&self) -> Option<Text> {
        let earlier = self.input.in_progress?.strategy;
        let effect = if earlier == self.input.strategy {
            "this finishes it; another `--strategy` replaces it, and `mqctl abandon` reverts it"
        } else {
            "this replaces it"
        };
        Some(format!("an earlier {} was interrupted: {effect}", earlier.word()).into())
    }
}

/// The steps and actions that all strategies share.
impl Recovery<'_> {
    /// Counts the messages if a broker serves clients. The messages of stopped brokers can only be
    /// counted afterwards.
    fn count_messages(&self) -> Option<Step> {
        let serving =
            self.evidence.nodes.iter().find(|node| node.runs && !node.runs_without_metadata())?;
        let step = Step::reads("count messages", format!("through {}", serving.pod))
            .action(CountQueueMessages { pod: serving.pod.clone() })
            .done("messages counted");
        Some(step)
    }

    fn all_ready(&self) -> Step {
        let title = format!("{} ready", count(self.state.size(), "broker"));
        let detail = format!("up to {}", format_duration(self.input.timeout));
        Step::reads(title, detail).wait(Condition::AllReady)
    }

    fn verify_brokers(&self) -> Step {
        let mut expected = ExpectedHealth::of(self.input.release);
        expected.any_password |= self.input.rotation.is_some();

        let detail = "asks each broker for members, alarms and cookie";
        let step = if expected.any_password {
            Step::reads("all brokers agree", detail)
        } else {
            Step::reads(format!("login as {}", expected.username), detail)
                .done(format!("all brokers agree, logged in as {}", expected.username))
        };
        step.id(health::STEP).action(VerifyHealth(expected))
    }

    fn verify_queues(&self) -> Step {
        Step::reads("a leader for every queue", "asks every queue")
            .action(WaitForQueueLeaders { pod: self.earliest_pod().to_owned() })
            .done("all queues checked")
    }

    fn save_progress(&self) -> Step {
        let progress = RecoveryInProgress {
            strategy: self.input.strategy,
            details: self.details.clone(),
            stateful_set: SavedStatefulSet::new(&self.desired),
            by_chart: self.uses_chart_value(),
            copies: match self.input.in_progress {
                Some(earlier) => earlier.copies,
                None => self.wants_copies(),
            },
        };

        Step::changes("save the progress", "with the final StatefulSet, in the journal")
            .id(SAVE_PROGRESS)
            .record(self.target, move |journal| {
                journal.recovery = Some(progress.clone());
            })
            .done("progress saved in the journal")
    }

    fn delete_progress(&self) -> Step {
        Step::changes("delete the saved progress", "")
            .record(self.target, |journal| journal.recovery = None)
            .done("saved progress deleted")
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

/// Questions about the input.
impl Recovery<'_> {
    /// Whether an earlier run was interrupted.
    fn is_resumed(&self) -> bool {
        self.input.in_progress.is_some()
    }

    /// Whether an interrupted run has left this field of the StatefulSet changed. `field` is a JSON
    /// pointer.
    fn has_earlier_run_changed(&self, field: &str) -> bool {
        let Some(live) = &self.state.stateful_set else { return false };
        self.is_resumed() && live.manifest.pointer(field) != self.desired.pointer(field)
    }

    /// The pod that starts first, or the lowest ordinal if all start together.
    fn earliest_pod(&self) -> &str {
        self.details.first.first().unwrap_or(&self.names.pods[0])
    }

    fn ordinal(&self, pod: &str) -> Option<usize> {
        self.names.pods.iter().position(|known| known == pod)
    }

    fn is_on_khepri(&self) -> bool {
        self.evidence.readings().any(|reading| reading.store == MetadataStore::Khepri)
    }

    /// Whether the broker that is to continue alone runs, but still counts the lost members.
    fn lacks_majority(&self) -> bool {
        let is_counted = |pod: &String| {
            self.evidence.known_as_member_by(pod).is_some_and(|peers| !peers.is_empty())
        };
        self.input.strategy == Strategy::KhepriStandalone
            && self.still_lost() == self.details.lost
            && self.details.lost.iter().all(is_counted)
    }

    fn serves_clients(&self, pod: &str) -> bool {
        self.evidence.node(pod).is_some_and(|node| node.runs)
    }

    fn pods_where(&self, condition: impl Fn(&BrokerPod) -> bool) -> Vec<String> {
        self.state.pods.iter().filter(|pod| condition(pod)).map(|pod| pod.name.clone()).collect()
    }
}

/// The StatefulSet as it has to be after the recovery.
fn desired_statefulset(input: &RecoveryInput<'_>) -> Result<Value, Failure> {
    let Some(set) = original_statefulset(input) else {
        return Err(hold_back::missing_statefulset_error(input));
    };

    let mut set = repair_metadata::with_previous_image(input, set)?;
    if input.strategy != Strategy::Replace {
        set["spec"]["podManagementPolicy"] = json!("Parallel");
    }
    set["spec"]["replicas"] = json!(input.state.size());
    Ok(set)
}

/// The StatefulSet as it was before any recovery changed it.
fn original_statefulset(input: &RecoveryInput<'_>) -> Option<Value> {
    if let Some(earlier) = input.in_progress {
        return Some(earlier.stateful_set.manifest().clone());
    }
    if let Some(live) = &input.state.stateful_set {
        return Some(live.manifest.clone());
    }

    // An upgrade that was interrupted while it recreated the StatefulSet has saved it. Without pods
    // the saved one is not used: an installation then recreates the StatefulSet.
    if input.state.pods.is_empty() {
        return None;
    }
    input.state.manifest()
}

/// Returns the step that makes the headless Service publish pods that are not ready, because
/// waiting brokers must find each other. The setting stays, as the next full shutdown needs it too.
pub(crate) fn publish(release: &Release, state: &ClusterState) -> Option<Step> {
    if !state.hides_not_ready_pods {
        return None;
    }

    let headless = release.names.headless_service();
    let detail = "publishes pods that are not ready, so that waiting brokers find each other";
    let step = Step::changes(format!("Service {headless}"), detail)
        .run(recovery::publish_not_ready_addresses(&release.target, headless))
        .done(format!("Service {headless} publishes pods that are not ready"));
    Some(step)
}
