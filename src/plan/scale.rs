//! The steps that an installation or an upgrade needs if the number of brokers changes. RabbitMQ gives existing queues
//! no member on a new broker, and a broker whose pod is scaled away stays a member of the cluster. Pure.

use std::path::PathBuf;

use super::drift::DriftKind;
use super::preconditions::{deletes_volumes, refusal, unread_queues};
use super::release_change::ReleaseChange;
use super::{Action, Condition, Plan, Step, delete, distribution, operator, upgrade};
use crate::cluster::{ClusterState, Pod};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::Release;
use crate::recovery::queue_faults::{self, QueueFault};
use crate::terminal::shell;
use crate::tools::rabbitmq::inventory::ClusterInventory;
use crate::tools::rabbitmq::membership::{self, Placement};
use crate::tools::rabbitmq::pod_of;
use crate::tools::rabbitmq::queues::{ClusterQueues, Queue, QueueState, QueueType};
use crate::tools::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::tools::units::{format_brokers, named, show_messages, show_queues};

/// What mqctl reads in addition if the StatefulSet has another number of brokers than the profile.
pub(crate) struct ScaleInput<'a> {
    /// The release with the desired number of brokers.
    pub(crate) release: &'a Release,
    /// The number of replicas that the StatefulSet has now.
    pub(crate) live: u32,
    /// If brokers leave, it also contains the pods and volumes beyond the desired number.
    pub(crate) state: &'a ClusterState,
    /// The answer of the first broker, or why it gave none.
    pub(crate) queues: Result<ClusterQueues, String>,
    /// The messages of each queue. They are counted only if brokers leave.
    pub(crate) inventory: Option<ClusterInventory>,
    /// The file for the definitions, if queues are lost.
    pub(crate) backup: PathBuf,
}

/// Returns the replicas of the StatefulSet if the change needs a `ScaleInput`. Brokers that are all stopped have no
/// queues to read.
pub(crate) fn live_replicas(change: &ReleaseChange<'_>) -> Option<u32> {
    let live = change.state.stateful_set.as_ref()?.replicas;
    let is_asked_for = change.scaled() || change.opt_ins.scale;
    (is_asked_for && live > 0 && !change.opt_ins.without_chart).then_some(live)
}

/// Refuses a change that the cluster is not ready for.
///
/// # Errors
/// The version changes too, a broker that has to leave cannot be reached, volumes would be deleted, or brokers leave
/// and the queues are unknown or do not run.
pub(crate) fn check(change: &ReleaseChange<'_>, input: &ScaleInput<'_>) -> Result<(), Failure> {
    let Release { profile, target, names } = input.release;
    let unreachable = || input.unreachable_member(input.queues.as_ref().ok()?);
    if let Some(failure) = more_than_scaling(change, input).or_else(unreachable) {
        return Err(failure);
    }
    if !input.removes_brokers() {
        return Ok(());
    }

    if let Some(failure) =
        input.state.stateful_set.as_ref().and_then(|set| deletes_volumes(target, set, &["whenScaled"]))
    {
        return Err(failure);
    }

    let cluster = input.queues.as_ref().map_err(|reason| unread_queues(profile, reason))?;
    let is_stuck = |queue: &&Queue| is_replicated(queue) && queue.state() != QueueState::Running;
    let stuck: Vec<String> = cluster.queues.iter().filter(is_stuck).map(|queue| format!("`{queue}`")).collect();
    let text = match names.pods.iter().find(|pod| !has(&cluster.running, pod)) {
        Some(pod) => format!("`{pod}` does not run in the cluster, so it cannot take over queues"),
        None if stuck.is_empty() => return Ok(()),
        None => format!("the members of {} without a leader cannot move: {}", show_queues(stuck.len()), named(&stuck)),
    };
    Err(refusal(ErrorCode::NotWhole, &text).hint(format!("mqctl doctor {}", profile.name)))
}

