//! Deletes the definitions that a file lacks. Pure.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use super::import_definitions::DELETES_NOTHING;
use super::{Action, Impact, Plan, Step, count, upgrade};
use crate::profile::definitions::changes::Change;
use crate::profile::definitions::content::summarize;
use crate::tools::rabbitmq::connections::Connections;
use crate::tools::rabbitmq::definitions::{self, Identity};
use crate::tools::rabbitmq::queues::{ClusterQueues, Queue};
use crate::tools::target::Target;
use crate::tools::units::show_messages;

/// The definitions that only the brokers have, and the facts that decide whether mqctl may delete them.
pub(crate) struct Surplus {
    pub(crate) entries: Vec<Identity>,
    /// The queues of the cluster, with their counts.
    pub(crate) cluster: ClusterQueues,
    pub(crate) connections: Connections,
    /// The descriptions of the policies without which messages are less safe, each with the reason.
    pub(crate) needed_policies: Vec<(String, String)>,
    /// The virtual hosts with deletion protection.
    pub(crate) protected_vhosts: Vec<String>,
}

/// The steps that `--prune` adds to a plan.
pub(crate) struct Pruning {
    backup: Step,
    /// `None` if all entries must stay.
    deletion: Option<Step>,
    warnings: Vec<String>,
}

impl Pruning {
    pub(crate) fn new(target: &Target, pod: &str, mut surplus: Surplus, backup: PathBuf) -> Self {
        let mut warnings = keep_protected_vhosts(&mut surplus.entries, &surplus.protected_vhosts);
        warnings.extend(keep_used_vhosts(&mut surplus.entries, &surplus.cluster));
        let deletion = if surplus.entries.is_empty() { None } else { Some(deletion(target, pod, &surplus)) };
        Self { backup: upgrade::backup_step(target, pod, backup), deletion, warnings }
    }

    /// Begins the plan with a backup, unless it has one, and ends it with the deletion.
    pub(crate) fn add_to(&self, plan: &mut Plan) {
        plan.warnings.extend(self.warnings.iter().cloned());
        let Some(deletion) = &self.deletion else { return };
        if plan.steps.iter().all(|step| step.title != self.backup.title) {
            plan.steps.insert(0, self.backup.clone());
        }
        for step in &mut plan.steps {
            step.detail = step.detail.replace(DELETES_NOTHING, "");
        }
        plan.steps.push(deletion.clone());
    }
}

/// Takes out the protected virtual hosts with their content, and returns a warning for each of them.
fn keep_protected_vhosts(surplus: &mut Vec<Identity>, protected: &[String]) -> Vec<String> {
    let kept: Vec<Identity> =
        surplus.extract_if(.., |entry| entry.kind == "vhosts" && protected.contains(&entry.names[0])).collect();
    // RabbitMQ deletes the permissions of a user together with the user, so the plan must still name them.
    let users: HashSet<String> =
        surplus.iter().filter(|entry| entry.kind == "users").map(|user| user.names[0].clone()).collect();
    let goes_with_user = |entry: &Identity| entry.kind.ends_with("permissions") && users.contains(&entry.names[1]);
    surplus.retain(|entry| goes_with_user(entry) || !kept.iter().any(|vhost| entry.is_in_vhost(&vhost.names[0])));
    let reason = "stays with its content, because it is protected from deletion";
    kept.iter().map(|vhost| format!("{} {reason}", vhost.description)).collect()
}

/// Takes out the virtual hosts that contain queues of clients, and returns a warning for each of them.
fn keep_used_vhosts(surplus: &mut Vec<Identity>, cluster: &ClusterQueues) -> Vec<String> {
    let deleted: HashSet<&[String]> =
        surplus.iter().filter(|entry| entry.kind == "queues").map(|entry| entry.names.as_slice()).collect();
    let staying = cluster.queues.iter().filter(|queue| !deleted.contains(queue.names().as_slice()));
    let used: HashSet<&String> =
        staying.map(|queue| &queue.vhost).chain(&cluster.vhosts_with_exclusive_queues).collect();
    let kept = surplus.extract_if(.., |entry| entry.kind == "vhosts" && used.contains(&entry.names[0]));
    kept.map(|entry| format!("{} stays, because it contains queues of clients", entry.description)).collect()
}

