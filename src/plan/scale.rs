//! Plans `mqctl scale`: an upgrade to another number of brokers, with the steps for the queues around it. Pure.

use std::path::PathBuf;

use super::drift::DriftKind;
use super::preconditions::{deletes_volumes, refusal, unread_queues};
use super::{Condition, Plan, Step, delete, operator, upgrade};
use crate::cluster::{ClusterState, Pod, StatefulSet};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::Release;
use crate::tools::rabbitmq::inventory::ClusterInventory;
use crate::tools::rabbitmq::queue_states::{ClusterQueues, QueueMembers, QueueState, QueueType};
use crate::tools::rabbitmq::versions::{LAST_WITH_MNESIA, Series};
use crate::tools::rabbitmq::{membership, pod_of};
use crate::tools::units::{format_brokers, named, show_messages, show_queues};

/// The input of the planner.
pub(crate) struct ScaleInput<'a> {
    /// The release with the desired number of brokers.
    pub(crate) release: &'a Release,
    /// Contains all pods of the release, including those beyond the desired number.
    pub(crate) state: &'a ClusterState,
    pub(crate) set: &'a StatefulSet,
    /// The new text of the profile; `None` if it has the desired number already.
    pub(crate) profile_text: Option<String>,
    /// The answer of the first broker, or why it gave none.
    pub(crate) queues: Result<ClusterQueues, String>,
    /// The messages of each queue. They are counted only if brokers leave.
    pub(crate) inventory: Option<ClusterInventory>,
    /// The file for the definitions, if queues are lost.
    pub(crate) backup: PathBuf,
}

/// Refuses a change that the cluster is not ready for.
///
/// # Errors
/// A broker that has to leave cannot be reached, volumes would be deleted, or brokers leave and the queues are unknown
/// or do not run.
pub(crate) fn check(input: &ScaleInput<'_>) -> Result<(), Failure> {
    let Release { profile, target, names } = input.release;
    if let Some(failure) = input.queues.as_ref().ok().and_then(|cluster| input.unreachable_member(cluster)) {
        return Err(failure);
    }
    if input.leaving().next().is_none() {
        return Ok(());
    }
    deletes_volumes(target, input.set, &["whenScaled"]).map_or(Ok(()), Err)?;
    let cluster = input.queues.as_ref().map_err(|reason| unread_queues(profile, reason))?;
    let is_stuck = |queue: &&QueueMembers| is_replicated(queue) && queue.state() != QueueState::Running;
    let stuck: Vec<String> = cluster.queues.iter().filter(is_stuck).map(|queue| format!("`{queue}`")).collect();
    let text = match names.pods.iter().find(|pod| !has(&cluster.running, pod)) {
        Some(pod) => format!("`{pod}` does not run in the cluster, so it cannot take over queues"),
        None if stuck.is_empty() => return Ok(()),
        None => format!("the members of {} without a leader cannot move: {}", show_queues(stuck.len()), named(&stuck)),
    };
    Err(refusal(ErrorCode::NotWhole, &text).hint(format!("mqctl doctor {}", profile.name)))
}

/// Adds the steps for profile, queues and leaving brokers to the plan that applies the new number with Helm.
///
/// The profile changes first: after an interruption, `mqctl upgrade` then does not restore the old number.
pub(crate) fn scale(input: &ScaleInput<'_>, mut upgrade: Plan) -> Plan {
    let Release { profile, target, .. } = input.release;
    let (live, desired) = (input.set.replicas, profile.replicas);
    let mut steps: Vec<Step> = input.write_profile().into_iter().collect();
    let must_place = live < desired || !input.set.all_ready() || input.misplaced() != Some(0);
    if live > desired {
        steps.extend(input.remove_brokers());
    }
    steps.append(&mut upgrade.steps);
    if live <= desired && must_place {
        steps.push(input.place_members());
    }
    let steps = operator::add_steps(input.release, input.state, steps);
    upgrade.notes.drift.retain(|difference| difference.kind != DriftKind::Replicas);
    upgrade.warnings.extend(input.leaving().filter_map(|(_, pod)| input.loss_warning(&pod)));
    let brokers = format_brokers(desired);
    let mut next_steps = vec![format!("{} has {brokers}.   mqctl status {}", target.release, profile.name)];
    next_steps.extend(input.what_remains());
    let summary = if live == desired { format!("complete {brokers}") } else { format!("from {live} to {brokers}") };
    Plan { verb: "scale", summary, steps, next_steps, ..upgrade }
}

