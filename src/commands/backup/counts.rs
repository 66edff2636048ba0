//! Counts the messages of each queue for a backup, and compares a restored cluster with that.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::repository::Backup;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::report::Finding;
use crate::engine::{Step, Task, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::broker::{self, Function};
use crate::rabbitmq::queues::{QueueName, QueueType};
use crate::system::process::CommandSpec;
use crate::system::units::{count, format_number, named};
use crate::ui::page::{Page, Table};

/// The time that queues get to answer after a start, and to apply their logs.
const SETTLING: Duration = Duration::from_secs(30);
/// The page lists this many queues. JSON has all.
const MOST_ROWS: usize = 20;

/// The answer of `mqctl_backup:count`. Its totals are those since the brokers have started.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Census {
    pub(crate) queues: Vec<CountedQueue>,
    pub(super) delivered_per_second: u64,
    delivered: u64,
    expired: u64,
    /// For each broker, the folders of its members of quorum queues.
    pub(super) member_folders: Vec<(String, Vec<String>)>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CountedQueue {
    #[serde(flatten)]
    pub(super) id: QueueName,
    #[serde(rename = "type")]
    pub(crate) kind: QueueType,
    #[serde(default, skip_serializing)]
    pub(crate) members: Vec<String>,
    /// Changes if a quorum queue or a stream is deleted and declared again.
    #[serde(default, skip_serializing)]
    pub(super) identity: String,
    pub(super) messages: u64,
    pub(super) transient: u64,
    pub(super) unacked: u64,
    pub(super) consumers: u64,
    /// The queue may end with its broker, with its consumers, or within an hour.
    pub(super) is_temporary: bool,
    /// A stream that deletes its oldest messages.
    pub(super) has_retention: bool,
    /// The most that consumers can have finished between this count and the stop of the broker.
    #[serde(default)]
    pub(super) in_flight: u64,
}

impl CountedQueue {
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.identity == other.identity && self.members == other.members
    }

    /// The messages that outlive a restart for certain.
    pub(super) fn lasting(&self) -> u64 {
        if self.is_temporary { 0 } else { self.messages.saturating_sub(self.transient) }
    }
}

impl Census {
    pub(super) fn command(target: &Target, pod: &str) -> CommandSpec {
        Function::CountMessages.without_input().within(Duration::from_secs(300)).on(target, pod)
    }

    /// Asks until all queues answer.
    pub(super) fn fetch(run: &Execution<'_>, pod: &str) -> Result<Self> {
        let mut answer = Err(String::new());
        wait::poll(run, SETTLING.min(run.plan.timeout), || {
            answer = broker::read(&run.run(&Self::command(&run.plan.target, pod))?);
            Ok(Some(answer.is_ok()))
        })?;
        answer.map_err(|reason| anyhow!("`{pod}` cannot count the messages: {reason}"))
    }

    /// What a restart loses, such as "120 messages in `thumbs`". `None` if it loses nothing.
    pub(crate) fn fleeting(queues: &[CountedQueue]) -> Option<String> {
        let fleeting = queues.iter().filter(|queue| queue.lasting() < queue.messages);
        let messages: u64 = fleeting.clone().map(|queue| queue.messages - queue.lasting()).sum();
        let names: Vec<String> = fleeting.map(|queue| queue.id.to_string()).collect();
        (messages > 0).then(|| format!("{} in {}", count(messages, "message"), named(&names)))
    }

    pub(super) fn by_name(&self) -> BTreeMap<&QueueName, &CountedQueue> {
        self.queues.iter().map(|queue| (&queue.id, queue)).collect()
    }
}

/// Where the messages of one queue are after a restore.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Balance {
    #[serde(flatten)]
    id: QueueName,
    counted: u64,
    /// `None` if the queue does not exist.
    restored: Option<u64>,
    transient: u64,
    expired: u64,
    consumed: u64,
    missing: u64,
    is_lost: bool,
}

/// The balance of each queue of a backup, the losses first.
#[derive(Default)]
pub(super) struct Comparison(Vec<Balance>);