/// Refuses to add or remove brokers together with a change that needs all of them, or stops all of them.
fn more_than_scaling(change: &ReleaseChange<'_>, input: &ScaleInput<'_>) -> Option<Failure> {
    let profile = &change.release.profile;
    // An interrupted shutdown leaves fewer replicas too. Its brokers are members already, and the change must go on.
    let has_fewer_members =
        input.queues.as_ref().is_ok_and(|cluster| cluster.brokers.len() < input.release.names.pods.len());
    let adds_brokers =
        input.live < profile.replicas && has_fewer_members && !distribution::tolerates_missing_brokers(change);
    let changes_all_brokers = change.state.is_other_series(&profile.image.tag) || distribution::needs_shutdown(change);
    if !changes_all_brokers || !(adds_brokers || input.removes_brokers()) {
        return None;
    }

    let text =
        "besides the number of brokers, the profile also changes the version of RabbitMQ, or TLS between brokers";
    let hint = if change.opt_ins.scale {
        format!("mqctl upgrade {}   # with the current `replicas`; then the same command again", profile.name)
    } else {
        format!("replicas: {}   # in the profile; change the number in an upgrade of its own", input.live)
    };
    Some(refusal(ErrorCode::NotWhole, text).hint(hint))
}

/// Adds the steps for queue members and for leaving brokers to the plan that applies the profile with Helm.
pub(crate) fn add_to(plan: &mut Plan, change: &ReleaseChange<'_>, input: Option<&ScaleInput<'_>>) {
    match input.filter(|input| input.removes_brokers()) {
        Some(input) => {
            let steps = input.remove_brokers().into_iter().chain(plan.steps.drain(..)).collect();
            plan.steps = operator::add_steps(input.release, input.state, steps);
            plan.warnings.extend(input.leaving().filter_map(|(_, pod)| input.loss_warning(&pod)));
        }
        None => add_members(plan, change, input),
    }

    let Some(input) = input else { return };
    let desired = input.release.profile.replicas;
    if input.live != desired {
        plan.summary = format!("from {} to {}", input.live, format_brokers(desired));
    }
    plan.notes.drift.retain(|difference| difference.kind != DriftKind::Replicas);
    plan.next_steps.extend(input.what_remains());
}

/// Adds the step that gives queues their members, right after the login has shown that the brokers are one cluster.
fn add_members(plan: &mut Plan, change: &ReleaseChange<'_>, input: Option<&ScaleInput<'_>>) {
    let misplaced = input.and_then(ScaleInput::misplaced);
    let step = if has_joining_brokers(change) || (change.opt_ins.scale && misplaced != Some(0)) {
        place_members(change.release, "add", misplaced)
    } else if may_lack_members(change) {
        add_missing_members(change.release)
    } else {
        return;
    };

    let is_login = |step: &Step| step.actions.iter().any(|action| matches!(action, Action::VerifyHealth(_)));
    let position = plan.steps.iter().position(is_login).map_or(plan.steps.len(), |login| login + 1);
    plan.steps.insert(position, step);
}

/// Returns whether the profile has brokers that are no members of the running cluster yet. After an interruption, the
/// StatefulSet may have their pods already.
fn has_joining_brokers(change: &ReleaseChange<'_>) -> bool {
    let answers = change.answers().filter_map(|(_, answer)| answer.as_ref().ok());
    let members = answers.filter(|answer| answer.running == Some(true)).filter_map(|answer| answer.members.as_ref());
    members.map(Vec::len).max().is_some_and(|members| members < change.release.names.pods.len())
}

