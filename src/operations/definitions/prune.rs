//! Deletes the definitions that a file lacks.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use super::backup;
use super::tasks::VerifyDeleted;
use crate::definitions::changes::Change;
use crate::definitions::content::summarize;
use crate::engine::{Impact, Loss, Step};
use crate::kube::target::Target;
use crate::rabbitmq::connections::Connections;
use crate::rabbitmq::definitions::{self, Identity};
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueName};
use crate::system::units::count;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// The definitions that only the brokers have, and the facts that decide whether mqctl may delete
/// them.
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
#[derive(Default)]
pub(crate) struct Pruning {
    /// Saves the definitions first. `None` if all entries must stay.
    pub(crate) backup: Option<Step>,
    /// `None` if all entries must stay.
    pub(crate) deletion: Option<Step>,
    pub(crate) warnings: Vec<String>,
}

impl Pruning {
    pub(crate) fn new(target: &Target, pod: &str, mut surplus: Surplus, backup: PathBuf) -> Self {
        let mut warnings = keep_protected_vhosts(&mut surplus.entries, &surplus.protected_vhosts);
        warnings.extend(keep_used_vhosts(&mut surplus.entries, &surplus.cluster));

        if surplus.entries.is_empty() {
            return Self { warnings, ..Self::default() };
        }

        Self {
            backup: Some(backup::backup_step(target, pod, backup)),
            deletion: Some(deletion(target, pod, &surplus)),
            warnings,
        }
    }
}

/// Takes out the protected virtual hosts with their content, and returns a warning for each of
/// them.
fn keep_protected_vhosts(surplus: &mut Vec<Identity>, protected: &[String]) -> Vec<String> {
    let kept: Vec<Identity> = surplus
        .extract_if(.., |entry| entry.kind == "vhosts" && protected.contains(&entry.names[0]))
        .collect();

    // RabbitMQ deletes the permissions of a user together with the user, so the plan must still
    // name them.
    let deleted_users: HashSet<String> = surplus
        .iter()
        .filter(|entry| entry.kind == "users")
        .map(|user| user.names[0].clone())
        .collect();
    surplus.retain(|entry| {
        let goes_with_user =
            entry.kind.ends_with("permissions") && deleted_users.contains(&entry.names[1]);
        goes_with_user || !kept.iter().any(|vhost| entry.is_in_vhost(&vhost.names[0]))
    });

    let reason = "stays with its content, because it is protected from deletion";
    kept.iter().map(|vhost| format!("{} {reason}", vhost.description)).collect()
}

/// Takes out the virtual hosts that contain queues of clients, and returns a warning for each of
/// them.
fn keep_used_vhosts(surplus: &mut Vec<Identity>, cluster: &ClusterQueues) -> Vec<String> {
    let deleted: HashSet<&[String]> = surplus
        .iter()
        .filter(|entry| entry.kind == "queues")
        .map(|entry| entry.names.as_slice())
        .collect();
    let staying = cluster.queues.iter().filter(|queue| !deleted.contains(queue.names().as_slice()));
    let used: HashSet<&String> =
        staying.map(|queue| &queue.vhost).chain(&cluster.vhosts_with_exclusive_queues).collect();

    let kept =
        surplus.extract_if(.., |entry| entry.kind == "vhosts" && used.contains(&entry.names[0]));
    kept.map(|entry| format!("{} stays, because it contains queues of clients", entry.description))
        .collect()
}