impl Comparison {
    /// RabbitMQ counts expired and delivered messages only for whole brokers. These totals explain
    /// as much of a difference as they cover.
    fn new(saved: &[CountedQueue], now: &Census) -> Self {
        let present = now.by_name();
        let mut all_expired = now.expired;
        let mut all_delivered = now.delivered;

        let mut balances = Vec::new();
        for queue in saved {
            let restored = present.get(&queue.id).map(|queue| queue.messages);
            let mut gone = queue.messages.saturating_sub(restored.unwrap_or(0));

            let transient = settle(&mut gone, &mut (queue.messages - queue.lasting()));
            let mut consumed = settle(&mut gone, &mut queue.in_flight.clone());
            // A stream always keeps its newest segment.
            let is_trimmed = queue.has_retention && restored > Some(0);
            let mut expired = if is_trimmed { std::mem::take(&mut gone) } else { 0 };
            if queue.kind != QueueType::Stream {
                expired = settle(&mut gone, &mut all_expired);
                if present.get(&queue.id).is_some_and(|queue| queue.consumers > 0) {
                    consumed += settle(&mut gone, &mut all_delivered);
                }
            }

            balances.push(Balance {
                id: queue.id.clone(),
                counted: queue.messages,
                is_lost: gone > 0 || (restored.is_none() && !queue.is_temporary),
                missing: gone,
                restored,
                transient,
                expired,
                consumed,
            });
        }

        balances.sort_by_key(|balance| Reverse((balance.is_lost, balance.counted)));
        Self(balances)
    }

    fn page(&self) -> Page {
        let headings =
            ["queue", "at backup", "restored", "transient", "expired", "consumed", "missing"];
        let mut rows = vec![headings.map(str::to_owned).to_vec()];
        for balance in self.0.iter().take(MOST_ROWS) {
            let Balance { id, counted, restored, transient, expired, consumed, missing, .. } =
                balance;
            let mut row = vec![id.to_string(), format_number(counted)];
            row.push(restored.map_or("no queue".to_owned(), format_number));
            row.extend([transient, expired, consumed, missing].map(format_number));
            rows.push(row);
        }

        let mut page = Page::from(Table::new(rows).align_right(1..7).indent(2).gap(2));
        if self.0.len() > MOST_ROWS {
            page.line(format!("  {} more; -o json has all", self.0.len() - MOST_ROWS));
        }
        page
    }
}

/// Takes as much from both numbers as the smaller one has, and returns that.
fn settle(gone: &mut u64, explanation: &mut u64) -> u64 {
    let explained = (*gone).min(*explanation);
    *gone -= explained;
    *explanation -= explained;
    explained
}

impl Finding for Comparison {
    fn to_json(&self) -> Option<(&'static str, Value)> {
        Some(("queues", json!(self.0)))
    }

    fn result(&self) -> Option<Page> {
        (!self.0.is_empty()).then(|| self.page())
    }

    fn warnings(&self) -> Vec<String> {
        let lost = self.0.iter().filter(|balance| balance.is_lost);
        let names: Vec<String> = lost.map(|balance| balance.id.to_string()).collect();
        if names.is_empty() {
            return Vec::new();
        }
        vec![format!(
            "{} with less than the backup counted: {}",
            count(names.len(), "queue"),
            named(&names)
        )]
    }

    fn has_losses(&self) -> bool {
        self.0.iter().any(|balance| balance.is_lost)
    }
}

#[derive(Debug)]
struct CompareCounts(Arc<Backup>);

pub(super) fn compare(backup: &Arc<Backup>) -> Step {
    Step::reads("count the messages", "of each queue, and compare them with the backup")
        .action(CompareCounts(Arc::clone(backup)))
        .done("messages counted")
}

impl Task for CompareCounts {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let manifest = &self.0.manifest;
        let mut comparison = Comparison::default();
        wait::poll(run, SETTLING.min(run.plan.timeout), || {
            comparison =
                Comparison::new(&manifest.queues, &Census::fetch(run, &manifest.newest().pod)?);
            Ok(Some(!comparison.has_losses()))
        })?;

        run.report.set(comparison);
        Ok(())
    }
}