/// Returns whether a queue has fewer members than the cluster should give it. If brokers start on existing volumes, the
/// queues are unknown until then, and may come from a smaller cluster.
fn may_lack_members(change: &ReleaseChange<'_>) -> bool {
    let Release { profile, names, .. } = change.release;
    if profile.replicas == 1 || change.awaits_chart() || change.opt_ins.replaces_release {
        return false;
    }

    let starts_brokers = match &change.state.stateful_set {
        Some(set) => set.replicas < profile.replicas,
        None => change.state.pods.is_empty() && !change.state.claims.is_empty(),
    };
    let reports = change.answers().filter_map(|(_, answer)| answer.as_ref().ok()?.queue_report.as_ref());
    let mut clusters = reports.filter_map(|report| report.impaired.as_ref());
    starts_brokers
        || clusters.any(|cluster| queue_faults::find(cluster, &names.pods).iter().any(QueueFault::is_too_small))
}

/// `misplaced` is the number of queues that need other members, if it is known.
fn place_members(release: &Release, verb: &str, misplaced: Option<usize>) -> Step {
    let Release { profile, target, names } = release;
    let count = misplaced.map_or_else(String::new, |count| format!("{} to change; ", show_queues(count)));
    let call = membership::place_members(target, &names.pods[0], profile.replicas, Placement::AllQueues);

    Step::changes(format!("{verb} queue members"), format!("{count}quorum queues and streams get one on each broker"))
        .wait(Condition::Succeeds(call))
        .done(format!("queue members are on {}", format_brokers(profile.replicas)))
}

/// Without a new broker, a queue that was declared with few members stays as it is.
fn add_missing_members(release: &Release) -> Step {
    let Release { profile, target, names } = release;
    let call = membership::place_members(target, &names.pods[0], profile.replicas, Placement::QueuesWithTooFewMembers);

    Step::changes("add queue members", "to quorum queues and streams that have too few")
        .wait(Condition::Succeeds(call))
        .done("no queue has too few members")
}

fn has(brokers: &[String], pod: &str) -> bool {
    brokers.iter().any(|broker| pod_of(broker) == pod)
}

fn is_replicated(queue: &Queue) -> bool {
    queue.kind != QueueType::Classic
}

