//! Plans a recovery strategy. The same plan finishes what an interrupted run has left. Pure.
//!
//! In the first half, the brokers that may have the newest data start, and all others are held back. In the second
//! half, the others join. If one of the first brokers already serves clients, only the second half is left to do.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Action, Condition, ExpectedHealth, Plan, Step, rotate};
use crate::chart::ResourceNames;
use crate::cluster::{ClusterState, Pod, PodState, StatefulSet};
use crate::credentials::UnfinishedRotation;
use crate::error::Failure;
use crate::profile::Release;
use crate::recovery::evidence::Evidence;
use crate::recovery::in_progress::{self, RecoveryInProgress, clear_note};
use crate::recovery::strategy::{Strategy, StrategyDetails};
use crate::tools::kubectl::objects::{self, pod::PodSpec, stateful_set};
use crate::tools::kubectl::{self, recovery};
use crate::tools::process::{self, StdinPart};
use crate::tools::target::Target;
use crate::tools::units::{format_brokers, format_duration};
use start_first::ForceBootMethod;

pub mod abandon;
mod backup_data;
mod hold_back;
mod join_others;
pub(crate) mod read_volumes;
mod repair_metadata;
pub mod repair_queues;
mod secrets;
pub mod start_first;
mod upgrade_lock;

/// The input of the planner.
pub struct RecoveryInput<'a> {
    pub verb: &'static str,
    pub release: &'a Release,
    pub state: &'a ClusterState,
    pub evidence: &'a Evidence,
    pub strategy: Strategy,
    pub way: &'a StrategyDetails,
    /// How a broker is made to load its own copy of the metadata.
    pub via: ForceBootMethod,
    /// Whether mqctl may create helper pods, which read and change the volumes.
    pub helper_pods: bool,
    /// The note of an interrupted run.
    pub noted: Option<&'a RecoveryInProgress>,
    /// Secrets that the pods refer to and that do not exist.
    pub missing_secrets: &'a [String],
    /// Secrets that the pods refer to and that a Helm revision within this recovery would delete.
    pub outgoing: &'a [String],
    pub rotation: Option<UnfinishedRotation>,
    /// The time limit for each wait.
    pub timeout: Duration,
}

/// What the steps are planned from.
struct Recovery<'a> {
    input: &'a RecoveryInput<'a>,
    target: &'a Target,
    names: &'a ResourceNames,
    /// The StatefulSet as it has to be at the end.
    desired: Value,
    /// The pod template of `desired`.
    pod_spec: PodSpec,
}

/// Plans one strategy, or the rest of an interrupted one.
///
/// # Errors
/// The StatefulSet is missing and no copy of it is saved; the version from before a refused upgrade is unknown; or the
/// brokers to hold back are not at one end of the ordinals.
pub fn recover(input: &RecoveryInput<'_>) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    let steps = recovery.steps()?;
    Ok(recovery.plan(steps))
}

fn desired(input: &RecoveryInput<'_>) -> Result<Value, Failure> {
    let live = input.state.stateful_set.as_ref().map(|set| set.manifest.clone());
    let noted = input.noted.map(|noted| noted.stateful_set.clone());
    // An upgrade that was interrupted while it recreated the StatefulSet has saved it here. Without pods the saved one
    // is not used: an installation then recreates the StatefulSet.
    let kept = input.state.evidence.as_ref().and_then(in_progress::saved_statefulset);
    let kept = kept.filter(|_| !input.state.pods.is_empty());
    let Some(set) = noted.or(live).or(kept) else {
        return Err(hold_back::missing_statefulset_error(input));
    };
    let mut set = with_previous_image(input, set)?;
    set["spec"]["podManagementPolicy"] = json!("Parallel");
    set["spec"]["replicas"] = json!(input.release.names.pods.len());
    if let Some(annotations) = set.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(kubectl::annotations::RECOVERY_ANNOTATION);
    }
    Ok(set)
}

/// Returns the StatefulSet with the image from before a refused upgrade. Brokers that run without their metadata still
/// have it.
fn with_previous_image(input: &RecoveryInput<'_>, set: Value) -> Result<Value, Failure> {
    let mut damaged = input.evidence.damaged();
    let pod = damaged.next().and_then(|node| input.state.pods.iter().find(|pod| pod.name == node.pod));
    match pod.and_then(|pod| pod.image.as_deref()) {
        Some(image) => Ok(repair_metadata::with_image(set, &input.release.target.container, image)),
        None if input.way.repair.is_some() => {
            repair_metadata::with_booted(set, input.state.secret_annotations.booted.as_deref(), &input.release.target)
        }
        None => Ok(set),
    }
}