/// Returns the step that deletes the entries. It names all of them in its diff, which pipelines and
/// JSON show too.
fn deletion(target: &Target, pod: &str, surplus: &Surplus) -> Step {
    let entries = &surplus.entries;
    let deleted_queues = surplus.queue_losses();

    let mut diff = Page::new();
    let mut in_use = Vec::new();
    for entry in entries {
        let change = Change::removal(entry);
        let mut line = Style::Removed.text(change.to_string());
        if let Some(loss) = surplus.loss(entry, &deleted_queues) {
            let separator = if change.fields.is_empty() { ": " } else { ", " };
            line.push(text![separator, loss]);
            in_use.push(entry);
        }
        diff.line(line);
    }

    let summary = summarize(&|kind| entries.iter().filter(|entry| entry.kind == kind).count());
    let mut detail = vec![summary.clone()];
    let (queues, others): (Vec<&Identity>, Vec<&Identity>) =
        in_use.iter().partition(|entry| entry.kind == "queues");
    if !queues.is_empty() {
        detail.push(format!("messages of {} are lost", count(queues.len(), "queue")));
    }
    if !others.is_empty() {
        let others = summarize(&|kind| others.iter().filter(|entry| entry.kind == kind).count());
        detail.push(format!("{others} may be in use"));
    }

    let impact = if in_use.is_empty() { Impact::Modifying } else { Impact::Destructive };
    let step = Step::new(impact, "delete definitions", detail.join("; "))
        .loses(entries.iter().filter_map(announced_loss))
        .run(definitions::delete(entries, &in_use).op(target, pod))
        .action(VerifyDeleted { entries: entries.clone(), pod: pod.to_owned() })
        .done(format!("deleted {summary}"));
    Step { diff: Some(diff), ..step }
}

fn announced_loss(entry: &Identity) -> Option<Loss> {
    match (entry.kind, entry.names.as_slice()) {
        ("vhosts", [vhost]) => Some(Loss::Vhost(vhost.clone())),
        ("queues", [vhost, name]) => {
            Some(Loss::Queue(QueueName { vhost: vhost.clone(), name: name.clone() }))
        }
        _ => None,
    }
}

/// What is lost with each queue that is deleted, by virtual host and name.
type QueueLosses<'a> = HashMap<&'a [String], Option<Text>>;

impl Surplus {
    fn queue_losses(&self) -> QueueLosses<'_> {
        let queues: HashMap<Vec<String>, &Queue> =
            self.cluster.queues.iter().map(|queue| (queue.names().into(), queue)).collect();
        let deleted = self
            .entries
            .iter()
            .filter(|entry| entry.kind == "queues")
            .map(|entry| entry.names.as_slice());
        deleted.map(|names| (names, queue_loss(queues.get(names).copied()))).collect()
    }

    /// Returns what messages or clients can lose with the entry, or `None` if it is certainly
    /// unused.
    fn loss(&self, entry: &Identity, deleted_queues: &QueueLosses<'_>) -> Option<Text> {
        if let Some(clients) = entry.clients() {
            return self.connections.describe_use(&clients).map(Text::from);
        }

        match (entry.kind, entry.names.as_slice()) {
            ("queues", names) => deleted_queues.get(names)?.clone(),
            // RabbitMQ does not record the use of a binding, and it confirms a message that it
            // cannot route. So a publisher that connects once a day would lose its messages without
            // an error.
            ("bindings", [vhost, _, destination_type, destination, _]) => {
                let names = [vhost.clone(), destination.clone()];
                let goes_with_queue =
                    destination_type == "queue" && deleted_queues.contains_key(&names[..]);
                (!goes_with_queue)
                    .then(|| "messages that only this binding routes are dropped".into())
            }
            ("parameters", [_, component, _])
                if component == "shovel" || component.starts_with("federation") =>
            {
                Some("stops moving messages".into())
            }
            _ => {
                let reasons: Vec<&str> = self
                    .needed_policies
                    .iter()
                    .filter(|(policy, _)| *policy == entry.description)
                    .map(|(_, reason)| reason.as_str())
                    .collect();
                (!reasons.is_empty()).then(|| reasons.join("; ").into())
            }
        }
    }
}

/// Returns what is lost with a queue, or `None` if the queue is certainly empty and unused.
fn queue_loss(queue: Option<&Queue>) -> Option<Text> {
    let counts = queue.and_then(|queue| Some((queue.messages()?, queue.counts?.consumers)));
    let Some((messages, consumers)) = counts else {
        return Some("unknown number of messages".into());
    };
    if messages == 0 && consumers == 0 {
        return None;
    }

    let mut loss = Text::volatile(count(messages, "message"));
    if consumers > 0 {
        loss.push(text![", ", Text::volatile(count(consumers, "consumer"))]);
    }
    Some(loss)
}
