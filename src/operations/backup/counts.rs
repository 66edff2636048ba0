//! Counts the messages of each queue for a backup, and compares a restored cluster with that.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::balance::{self, Balance};
use super::delays::{self, Holds};
use super::manifest::Manifest;
use super::repository::Backup;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::engine::{Step, Task, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::broker::{self, Function};
use crate::rabbitmq::queues::{QueueName, QueueType};
use crate::system::process::CommandSpec;
use crate::system::units::{count, format_number, named};
use crate::text::Text;
use crate::ui::page::{Page, Table};

/// The time that queues get to answer after a start, and to apply their logs.
const SETTLING: Duration = Duration::from_secs(30);
/// The page lists this many queues. JSON has all.
const MOST_ROWS: usize = 20;

/// The longest usual time from a count until the broker has stopped.
pub(super) const STOPPING_SECONDS: u64 = 30;

/// The answer of `mqctl_backup:count`. Times are in milliseconds, by the clocks of the brokers, and
/// totals are those since the brokers have started.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Census {
    pub(crate) queues: Vec<CountedQueue>,
    pub(super) routes: BTreeMap<String, Route>,
    pub(super) time: u64,
    pub(super) uptime: u64,
    pub(super) delivered: u64,
    /// The messages that have expired in queues without a dead-letter exchange.
    pub(super) discarded: u64,
    /// For each broker, the folders of its members of quorum queues.
    pub(super) member_folders: Vec<(String, Vec<String>)>,
}

/// Where a dead-letter exchange and a routing key lead.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Route {
    pub(super) vhost: String,
    pub(super) targets: Vec<String>,
    /// Each target gets every message. Otherwise the message decides, by its routing key or headers.
    pub(super) is_certain: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "independent facts from the broker")]
pub(crate) struct CountedQueue {
    #[serde(flatten)]
    pub(super) id: QueueName,
    #[serde(rename = "type")]
    pub(crate) kind: QueueType,
    #[serde(default)]
    pub(crate) members: Vec<String>,
    /// Changes if a quorum queue or a stream is deleted and declared again.
    #[serde(default, skip_serializing)]
    pub(super) identity: String,
    /// Zero in the backups of earlier versions, which have none of the optional fields either.
    #[serde(default)]
    pub(super) counted_at: u64,

    /// If dead letters were moving during the count, this is the lower reading.
    pub(super) messages: u64,
    #[serde(default, skip_serializing)]
    pub(super) most_messages: u64,
    pub(super) transient: u64,
    pub(super) unacked: u64,

    pub(super) consumers: u64,
    #[serde(default, skip_serializing)]
    pub(super) delivered: u64,
    #[serde(default, skip_serializing)]
    pub(super) delivered_per_second: u64,
    /// The most that consumers can have finished between this count and the stop of the broker.
    #[serde(default)]
    pub(super) in_flight: u64,

    /// The queue may end with its broker or with its consumers.
    pub(super) is_temporary: bool,
    /// RabbitMQ deletes the queue when it has been unused for this long.
    pub(super) expires: Option<u64>,
    /// Only for a quorum queue with `expires` and without consumers.
    pub(super) last_use: Option<u64>,
    pub(super) message_ttl: Option<u64>,
    /// When the message at the head expires, by its own TTL or the queue's.
    pub(super) first_expiry: Option<u64>,
    /// The queue is at its length limit.
    #[serde(default, skip_serializing)]
    pub(super) is_full: bool,
    /// A stream that deletes its oldest messages.
    pub(super) has_retention: bool,
    #[serde(default)]
    pub(super) first_offset: u64,

    /// The id of its dead-letter route.
    pub(super) route: Option<String>,
    #[serde(default)]
    pub(super) is_at_most_once: bool,
}

impl CountedQueue {
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.identity == other.identity && self.members == other.members
    }

    /// The messages that outlive a restart for certain.
    pub(super) fn lasting(&self) -> u64 {
        if self.is_temporary { 0 } else { self.messages.saturating_sub(self.transient) }
    }

    /// The higher reading.
    pub(super) fn most(&self) -> u64 {
        self.messages.max(self.most_messages)
    }

    /// Whether a message that was in the queue at the count, or came right after, can have expired
    /// by this time.
    pub(super) fn is_due_at(&self, time: u64) -> bool {
        let by_ttl = self.message_ttl.map(|ttl| self.counted_at.saturating_add(ttl));
        [self.first_expiry, by_ttl].into_iter().flatten().any(|expiry| expiry <= time)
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

/// The balance of each queue of a backup, the losses first.
#[derive(Default)]
pub(crate) struct Comparison(Vec<Balance>);

impl Comparison {
    fn new(manifest: &Manifest, now: &Census) -> Self {
        let mut balances = balance::draw_up(manifest, now);
        balances.sort_by_key(|balance| Reverse((balance.is_lost, balance.counted)));
        Self(balances)
    }

    fn page(&self) -> Page {
        let headings = [
            "queue",
            "at backup",
            "restored",
            "transient",
            "expired",
            "consumed",
            "dead-lettered",
            "missing",
        ];
        let mut rows = vec![headings.map(str::to_owned).to_vec()];
        for balance in self.0.iter().take(MOST_ROWS) {
            let Balance { transient, expired, consumed, dead_lettered, missing, .. } = balance;
            let mut row = vec![balance.id.to_string(), format_number(balance.counted)];
            row.push(balance.restored.map_or("no queue".to_owned(), format_number));
            row.extend([transient, expired, consumed, dead_lettered, missing].map(format_number));
            rows.push(row);
        }

        let mut page = Page::from(Table::new(rows).align_right(1..8).indent(2).gap(2));
        if self.0.len() > MOST_ROWS {
            page.line(format!("  {} more; -o json has all", self.0.len() - MOST_ROWS));
        }
        page
    }
}

impl TaskOutput for Comparison {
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
            "messages that the backup counted are missing from {}: {}",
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

pub(crate) fn compare(backup: &Arc<Backup>) -> Step {
    let warnings = delays::warnings(&backup.manifest).into_iter().map(Text::from).collect();
    let step = Step::reads("count the messages", "of each queue, and compare them with the backup");
    Step { warnings, ..step }.action(CompareCounts(Arc::clone(backup))).done("messages counted")
}

impl Task for CompareCounts {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        Holds::new(&self.0.manifest).admit_clients(target)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let manifest = &self.0.manifest;
        let mut comparison = Comparison::default();
        let counted = wait::poll(run, SETTLING.min(run.plan.timeout), || {
            comparison = Comparison::new(manifest, &Census::fetch(run, &manifest.newest().pod)?);
            Ok(Some(!comparison.has_losses()))
        });

        for op in Holds::new(manifest).admit_clients(&run.plan.target) {
            run.require(op.command())?;
        }
        counted?;
        run.report.set(comparison);
        Ok(())
    }
}
