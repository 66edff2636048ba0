//! The steps that an install or upgrade needs when the broker count changes. RabbitMQ doesn't
//! extend existing queues to a new broker, and a broker remains a cluster member after a scale-down
//! removes its pod.

use std::path::PathBuf;

use super::carry::Carrying;
use super::distribution;
use crate::diagnosis::forecast::drift::DriftKind;
use crate::diagnosis::health::queue_faults::{self, QueueFault};
use crate::engine::{Danger, Loss, Plan, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::Live;
use crate::live::refusals::{refusal, unreadable_queues};
use crate::live::state::BrokerPod;
use crate::operations::brokers::shutdown;
use crate::operations::definitions::backup;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::operations::recreation::unfinished;
use crate::profile::Release;
use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::membership::{self, Placement};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueState, QueueType};
use crate::rabbitmq::recreation::Origin;
use crate::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::text::plurals::{count, named};
use crate::text::{Style, Text, mqctl, text};

/// The extra state that mqctl reads when the StatefulSet's replica count differs from the
/// profile's.
pub(crate) struct ScaleInput<'a> {
    /// The release with the desired number of brokers.
    pub(crate) release: &'a Release,
    /// The StatefulSet's current replica count.
    pub(crate) live: u32,
    pub(crate) state: &'a Live,
    /// The first broker's response, or the reason there was none.
    pub(crate) queues: Result<ClusterQueues, String>,
    /// The message count for each queue. Only fetched if queues will be lost.
    pub(crate) inventory: Option<ClusterInventory>,
    /// What becomes of the removed brokers' classic queues.
    pub(crate) carrying: Carrying,
    /// Where to save the definitions if queues will be moved or lost.
    pub(crate) backup: PathBuf,
}

/// The StatefulSet's replica count, if the change needs a `ScaleInput`. A stopped cluster has no
/// queues to read.
pub(crate) fn live_replicas(request: &ChangeRequest<'_>) -> Option<u32> {
    let live = request.state.stateful_set.as_ref()?.replicas;

    // If `kubectl scale` got there first, the removed brokers are still members.
    let lowers_replicas = request.state.deployed_size() > Some(request.release.profile.replicas);
    let is_scaling = request.changes_replicas() || lowers_replicas;
    (is_scaling && live > 0 && !request.opt_ins.without_chart).then_some(live)
}

/// Refuses a change that the cluster isn't ready for.
///
/// # Errors
/// The version is changing too, a broker that has to leave is unreachable, or the queues are
/// unknown or down during a scale-down.
pub(crate) fn check(request: &ChangeRequest<'_>, input: &ScaleInput<'_>) -> Result<(), Failure> {
    require_only_scaling(request, input)?;
    if let Some(failure) = input.unreachable_member() {
        return Err(failure);
    }
    if !input.removes_brokers() {
        return Ok(());
    }
    input.require_movable_queues()
}

/// Refuses to combine scaling with a change that needs all brokers, or that stops all of them.
fn require_only_scaling(
    request: &ChangeRequest<'_>,
    input: &ScaleInput<'_>,
) -> Result<(), Failure> {
    let Release { profile, names, .. } = request.release;

    // An interrupted shutdown also leaves fewer replicas. But those brokers are already members,
    // and the change has to continue.
    let has_fewer_members =
        input.queues.as_ref().is_ok_and(|cluster| cluster.brokers.len() < names.pods.len());
    let adds_brokers = input.live < profile.replicas
        && has_fewer_members
        && !distribution::tolerates_missing_brokers(request);
    let changes_all_brokers =
        request.state.is_other_series(&profile.image.tag) || distribution::needs_shutdown(request);
    if !changes_all_brokers || !(adds_brokers || input.removes_brokers()) {
        return Ok(());
    }

    let message = "cannot change the number of brokers together with the RabbitMQ version or TLS \
         between brokers";
    let hint = Text::setting(format!("replicas: {}", input.live))
        .comment("in the profile; scale in a separate upgrade");
    Err(refusal(ErrorCode::NotWhole, message).hint(hint))
}

/// Finishes moving the queues of an interrupted scale-down, even if the profile no longer asks for
/// one, because clients may be kept out until then.
pub(crate) fn finish_carrying(
    change: &ReleaseChange<'_>,
    input: Option<&ScaleInput<'_>>,
) -> Option<Step> {
    if let Some(input) = input.filter(|input| input.removes_brokers()) {
        return input.carrying.finish_step(change.state);
    }

    let left = change.statuses().find_map(|status| status.serving.as_ref()?.recreation.as_ref())?;
    (left.origin == Origin::ScaleDown).then(|| unfinished::finish(change.state, left, Vec::new()))
}