/// Returns the step that makes the headless Service publish pods that are not ready, because waiting brokers must find
/// each other. The setting stays, as the next full shutdown needs it too.
pub(super) fn publish(release: &Release, state: &ClusterState) -> Option<Step> {
    let headless = release.names.headless_service();
    let title = format!("Service {headless}");
    state.hides_not_ready_pods.then(|| {
        Step::changes(&title, "publishes pods that are not ready, so that waiting brokers find each other")
            .run(recovery::publish_not_ready_addresses(&release.target, headless))
            .done(format!("{title} publishes pods that are not ready"))
    })
}

impl<'a> Recovery<'a> {
    fn new(input: &'a RecoveryInput<'a>) -> Result<Self, Failure> {
        let Release { names, target, .. } = input.release;
        let desired = desired(input)?;
        let pod_spec = objects::read::<stateful_set::StatefulSet>(&desired)?.spec.template.spec;
        Ok(Self { input, target, names, desired, pod_spec })
    }

    fn steps(&self) -> Result<Vec<Step>, Failure> {
        let mut steps: Vec<Step> = self.count().into_iter().chain(self.delete_failed_revision()).collect();
        steps.extend(self.restored_secrets()?);
        steps.extend(self.kept_secrets());
        steps.extend(match &self.input.way.repair {
            Some(repair) => self.disable_chart_force_boot(self.repair_metadata(repair)),
            None if self.input.way.first.is_empty() || self.cannot_hold_blank_back() => {
                self.remove_upgrade_locks()?.into_iter().chain(self.disable_chart_force_boot(self.together())).collect()
            }
            None => self.one_after_the_other()?,
        });
        steps.extend(self.verify());
        steps.extend(self.deleted_secrets());
        if self.input.noted.is_some() || steps.iter().any(|step| step.title == self.note_title()) {
            steps.push(self.forget_note());
        }
        if self.input.rotation == Some(UnfinishedRotation::PodsHaveNewPassword) {
            let pod = self.input.way.first.first().unwrap_or(&self.names.pods[0]);
            rotate::set_password_before_ready(&mut steps, self.input.release, pod);
        }
        Ok(steps)
    }

    /// Returns the step that counts the messages if a broker serves clients. The messages of stopped brokers can only
    /// be counted afterwards.
    fn count(&self) -> Option<Step> {
        let running = self.input.evidence.nodes.iter().find(|node| node.runs && !node.runs_without_metadata())?;
        let step = Step::reads("count messages", format!("through {}", running.pod));
        Some(step.action(Action::CountMessages(running.pod.clone())).done("messages counted"))
    }

    fn one_after_the_other(&self) -> Result<Vec<Step>, Failure> {
        let mut steps: Vec<Step> = self.published().into_iter().collect();
        if !self.input.way.first.iter().any(|pod| self.serves_clients(pod)) {
            steps.extend(self.copies());
            steps.push(self.note());
            steps.extend(self.hold_back()?);
            steps.extend(self.remove_upgrade_locks()?);
            steps.extend(self.start_first()?);
        } else if !self.still_lost().is_empty() {
            steps.push(self.note());
            steps.push(self.hold_back_lost_pods()?);
            steps.extend(self.remove_upgrade_locks()?);
        } else {
            steps.extend(self.remove_upgrade_locks()?);
        }
        steps.extend(self.start_others());
        Ok(steps)
    }

    /// Returns the steps that start all brokers together, and recreate pods that cannot start by themselves.
    fn together(&self) -> Vec<Step> {
        let mut steps: Vec<Step> = self.remove_leftover_force_load().into_iter().chain(self.published()).collect();
        let gate = self.input.state.pods_held_back.then(|| self.open_gate());
        match &self.input.state.stateful_set {
            Some(set) if set.parallel && !self.is_left_changed() => {
                steps.extend(gate.into_iter().chain(self.recreate_stuck_pods()));
                steps.extend((set.replicas < self.replicas()).then(|| self.start_all()));
            }
            // The pods must get rid of a leftover force boot before the gate lets them start.
            _ => steps.extend([self.note(), self.recreate_as_parallel()].into_iter().chain(gate)),
        }
        steps.push(self.all_ready());
        steps
    }