impl ScaleInput<'_> {
    fn removes_brokers(&self) -> bool {
        self.live > self.release.profile.replicas
    }

    /// Returns the ordinals and pods of the brokers that leave, the highest first.
    fn leaving(&self) -> impl Iterator<Item = (u32, String)> {
        let ordinals = (self.release.profile.replicas..self.live).rev();
        ordinals.map(|ordinal| (ordinal, format!("{}-{ordinal}", self.release.names.stateful_set)))
    }

    fn all_queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.iter().flat_map(|cluster| &cluster.queues)
    }

    fn runs(&self, pod: &str) -> bool {
        self.state.running().any(|running| running == pod)
    }

    /// Refuses to remove a member whose container does not run. Only its own broker can hand over its queues and
    /// prepare its volume.
    fn unreachable_member(&self, cluster: &ClusterQueues) -> Option<Failure> {
        let Release { profile, names, .. } = self.release;
        let pods = cluster.brokers.iter().map(|broker| pod_of(broker));
        let pods = pods.filter(|pod| names.is_broker_pod(pod) && !names.pods.contains(pod));
        let pod = pods.filter(|pod| !self.runs(pod) || self.leaving().all(|(_, leaves)| leaves != *pod)).max()?;
        let size = Pod::missing(&pod).ordinal()? + 1;
        let text = format!("`{pod}` is a member of the cluster and must run to leave it");
        let hint = if size > self.live as usize {
            format!("mqctl scale {} {size}   # starts it; then the same command again", profile.name)
        } else {
            format!("mqctl doctor {}", profile.name)
        };
        Some(refusal(ErrorCode::FewerNodes, &text).hint(hint))
    }

    /// Returns how many quorum queues and streams need other members; `None` if the queues are unknown.
    fn misplaced(&self) -> Option<usize> {
        let pods = &self.release.names.pods;
        let is_placed = |members: &[String]| members.len() == pods.len() && pods.iter().all(|pod| has(members, pod));
        let misplaced = self.all_queues().filter(|queue| is_replicated(queue) && !is_placed(&queue.members));
        self.queues.is_ok().then(|| misplaced.count())
    }

    fn remove_brokers(&self) -> Vec<Step> {
        let Release { target, names, .. } = self.release;
        let backup = self.loses_queues().then(|| upgrade::backup_step(target, &names.pods[0], self.backup.clone()));
        let mut steps: Vec<Step> =
            backup.into_iter().chain([place_members(self.release, "move", self.misplaced())]).collect();
        let waits = self.state.pod_spec().is_some_and(|pod| delete::waits_for_quorum(target, pod));
        for (ordinal, pod) in self.leaving() {
            steps.extend(self.forget(&pod));
            steps.push(Step { detail: "keeps its volume".to_owned(), ..delete::stop_one(target, ordinal, waits) });
        }
        steps
    }

    /// Returns the step that takes a broker out of the cluster. A pod that has never joined and does not run needs none.
    fn forget(&self, pod: &str) -> Option<Step> {
        let Release { target, names, .. } = self.release;
        let brokers = &self.queues.as_ref().ok().filter(|_| self.runs(pod))?.brokers;
        let peer = brokers.iter().find(|broker| pod_of(broker) == names.pods[0])?;
        let (title, lost) = (format!("forget {pod}"), self.classic_queues(pod));
        let step = if lost.is_empty() {
            Step::changes(title, "stops the broker, which then has no queues")
        } else {
            let notes = lost.iter().map(|queue| format!("- {}", self.with_messages(queue))).collect();
            Step::destroys(title, format!("with {}", super::count(lost.len(), "classic queue"))).notes(notes)
        };
        Some(step.run(membership::leave(target, pod, peer, &lost)).done(format!("{pod} forgotten")))
    }

    fn classic_queues(&self, pod: &str) -> Vec<&Queue> {
        self.all_queues().filter(|queue| !is_replicated(queue) && has(&queue.members, pod)).collect()
    }

    fn loses_queues(&self) -> bool {
        self.leaving().any(|(_, pod)| !self.classic_queues(&pod).is_empty())
    }

    /// Returns a text such as `` `orders` (12 messages) ``.
    fn with_messages(&self, queue: &Queue) -> String {
        let mut all = self.inventory.iter().flat_map(|inventory| &inventory.queues);
        let messages = all.find(|counted| counted.names() == queue.names()).and_then(Queue::messages);
        format!("`{queue}` ({})", messages.map_or_else(|| "messages unknown".to_owned(), show_messages))
    }

    fn loss_warning(&self, pod: &str) -> Option<String> {
        let lost: Vec<String> = self.classic_queues(pod).iter().map(|queue| self.with_messages(queue)).collect();
        (!lost.is_empty()).then(|| format!("classic queues cannot move, and are lost with {pod}: {}", named(&lost)))
    }

    /// Returns the lines about kept volumes, lost queues, and settings that brokers read only at their start.
    fn what_remains(&self) -> Vec<String> {
        let Release { profile, names, .. } = self.release;
        let (name, mut lines) = (&profile.name, Vec::new());
        let claims = self.state.claims.iter().map(|claim| claim.metadata.name.as_str());
        let kept: Vec<&str> = claims.filter(|claim| !names.pods.iter().any(|pod| claim.ends_with(pod))).collect();
        if !kept.is_empty() {
            lines.push(format!("kept volumes: {}", kept.join(", ")));
        }
        if self.loses_queues() {
            let file = shell::quote(&self.backup.display().to_string()).into_owned();
            lines.push(format!("declare the lost queues again, empty: mqctl definitions import {name} --file {file}"));
        }
        let may_use_mnesia = Series::parse(&profile.image.tag).is_some_and(|series| series <= LAST_WITH_MNESIA);
        if profile.uses_embedded_chart() && may_use_mnesia && (self.live < 3) != (profile.replicas < 3) {
            lines.push("running brokers use the new `cluster_partition_handling` after their next restart".to_owned());
        }
        lines
    }
}