/// The step that gives queues a member on each broker, if any might be missing.
pub(crate) fn add_members(
    change: &ReleaseChange<'_>,
    input: Option<&ScaleInput<'_>>,
) -> Option<Step> {
    if input.is_some_and(ScaleInput::removes_brokers) {
        return None;
    }

    let misplaced = input.and_then(ScaleInput::count_misplaced);
    if has_joining_brokers(change) || (places_members(change) && resumes_scaling(change)) {
        Some(place_members(change.release, Verb::ADD, misplaced))
    } else if may_lack_members(change) {
        Some(add_missing_members(change.release))
    } else {
        None
    }
}

/// Whether the profile includes brokers that haven't joined the running cluster yet. After an
/// interruption, their pods may already exist.
fn has_joining_brokers(change: &ReleaseChange<'_>) -> bool {
    let running = change.statuses().filter(|status| status.running == Some(true));
    let members = running.filter_map(|status| status.members.as_ref()).map(Vec::len).max();
    members.is_some_and(|members| members < change.release.names.pods.len())
}

/// Whether the change ends with several running brokers that keep their queues.
fn places_members(change: &ReleaseChange<'_>) -> bool {
    change.release.profile.replicas > 1
        && !change.release.target.has_given_up()
        && !change.awaits_chart()
        && !change.opt_ins.replaces_release
}

/// Whether an upgrade that changed `replicas` was interrupted. Its new brokers may have joined
/// without getting members, or members may have left brokers that the profile now keeps.
fn resumes_scaling(change: &ReleaseChange<'_>) -> bool {
    let state = change.state;
    let is_resumed =
        state.stateful_set.is_some() && state.operation().is_some_and(|kind| kind.deploys());
    is_resumed && state.journal.unfinished_changes().any(|edit| edit.field == "replicas")
}

/// Whether a queue may have fewer members than the cluster should give it.
fn may_lack_members(change: &ReleaseChange<'_>) -> bool {
    let Release { profile, names, .. } = change.release;
    if !places_members(change) {
        return false;
    }

    // When brokers start on existing volumes, the queues aren't known in advance, and may come from
    // a smaller cluster.
    let starts_brokers = match &change.state.stateful_set {
        Some(set) => set.replicas < profile.replicas,
        None => change.state.pods.is_empty() && !change.state.claims.is_empty(),
    };
    if starts_brokers {
        return true;
    }

    change.statuses().filter_map(|status| status.queue_report.as_ref()?.impaired.as_ref()).any(
        |cluster| queue_faults::find(cluster, &names.pods).iter().any(QueueFault::is_too_small),
    )
}

/// `misplaced` is the number of queues whose members have to change, if known.
fn place_members(release: &Release, verb: Verb, misplaced: Option<usize>) -> Step {
    let Release { profile, target, names } = release;
    let to_change = match misplaced {
        Some(queues) => format!(" ({} to change)", count(queues, "queue")),
        None => String::new(),
    };
    let placement = Placement::AllQueues;

    Step::changes(
        verb,
        "queue members",
        format!("one per broker for quorum queues and streams{to_change}"),
    )
    .repeat(membership::place_members(profile.replicas, placement).op(target, &names.pods[0]))
    .done(format!("Placed queue members on {}", count(profile.replicas, "broker")))
}

/// Unless a broker is joining, a queue that was deliberately declared with few members is left
/// alone.
fn add_missing_members(release: &Release) -> Step {
    let Release { profile, target, names } = release;
    let placement = Placement::QueuesWithTooFewMembers;

    Step::changes(Verb::ADD, "queue members", "to quorum queues and streams that have too few")
        .repeat(membership::place_members(profile.replicas, placement).op(target, &names.pods[0]))
        .done("All queues have enough members")
}