    /// Returns whether an earlier run has left a force boot or missing ordinals in the StatefulSet.
    fn is_left_changed(&self) -> bool {
        let other = |set: &StatefulSet, field: &str| set.manifest.pointer(field) != self.desired.pointer(field);
        let fields = ["/spec/template", "/spec/ordinals", "/spec/updateStrategy"];
        let live = self.input.state.stateful_set.as_ref();
        self.input.noted.is_some() && live.is_some_and(|set| fields.iter().any(|field| other(set, field)))
    }

    fn published(&self) -> Option<Step> {
        publish(self.input.release, self.input.state)
    }

    /// Returns the step that recreates pods that do not start by themselves. It recreates them together, so that none
    /// waits longer than the others.
    fn recreate_stuck_pods(&self) -> Option<Step> {
        // Brokers that could not find each other do not try again.
        let lost = |pod: &Pod| self.input.state.hides_not_ready_pods && matches!(pod.state, PodState::Booting(_));
        let pods = self.pods_where(|pod| pod.needs_recreation() || lost(pod) || self.is_locked(&pod.name));
        (!pods.is_empty()).then(|| {
            Step::changes(format!("recreate {}", pods.join(", ")), "ends their back-off; volumes stay")
                .run(recovery::delete_pods_and_wait(self.target, &pods))
                .done(format!("{} recreated", pods.join(", ")))
        })
    }

    fn start_all(&self) -> Step {
        Step::changes("start all brokers", "")
            .run(kubectl::scale(self.target, self.replicas()))
            .done("all brokers started")
    }

    fn ordinal(&self, pod: &str) -> Option<usize> {
        self.names.pods.iter().position(|known| known == pod)
    }

    fn serves_clients(&self, pod: &str) -> bool {
        self.input.evidence.nodes.iter().any(|node| node.pod == pod && node.runs)
    }

    fn replicas(&self) -> u32 {
        self.input.release.profile.replicas
    }

    fn all_ready(&self) -> Step {
        let detail = format!("up to {}", format_duration(self.input.timeout));
        Step::reads(format!("{} ready", format_brokers(self.replicas())), detail).wait(Condition::AllReady)
    }

    /// Returns the steps that ask the brokers and the queues whether the recovery has worked.
    fn verify(&self) -> [Step; 2] {
        let desired =
            ExpectedHealth { any_password: self.input.rotation.is_some(), ..ExpectedHealth::of(self.input.release) };
        let detail = "asks each broker for members, alarms and cookie";
        let login = if desired.any_password {
            Step::reads("all brokers agree", detail)
        } else {
            Step::reads(format!("login as {}", desired.username), detail)
                .done(format!("all brokers agree, logged in as {}", desired.username))
        };
        let login = login.action(Action::VerifyHealth(desired));
        let through = self.input.way.first.first().unwrap_or(&self.names.pods[0]).clone();
        let queues = Step::reads("a leader for every queue", "asks every queue")
            .done("all queues checked")
            .action(Action::WaitForQueueLeaders(through));
        [login, queues]
    }

    fn note_title(&self) -> String {
        format!("ConfigMap {}", self.names.evidence)
    }

    fn note(&self) -> Step {
        let (input, names) = (self.input, self.names);
        let noted = RecoveryInProgress {
            strategy: input.strategy,
            way: input.way.clone(),
            stateful_set: self.desired.clone(),
            by_chart: self.uses_chart_value(),
            copies: self.input.noted.map_or_else(|| self.wants_copies(), |noted| noted.copies),
        };
        let object = noted.object(&names.evidence, input.release.name());
        Step::changes(self.note_title(), "saves the progress and the final StatefulSet")
            .run(recovery::apply_note(&input.release.target, &object))
            .try_run(self.mark())
            .done(format!("progress saved in ConfigMap {}", names.evidence))
    }

    fn mark(&self) -> process::CommandSpec {
        recovery::annotate_recovery(self.target, &self.names.stateful_set, Some(self.input.strategy.word()))
    }

