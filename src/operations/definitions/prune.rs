//! Deletes definitions that aren't in the file.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use super::backup;
use super::tasks::verify_deleted;
use crate::definitions::changes::Change;
use crate::definitions::content::summarize;
use crate::definitions::harm::OnPermissionChange;
use crate::engine::{Danger, Impact, Loss, Step, Verb};
use crate::kube::target::Target;
use crate::rabbitmq::connections::Connections;
use crate::rabbitmq::definitions::{self, Identity};
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueName};
use crate::text::plurals::count;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// Definitions that exist only on the brokers, and what mqctl needs to decide whether they're safe
/// to delete.
pub(crate) struct Surplus {
    pub(crate) entries: Vec<Identity>,
    /// The cluster's queues, with message counts.
    pub(crate) cluster: ClusterQueues,
    pub(crate) connections: Connections,
    pub(crate) on_permission_change: OnPermissionChange,
    /// Policies that protect messages, as (description, reason) pairs.
    pub(crate) needed_policies: Vec<(String, String)>,
    /// The virtual hosts with deletion protection.
    pub(crate) protected_vhosts: Vec<String>,
}

/// The steps that `--prune` adds to a plan.
#[derive(Default)]
pub(crate) struct Pruning {
    /// Saves the definitions first. `None` if there's nothing to delete.
    pub(crate) backup: Option<Step>,
    /// `None` if there's nothing to delete.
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

/// Removes protected virtual hosts and their contents from `surplus`, and returns a warning for
/// each.
fn keep_protected_vhosts(surplus: &mut Vec<Identity>, protected: &[String]) -> Vec<String> {
    let kept: Vec<Identity> = surplus
        .extract_if(.., |entry| entry.kind == "vhosts" && protected.contains(&entry.names[0]))
        .collect();

    // Deleting a user also deletes their permissions, so the plan must still list those.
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

    let reason = "and its contents will be kept, because it's protected from deletion";
    kept.iter().map(|vhost| format!("{} {reason}", vhost.description)).collect()
}

/// Removes virtual hosts that still hold client queues from `surplus`, and returns a warning for
/// each.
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
    kept.map(|entry| {
        format!("{} will be kept, because clients have queues in it", entry.description)
    })
    .collect()
}

/// The step that deletes the entries. They're all listed in its diff, which also appears in CI and
/// JSON output.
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
        detail.push(format!("messages in {} will be lost", count(queues.len(), "queue")));
    }
    if !others.is_empty() {
        let others = summarize(&|kind| others.iter().filter(|entry| entry.kind == kind).count());
        detail.push(format!("{others} may be in use"));
    }

    let danger = if queues.is_empty() { Danger::DeletesDefinitions } else { Danger::DeletesData };
    let impact = if in_use.is_empty() { Impact::Modifying } else { Impact::Destructive(danger) };
    let step = Step::new(impact, Verb::DELETE, "definitions", detail.join("; "))
        .loses(entries.iter().filter_map(announced_loss))
        .run(definitions::delete(entries, &in_use).op(target, pod))
        .action(verify_deleted(entries.clone(), pod.to_owned()))
        .done(format!("Deleted {summary}"));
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

/// What would be lost by deleting each queue, keyed by virtual host and name.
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

    /// Describes how deleting the entry could affect messages or clients. Returns `None` if it's
    /// known to be unused.
    fn loss(&self, entry: &Identity, deleted_queues: &QueueLosses<'_>) -> Option<Text> {
        if let Some(clients) = entry.clients() {
            let usage = self.connections.describe_use(&clients)?;
            return Some(match (entry.kind, self.on_permission_change.outcome()) {
                ("permissions", Some(outcome)) => format!("{usage}; {outcome}").into(),
                _ => usage.into(),
            });
        }

        match (entry.kind, entry.names.as_slice()) {
            ("queues", names) => deleted_queues.get(names)?.clone(),
            // RabbitMQ doesn't track whether a binding is used, and it confirms unroutable
            // messages. A publisher that connects once a day would silently lose its messages.
            ("bindings", [vhost, _, destination_type, destination, _]) => {
                let names = [vhost.clone(), destination.clone()];
                let goes_with_queue =
                    destination_type == "queue" && deleted_queues.contains_key(&names[..]);
                (!goes_with_queue).then(|| "messages with no other route will be dropped".into())
            }
            ("parameters", [_, component, _])
                if component == "shovel" || component.starts_with("federation") =>
            {
                Some("will stop moving messages".into())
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

/// Describes what would be lost with a queue. Returns `None` if it's known to be empty and unused.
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