impl ScaleInput<'_> {
    pub(crate) fn removes_brokers(&self) -> bool {
        self.live > self.release.profile.replicas
    }

    /// The ordinals and pods of the brokers being removed, highest first.
    fn leaving(&self) -> impl Iterator<Item = (u32, String)> {
        let ordinals = (self.release.profile.replicas..self.live).rev();
        ordinals.map(|ordinal| (ordinal, format!("{}-{ordinal}", self.release.names.stateful_set)))
    }

    fn all_queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.iter().flat_map(|cluster| &cluster.queues)
    }

    fn is_running(&self, pod: &str) -> bool {
        self.state.running().any(|running| running == pod)
    }

    /// Refuses to remove a member whose container isn't running. Only the broker itself can hand
    /// over its queues and prepare its volume.
    fn unreachable_member(&self) -> Option<Failure> {
        let Release { profile, names, .. } = self.release;
        let members = self.queues.as_ref().ok()?.brokers.iter().map(|broker| pod_of(broker));
        let pod = members
            .filter(|pod| names.is_broker_pod(pod) && !names.pods.contains(pod))
            .filter(|pod| {
                !self.is_running(pod) || self.leaving().all(|(_, leaving)| leaving != *pod)
            })
            .max()?;

        let message = format!("`{pod}` is a member of the cluster and must be running to leave it");
        let needed_replicas = BrokerPod::missing(&pod).ordinal()? + 1;
        let hint = if needed_replicas > self.live as usize {
            Text::setting(format!("replicas: {needed_replicas}"))
                .comment("in the profile, to start it; scale down afterward")
        } else {
            mqctl!["doctor", profile.name].into()
        };
        Some(refusal(ErrorCode::FewerNodes, &message).hint(hint))
    }

    /// Members can only move if all remaining brokers are running and every queue has a leader.
    fn require_movable_queues(&self) -> Result<(), Failure> {
        let Release { profile, names, .. } = self.release;
        let cluster = self.queues.as_ref().map_err(|reason| unreadable_queues(profile, reason))?;
        let stopped = names.pods.iter().find(|pod| !includes_pod(&cluster.running, pod));
        let leaderless: Vec<String> = self
            .all_queues()
            .filter(|queue| is_replicated(queue) && queue.state() != QueueState::Running)
            .map(|queue| format!("`{queue}`"))
            .collect();

        let message = match stopped {
            Some(pod) => {
                format!("`{pod}` is not running in the cluster, so it cannot take over queues")
            }
            None if leaderless.is_empty() => return Ok(()),
            None => format!(
                "cannot move the members of {} without a leader: {}",
                count(leaderless.len(), "queue"),
                named(&leaderless)
            ),
        };
        Err(refusal(ErrorCode::NotWhole, &message).hint(mqctl!["doctor", profile.name]))
    }

    /// Counts the quorum queues and streams whose members have to change. `None` if the queues are
    /// unknown.
    fn count_misplaced(&self) -> Option<usize> {
        let pods = &self.release.names.pods;
        let queues = &self.queues.as_ref().ok()?.queues;

        let misplaced = queues.iter().filter(|queue| {
            let is_placed = queue.members.len() == pods.len()
                && pods.iter().all(|pod| includes_pod(&queue.members, pod));
            is_replicated(queue) && !is_placed
        });
        Some(misplaced.count())
    }

    /// Saves the definitions if removing the brokers will move or lose queues.
    pub(crate) fn backup_step(&self) -> Option<Step> {
        let Release { target, names, .. } = self.release;
        (self.loses_queues() || self.carrying.moves_queues())
            .then(|| backup::backup_step(target, &names.pods[0], self.backup.clone()))
    }

    /// The steps that take brokers out of the cluster before Helm removes their pods.
    ///
    /// # Errors
    /// Kubernetes would delete the removed brokers' volumes.
    pub(crate) fn remove_brokers(&self) -> Result<Vec<Step>, Failure> {
        if !self.removes_brokers() {
            return Ok(Vec::new());
        }

        // Carrying can still be refused, and then the replicated queues should keep their members.
        let mut steps = Vec::from_iter(self.carrying.step(self.state));
        steps.push(place_members(self.release, Verb::MOVE, self.count_misplaced()));
        for (ordinal, pod) in self.leaving() {
            steps.extend(self.forget(&pod));
            steps.push(shutdown::stop_removed(self.state, ordinal)?);
        }
        Ok(steps)
    }

    /// Rewords the outline of an upgrade for a change in the number of brokers.
    pub(crate) fn describe(&self, outline: &mut Plan) {
        let desired = self.release.profile.replicas;
        if self.live != desired {
            outline.summary = format!("Scale from {} to {}", self.live, count(desired, "broker"));
        }
        outline.warnings.extend(self.leaving().filter_map(|(_, pod)| self.loss_warning(&pod)));
        outline.notes.drift.retain(|difference| difference.kind != DriftKind::Replicas);
        outline.next_steps.splice(0..0, self.next_steps());
    }

    /// Takes a broker out of the cluster. A pod that never joined and isn't running doesn't need
    /// this.
    fn forget(&self, pod: &str) -> Option<Step> {
        let Release { target, names, .. } = self.release;
        if !self.is_running(pod) {
            return None;
        }
        let brokers = &self.queues.as_ref().ok()?.brokers;
        let peer = brokers.iter().find(|broker| pod_of(broker) == names.pods[0])?;

        let object = format!("{pod} from the cluster");
        let lost = self.lost_queues(pod);
        let step = if lost.is_empty() {
            Step::changes(Verb::REMOVE, object, "stops the broker; no queues will be lost")
        } else {
            let notes = lost.iter().map(|queue| {
                let reason = self.carrying.lost.get(&queue.id()).copied().unwrap_or_default();
                let name = Style::Removed.text(format!("- `{queue}`"));
                text![name, self.messages_in(queue), format!(": {reason}")]
            });
            Step::destroys(
                Danger::DeletesData,
                Verb::REMOVE,
                object,
                format!("deletes {}", count(lost.len(), "classic queue")),
            )
            .notes(notes)
            .loses(lost.iter().map(|queue| Loss::Queue(queue.id())))
        };
        Some(step.run(membership::leave(peer, &lost).op(target, pod)))
    }

    fn lost_queues(&self, pod: &str) -> Vec<&Queue> {
        self.all_queues()
            .filter(|queue| includes_pod(&queue.members, pod))
            .filter(|queue| self.carrying.lost.contains_key(&queue.id()))
            .collect()
    }

    pub(crate) fn loses_queues(&self) -> bool {
        self.leaving().any(|(_, pod)| !self.lost_queues(&pod).is_empty())
    }

    /// ` (12 messages)`
    fn messages_in(&self, queue: &Queue) -> Text {
        let mut counted = self.inventory.iter().flat_map(|inventory| &inventory.queues);
        match counted.find(|other| other.names() == queue.names()).and_then(Queue::messages) {
            Some(messages) => text![" (", Text::volatile(count(messages, "message")), ")"],
            None => " (message count unknown)".into(),
        }
    }

    fn loss_warning(&self, pod: &str) -> Option<Text> {
        let lost: Vec<String> = self
            .lost_queues(pod)
            .iter()
            .map(|queue| format!("`{queue}`{}", self.messages_in(queue)))
            .collect();
        if lost.is_empty() {
            return None;
        }

        let lost = named(&lost);
        Some(
            format!("these classic queues cannot be moved, and will be lost with `{pod}`: {lost}")
                .into(),
        )
    }

    /// Closing notes about kept volumes, lost queues, and settings that brokers only read at
    /// startup.
    fn next_steps(&self) -> Vec<Text> {
        let Release { profile, names, .. } = self.release;
        let mut lines = Vec::new();

        let claims = self.state.claims.iter().map(|claim| claim.metadata.name.as_str());
        let kept: Vec<&str> =
            claims.filter(|claim| !names.pods.iter().any(|pod| claim.ends_with(pod))).collect();
        if !kept.is_empty() {
            lines.push(text!["Kept volumes: ", kept.join(", ")]);
        }

        if self.loses_queues() {
            lines.push(text![
                "To recreate the lost queues (empty): ",
                mqctl!["definitions", "import", profile.name, "--file", self.backup.display()],
            ]);
        }

        let may_use_mnesia =
            Series::parse(&profile.image.tag).is_some_and(|series| series <= LAST_WITH_MNESIA);
        let crosses_three_brokers = (self.live < 3) != (profile.replicas < 3);
        if profile.uses_embedded_chart() && may_use_mnesia && crosses_three_brokers {
            lines.push(Text::from(
                "Running brokers will pick up the new `cluster_partition_handling` on their \
                 next restart.",
            ));
        }
        lines
    }
}

fn includes_pod(brokers: &[String], pod: &str) -> bool {
    brokers.iter().any(|broker| pod_of(broker) == pod)
}

fn is_replicated(queue: &Queue) -> bool {
    queue.kind != QueueType::Classic
}