    fn forget_note(&self) -> Step {
        let (target, names) = (self.target, self.names);
        Step::changes("delete the saved progress", "")
            .run(recovery::annotate_recovery(target, &names.stateful_set, None))
            .run(recovery::apply_note(target, &clear_note(&names.evidence, &target.release)))
            .done("saved progress deleted")
    }

    /// Returns the step that recreates the StatefulSet as `Parallel`, because `podManagementPolicy` is immutable.
    fn recreate_as_parallel(&self) -> Step {
        let title = format!("StatefulSet {}", self.names.stateful_set);
        let step = Step::changes(&title, "recreated as Parallel, so that all pods start at once");
        let waits = |pod: &Pod| matches!(pod.state, PodState::Booting(_));
        // A waiting broker continues when the others start. Its pod must be recreated if it has a leftover force boot,
        // or if the broker cannot find the others any more.
        let must_go = self.is_left_changed() || self.input.state.hides_not_ready_pods;
        let stays = |pod: &Pod| waits(pod) && !must_go && !self.is_locked(&pod.name);
        self.recreate_statefulset(step, &self.desired, stays).done(format!("{title} is Parallel"))
    }

    /// Adds the actions that recreate the StatefulSet. Pods that are not ready are recreated too, except those for
    /// which `stays` is true.
    fn recreate_statefulset(&self, step: Step, manifest: &Value, stays: impl Fn(&Pod) -> bool) -> Step {
        let go = self.pods_where(|pod| pod.state != PodState::Ready && !stays(pod));
        let step = step.run(recovery::delete_statefulset_keep_pods(self.target, &self.names.stateful_set));
        self.delete_pods(step, &go).run(self.apply(manifest)).try_run(self.mark())
    }

    fn pods_where(&self, picks: impl Fn(&Pod) -> bool) -> Vec<String> {
        self.input.state.pods.iter().filter(|pod| picks(pod)).map(|pod| pod.name.clone()).collect()
    }

    fn delete_pods(&self, step: Step, pods: &[String]) -> Step {
        if pods.is_empty() { step } else { step.run(recovery::delete_pods_and_wait(self.target, pods)) }
    }

    /// Returns the command that applies the manifest as the field manager `helm`, so that the next Helm upgrade finds
    /// no conflict.
    fn apply(&self, manifest: &Value) -> process::CommandSpec {
        kubectl::reclaim_fields(self.target, vec![StdinPart::Text(manifest.to_string())])
    }

    /// Returns the line that the user has to add to the profile, so that the StatefulSet stays `Parallel`. mqctl does
    /// not change the profile itself.
    fn parallel_notice(&self) -> Option<String> {
        let (path, line) = (self.input.release.profile.path.display(), self.input.release.profile.parallel_setting());
        let text = format!("the StatefulSet is Parallel now; to keep it so, add to {path}\n    {line}");
        (!self.input.release.profile.is_parallel()).then_some(text)
    }

    fn plan(self, steps: Vec<Step>) -> Plan {
        let (input, name) = (self.input, &self.input.release.profile.name);
        let interruption = input.noted.map(|noted| interrupted(noted.strategy, input.strategy));
        let mut next_steps = vec![format!("{name} is back.   mqctl status {name}")];
        next_steps.extend(self.parallel_notice());
        next_steps.extend(self.backup_notice());
        let rotate = input.rotation.map(|_| format!("mqctl credentials rotate {name}"));
        next_steps.extend(rotate.iter().map(|rotate| format!("finish the rotation of the password: {rotate}")));
        let unfinished = "a rotation of the password is unfinished; after the recovery, run";
        Plan {
            summary: format!("{} ({})", input.verb, input.strategy.word()),
            warnings: interruption
                .into_iter()
                .chain(self.image_tag_warning())
                .chain(self.no_backup_warning())
                .chain(rotate.map(|rotate| format!("{unfinished}: {rotate}")))
                .collect(),
            next_steps,
            timeout: input.timeout,
            ..Plan::new(input.verb, input.release, input.state, steps)
        }
    }
}

fn interrupted(earlier: Strategy, now: Strategy) -> String {
    let earlier_one = format!("an earlier {} was interrupted", earlier.word());
    if earlier == now {
        format!("{earlier_one}: this finishes it; another `--strategy` replaces it, and `--abandon` reverts it")
    } else {
        format!("{earlier_one}: this replaces it")
    }
}