/// Returns the step that deletes the entries. It names all of them in its diff, which pipelines and JSON show too.
fn deletion(target: &Target, pod: &str, surplus: &Surplus) -> Step {
    let entries = &surplus.entries;
    let deleted_queues = surplus.queue_losses();

    let (mut lines, mut in_use) = (Vec::new(), Vec::new());
    for entry in entries {
        let loss = surplus.loss(entry, &deleted_queues);
        in_use.extend(loss.is_some().then_some(entry));
        let mut change = Change::removal(entry);
        change.fields.extend(loss);
        lines.push(change.to_string());
    }

    let summary = summarize(&|kind| entries.iter().filter(|entry| entry.kind == kind).count());
    let mut detail = vec![summary.clone()];
    let (queues, others): (Vec<&Identity>, Vec<&Identity>) = in_use.iter().partition(|entry| entry.kind == "queues");
    if !queues.is_empty() {
        detail.push(format!("messages of {} are lost", count(queues.len(), "queue")));
    }
    if !others.is_empty() {
        detail
            .push(format!("{} may be in use", summarize(&|kind| others.iter().filter(|one| one.kind == kind).count())));
    }

    let impact = if in_use.is_empty() { Impact::Modifying } else { Impact::Destructive };
    let step = Step { diff: Some(lines.join("\n")), ..Step::new(impact, "delete definitions", detail.join("; ")) };
    let step = step.run(definitions::delete(target, pod, entries, &in_use)).done(format!("deleted {summary}"));
    step.action(Action::VerifyDeleted { entries: entries.clone(), pod: pod.to_owned() })
}

/// What is lost with each queue that is deleted, by virtual host and name.
type QueueLosses<'a> = HashMap<&'a [String], Option<String>>;

impl Surplus {
    fn queue_losses(&self) -> QueueLosses<'_> {
        let queues: HashMap<Vec<String>, &Queue> =
            self.cluster.queues.iter().map(|queue| (queue.names().into(), queue)).collect();
        let deleted = self.entries.iter().filter(|entry| entry.kind == "queues").map(|entry| entry.names.as_slice());
        deleted.map(|names| (names, queue_loss(queues.get(names).copied()))).collect()
    }

    /// Returns what messages or clients can lose with the entry, or `None` if it is certainly unused.
    fn loss(&self, entry: &Identity, deleted_queues: &QueueLosses<'_>) -> Option<String> {
        if let Some(clients) = entry.clients() {
            return self.connections.describe_use(&clients).map(str::to_owned);
        }
        match (entry.kind, entry.names.as_slice()) {
            ("queues", names) => deleted_queues.get(names)?.clone(),
            // RabbitMQ does not record the use of a binding, and it confirms a message that it cannot route. So a
            // publisher that connects once a day would lose its messages without an error.
            ("bindings", [vhost, _, destination_type, destination, _]) => {
                let names = [vhost.clone(), destination.clone()];
                let goes_with_queue = destination_type == "queue" && deleted_queues.contains_key(&names[..]);
                (!goes_with_queue).then(|| "messages that only this binding routes are dropped".to_owned())
            }
            ("parameters", [_, component, _]) if component == "shovel" || component.starts_with("federation") => {
                Some("stops moving messages".to_owned())
            }
            _ => {
                let needed = self.needed_policies.iter().filter(|(policy, _)| *policy == entry.description);
                needed.map(|(_, reason)| reason.clone()).reduce(|all, reason| format!("{all}; {reason}"))
            }
        }
    }
}

/// Returns what is lost with a queue, or `None` if the queue is certainly empty and unused.
fn queue_loss(queue: Option<&Queue>) -> Option<String> {
    match queue.and_then(|queue| Some((queue.messages()?, queue.counts?.consumers))) {
        None => Some("unknown number of messages".to_owned()),
        Some((0, 0)) => None,
        Some((messages, 0)) => Some(show_messages(messages)),
        Some((messages, consumers)) => Some(format!("{}, {}", show_messages(messages), count(consumers, "consumer"))),
    }
}