fn has(brokers: &[String], pod: &str) -> bool {
    brokers.iter().any(|broker| pod_of(broker) == pod)
}

fn is_replicated(queue: &QueueMembers) -> bool {
    queue.kind != QueueType::Classic
}

impl ScaleInput<'_> {
    /// Returns the ordinals and pods of the brokers that leave, the highest first.
    fn leaving(&self) -> impl Iterator<Item = (u32, String)> {
        let ordinals = (self.release.profile.replicas..self.set.replicas).rev();
        ordinals.map(|ordinal| (ordinal, format!("{}-{ordinal}", self.release.names.stateful_set)))
    }

    fn all_queues(&self) -> impl Iterator<Item = &QueueMembers> {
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
        let hint = if size > self.set.replicas as usize {
            format!("mqctl scale {} {size}   # starts it; then the same command again", profile.name)
        } else {
            format!("mqctl doctor {}", profile.name)
        };
        Some(refusal(ErrorCode::FewerNodes, &text).hint(hint))
    }

    fn write_profile(&self) -> Option<Step> {
        let (profile, text) = (&self.release.profile, self.profile_text.clone()?);
        Some(upgrade::write_profile(profile, format!("replicas: {}", profile.replicas), text))
    }

    /// Returns how many quorum queues and streams need other members; `None` if the queues are unknown.
    fn misplaced(&self) -> Option<usize> {
        let pods = &self.release.names.pods;
        let is_placed = |members: &[String]| members.len() == pods.len() && pods.iter().all(|pod| has(members, pod));
        let misplaced = self.all_queues().filter(|queue| is_replicated(queue) && !is_placed(&queue.members));
        self.queues.is_ok().then(|| misplaced.count())
    }

    fn place_members(&self) -> Step {
        let Release { profile, target, names } = self.release;
        let verb = if self.leaving().next().is_some() { "move" } else { "add" };
        let count = self.misplaced().map_or_else(String::new, |count| format!("{} to change; ", show_queues(count)));
        Step::changes(
            format!("{verb} queue members"),
            format!("{count}quorum queues and streams get one on each broker"),
        )
        .wait(Condition::Succeeds(membership::place_members(target, &names.pods[0], profile.replicas)))
        .done(format!("queue members are on {}", format_brokers(profile.replicas)))
    }

    fn remove_brokers(&self) -> Vec<Step> {
        let Release { target, names, .. } = self.release;
        let backup = self.loses_queues().then(|| upgrade::backup_step(target, &names.pods[0], self.backup.clone()));
        let mut steps: Vec<Step> = backup.into_iter().chain([self.place_members()]).collect();
        let waits = delete::waits_for_quorum(target, self.set.pod_spec());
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

    fn classic_queues(&self, pod: &str) -> Vec<&QueueMembers> {
        self.all_queues().filter(|queue| !is_replicated(queue) && has(&queue.members, pod)).collect()
    }

    fn loses_queues(&self) -> bool {
        self.leaving().any(|(_, pod)| !self.classic_queues(&pod).is_empty())
    }

    /// Returns a text such as `` `orders` (12 messages) ``.
    fn with_messages(&self, queue: &QueueMembers) -> String {
        let name = format!("{} {}", queue.vhost, queue.name);
        let counted = self.inventory.iter().flat_map(|all| &all.queues).find(|counted| counted.shown() == name);
        let messages = counted.and_then(|counted| Some(counted.ready? + counted.unacked?));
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
            let file = shell_words::quote(&self.backup.display().to_string()).into_owned();
            lines.push(format!("declare the lost queues again, empty: mqctl definitions import {name} --file {file}"));
        }
        let may_use_mnesia = Series::parse(&profile.image.tag).is_some_and(|series| series <= LAST_WITH_MNESIA);
        if profile.uses_embedded_chart() && may_use_mnesia && (self.set.replicas < 3) != (profile.replicas < 3) {
            lines.push("running brokers use the new `cluster_partition_handling` after their next restart".to_owned());
        }
        lines
    }
}
