//! Verifies a migration by counting the messages in both clusters, waiting for the old one to
//! drain, and counting again.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use super::selection::{Selection, consumers};
use crate::chart::ResourceNames;
use crate::engine::execution::{Execution, timed_out};
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Task, wait};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::inventory::{self, ClientConnection, ClusterInventory};
use crate::rabbitmq::queues::Queue;
use crate::rabbitmq::shovels::{self, Shovel};
use crate::system::units::format_duration;
use crate::text::mqctl;
use crate::text::numbers::format_number;
use crate::text::plurals::{count, named};

/// How long to wait for a complete response. An unresponsive queue may be electing a new leader.
const ELECTION: Duration = Duration::from_secs(60);

/// How to reach one of the two clusters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEndpoint {
    /// The profile name.
    pub name: String,
    pub target: Target,
    pub pod: String,
    pub user: String,
    /// The Service for clients inside the cluster, with its port.
    pub host: String,
}

impl ClusterEndpoint {
    /// Returns the AMQP address, without the password.
    pub fn address(&self) -> String {
        format!("amqp://{}@{}", self.user, self.host)
    }

    /// Fails unless every queue leader reported its messages and every broker reported its clients.
    pub(super) fn require_complete(
        &self,
        inventory: Option<ClusterInventory>,
    ) -> Result<ClusterInventory, Failure> {
        match inventory {
            Some(inventory) if is_complete(&inventory) => Ok(inventory),
            incomplete => Err(self.incomplete_answer(incomplete.as_ref())),
        }
    }

    fn incomplete_answer(&self, inventory: Option<&ClusterInventory>) -> Failure {
        let Self { name, pod, .. } = self;
        let message = match inventory.map(ClusterInventory::unresponsive_queues) {
            None => format!("`{pod}` did not report its queues"),
            Some(queues) if queues.is_empty() => {
                format!("a broker in `{name}` did not report its clients")
            }
            Some(queues) => format!(
                "could not get a message count for {} in `{name}`: {}",
                count(queues.len(), "queue"),
                named(&queues)
            ),
        };
        Failure::new(ErrorKind::TimedOut, message).hint(mqctl!["doctor", name])
    }

    /// Polls the cluster until it returns a complete inventory.
    fn wait_for_inventory(&self, run: &Execution<'_>) -> Result<ClusterInventory> {
        let mut last = None;
        let limit = run.plan.short_timeout(ELECTION);
        let mut obstacles = wait::Obstacles::new(limit);
        wait::poll(run, limit, || {
            last = self.fetch_inventory(run)?;
            if !last.as_ref().is_some_and(is_complete) {
                obstacles.show(run, &self.incomplete_answer(last.as_ref()).message);
            }
            Ok(Some(last.as_ref().is_some_and(is_complete)))
        })?;
        Ok(self.require_complete(last)?)
    }

    pub(super) fn fetch_inventory(&self, run: &Execution<'_>) -> Result<Option<ClusterInventory>> {
        let reply = run.run(&inventory::query(&self.target, &self.pod))?;
        Ok(inventory::read(&reply))
    }

    fn describe(&self, totals: Totals) -> String {
        let queues = count(totals.queues, "queue");
        format!("{} has {queues} with {}", self.name, count(totals.messages, "message"))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferCheck {
    pub old: ClusterEndpoint,
    pub new: ClusterEndpoint,
    pub stage: TransferStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferStage {
    /// Counts the messages. `both` is false if the new release is not installed yet.
    Count { both: bool },
    /// Waits for the shovels to drain their queues.
    Empty,
    /// Checks whether the new cluster has everything.
    Compare,
    /// Checks that no client is connected to the old cluster.
    NoClients,
    /// Looks for messages that the shovels couldn't move.
    LeftBehind,
    /// Checks that nothing is left in the old cluster or missing from the new one.
    ReadyToRetire,
}

impl Task for TransferCheck {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        match self.stage {
            TransferStage::Empty | TransferStage::NoClients => vec![self.deletion_of(&[])],
            _ => Vec::new(),
        }
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        match self.stage {
            TransferStage::Count { both } => self.count_before(run, both),
            TransferStage::Empty => self.wait_until_empty(run),
            TransferStage::Compare => self.count_after(run),
            TransferStage::NoClients => self.require_no_clients(run),
            TransferStage::LeftBehind => self.count_left_behind(run),
            TransferStage::ReadyToRetire => self.require_ready_to_retire(run),
        }
    }

    fn is_wait(&self) -> bool {
        self.stage == TransferStage::Empty
    }
}

impl TransferCheck {
    /// Queries the new cluster first, so that messages moving between the two requests aren't
    /// counted twice.
    fn count_before(&self, run: &mut Execution<'_>, both: bool) -> Result<()> {
        let new = if both { Some(self.new.wait_for_inventory(run)?) } else { None };
        let old = self.old.wait_for_inventory(run)?;

        let before = BothTotals::of(&old, new.as_ref());
        run.progress.message(&format!("before: {}", self.describe(before)));

        let is_moving = new.as_ref().is_some_and(|new| !new.shovels.is_empty());
        let certainly_in_old = if is_moving { old.ready() } else { old.messages() };
        run.report.set(TransferResult {
            before: Some(before),
            certain: before.new.messages + certainly_in_old,
            served: old.has_clients() || new.as_ref().is_some_and(ClusterInventory::has_clients),
            ..TransferResult::default()
        });
        Ok(())
    }

    /// Waits for the queues that have a shovel. Stops any shovel that starts to compete with a
    /// consumer.
    fn wait_until_empty(&self, run: &mut Execution<'_>) -> Result<()> {
        let limit = run.plan.timeout;
        let before = run.report.output::<TransferResult>().before;
        let total = format_number(before.map_or(0, |before| before.old.messages));
        let mut running: HashSet<Shovel> =
            self.new.wait_for_inventory(run)?.shovels.into_iter().collect();

        let mut last: Option<ClusterInventory> = None;
        let is_empty = wait::poll(run, limit, || {
            let Some(mut moving) = self.old.fetch_inventory(run)? else { return Ok(Some(false)) };

            if moving.has_clients() {
                let mut contested: Vec<&Queue> = moving.transferable_queues().collect();
                contested.retain(|it| consumers(it) > 1 && running.remove(&Shovel::for_queue(it)));
                self.stop_shovels(run, &contested)?;
            }
            moving.queues.retain(|queue| running.contains(&Shovel::for_queue(queue)));

            let left = moving.messages();
            if last.as_ref().is_none_or(|last| last.messages() != left) {
                run.progress.message(&format!("{} left out of {total}", count(left, "message")));
            }

            let is_empty = moving.non_empty_queues().is_empty();
            last = Some(moving);
            Ok(Some(is_empty))
        })?;
        let has_clients = last.as_ref().is_none_or(ClusterInventory::has_clients);
        run.report.output::<TransferResult>().served |= has_clients;

        if is_empty {
            return Ok(());
        }
        let Some(inventory) = last else { return Err(self.old.incomplete_answer(None).into()) };
        if has_clients && self.leave_to_clients(run, &inventory)? == 0 {
            return Ok(());
        }

        let message = format!(
            "{} left in `{}` after {}: {}; the shovels are still running",
            count(inventory.messages(), "message"),
            self.old.name,
            format_duration(limit),
            named(&inventory.non_empty_queues())
        );
        let status = self.new.target.exec(&self.new.pod, &["rabbitmqctl", "shovel_status"]);
        Err(timed_out(message).hint(status.comment("shows the state of each shovel")).into())
    }

    /// Stops the shovels that must not outlast this run, and returns how many are left.
    fn leave_to_clients(&self, run: &Execution<'_>, old: &ClusterInventory) -> Result<usize> {
        let new = self.new.wait_for_inventory(run)?;
        let selection = Selection::of(old, Some(&new));

        self.stop_shovels(run, &selection.stop)?;
        Ok(selection.keep.len())
    }

    fn stop_shovels(&self, run: &Execution<'_>, queues: &[&Queue]) -> Result<()> {
        if queues.is_empty() {
            return Ok(());
        }

        run.require(self.deletion_of(queues).command())?;
        let stopped = count(queues.len(), "shovel");
        run.progress.message(&format!("stopped {stopped}: clients are using {}", self.old.name));
        Ok(())
    }

    fn deletion_of(&self, queues: &[&Queue]) -> Op {
        shovels::delete_shovels_of(queues).op(&self.new.target, &self.new.pod)
    }

    /// Missing queues aren't an error here, because the final report lists them.
    fn count_after(&self, run: &mut Execution<'_>) -> Result<()> {
        let new = self.new.wait_for_inventory(run)?;
        let old = self.old.wait_for_inventory(run)?;

        let after = BothTotals::of(&old, Some(&new));
        run.progress.message(&format!("now: {}", self.describe(after)));
        if old.non_empty_queues().is_empty() && old.immovable().is_none() {
            run.done_message = Some(format!("{} has no messages left", self.old.name));
        }

        let result = run.report.output::<TransferResult>();
        result.after = Some(after);
        result.missing = missing_queues(&old, &new);
        result.served |= old.has_clients() || new.has_clients();
        Ok(())
    }

    fn count_left_behind(&self, run: &mut Execution<'_>) -> Result<()> {
        let name = &self.old.name;
        let Some(messages) = self.old.wait_for_inventory(run)?.immovable() else { return Ok(()) };

        let retire = mqctl!["migrate", name, "--retire"];
        let warning = format!(
            "`{name}` still has {messages}, which can't be moved. Everything else is at {}. Once \
             nobody needs them, run `{retire}`",
            self.new.address()
        );
        run.report.output::<TransferResult>().left_behind = Some(warning);
        Ok(())
    }

    fn require_no_clients(&self, run: &mut Execution<'_>) -> Result<()> {
        let (old, new) = (&self.old.name, &self.new.name);

        // The last client may have published more messages before it disconnected.
        let mut inventory = self.old.wait_for_inventory(run)?;
        if !inventory.has_clients() && !inventory.is_unused() {
            self.wait_until_empty(run)?;
            inventory = self.old.wait_for_inventory(run)?;
        }

        if inventory.is_unused() {
            return Ok(());
        }
        let left = count(inventory.messages(), "message");
        if !inventory.has_clients() {
            return Err(
                timed_out(format!("`{old}` has no more clients, but still has {left}")).into()
            );
        }

        let forwarded = match self.leave_to_clients(run, &inventory)? {
            0 => format!("Nothing is being forwarded to `{new}` yet."),
            queues => format!("Shovels keep forwarding {} to `{new}`.", count(queues, "queue")),
        };
        let message = format!(
            "{}\n  `{old}` keeps serving its consumers, and has {left}. {forwarded}",
            still_connected(old, inventory.clients.as_deref().unwrap_or_default())
        );
        let again = mqctl!["migrate", old].comment("after each move, so that the messages follow");
        Err(Failure::new(ErrorKind::TimedOut, message)
            .hint(format!("point the clients to {}, consumers first", self.new.address()))
            .hint(again)
            .code(ErrorCode::Migration)
            .into())
    }

    /// Counts both clusters once more before the old one is stopped.
    fn require_ready_to_retire(&self, run: &mut Execution<'_>) -> Result<()> {
        let new = self.new.wait_for_inventory(run)?;
        let old = self.old.wait_for_inventory(run)?;

        let totals = BothTotals::of(&old, Some(&new));
        run.progress.message(&format!("now: {}", self.describe(totals)));

        let result = run.report.output::<TransferResult>();
        result.before = Some(totals);
        result.after = Some(totals);
        Ok(self.require_unused(&old, &new)?)
    }

    /// Fails if the old cluster cannot be stopped yet.
    pub(crate) fn require_unused(
        &self,
        old: &ClusterInventory,
        new: &ClusterInventory,
    ) -> Result<(), Failure> {
        let name = &self.old.name;
        let non_empty = old.non_empty_queues();
        let clients = old.clients.as_deref().unwrap_or_default();
        let missing = missing_queues(old, new);

        let reason = if !non_empty.is_empty() {
            format!("{} left in `{name}`: {}", count(old.messages(), "message"), named(&non_empty))
        } else if !clients.is_empty() {
            still_connected(name, clients)
        } else if !missing.is_empty() {
            let queues = count(missing.len(), "queue");
            format!("`{}` is missing {queues} from `{name}`: {}", self.new.name, named(&missing))
        } else {
            return Ok(());
        };

        let message = format!("cannot retire `{name}`: {reason}");
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(mqctl!["migrate", name].comment("to move the rest"))
            .hint(format!("point its clients to {}", self.new.address()))
            .code(ErrorCode::Migration))
    }

    fn describe(&self, totals: BothTotals) -> String {
        format!("{}, {}", self.old.describe(totals.old), self.new.describe(totals.new))
    }
}

/// Creates the planned shovels, except where clients have shown up since. Installing the new release
/// can take minutes.
#[derive(Debug)]
pub(super) struct StartShovels {
    pub(super) old: ClusterEndpoint,
    pub(super) new: ClusterEndpoint,
    pub(super) planned: Vec<Queue>,
}

impl StartShovels {
    fn creation_of(&self, queues: &[&Queue]) -> Op {
        shovels::create_shovels(&self.old.host, queues).op(&self.new.target, &self.new.pod)
    }
}

impl Task for StartShovels {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.creation_of(&self.planned.iter().collect::<Vec<_>>())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let new = self.new.wait_for_inventory(run)?;
        let old = self.old.wait_for_inventory(run)?;

        let planned: HashSet<[String; 2]> = self.planned.iter().map(Queue::names).collect();
        let mut queues = Selection::of(&old, Some(&new)).start;
        queues.retain(|queue| planned.contains(&queue.names()));

        if !queues.is_empty() {
            run.require(self.creation_of(&queues).command())?;
        }
        run.done_message = Some(format!("Created {}", count(queues.len(), "shovel")));
        Ok(())
    }
}

fn is_complete(inventory: &ClusterInventory) -> bool {
    inventory.unresponsive_queues().is_empty() && inventory.clients.is_some()
}

/// Queues missing from the new cluster. Streams don't count, since the plan already says they won't
/// be moved.
fn missing_queues(old: &ClusterInventory, new: &ClusterInventory) -> Vec<String> {
    let streams = old.streams();
    old.missing_from(new).into_iter().filter(|queue| !streams.contains(queue)).collect()
}

/// For example, "2 clients are still connected to `orders`: 10.0.0.1:5000, 10.0.0.2:5000".
fn still_connected(name: &str, clients: &[ClientConnection]) -> String {
    let are = if clients.len() == 1 { "is" } else { "are" };
    let shown: Vec<String> = clients.iter().map(ClientConnection::shown).collect();
    format!(
        "{} {are} still connected to `{name}`: {}",
        count(clients.len(), "client"),
        named(&shown)
    )
}

/// A cluster's queue and message counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Totals {
    pub(crate) queues: usize,
    pub(crate) messages: u64,
}

impl Totals {
    fn of(inventory: &ClusterInventory) -> Self {
        Self { queues: inventory.queues.len(), messages: inventory.messages() }
    }
}

/// Totals for the old and new clusters in a migration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct BothTotals {
    pub(crate) old: Totals,
    pub(crate) new: Totals,
}

impl BothTotals {
    fn of(old: &ClusterInventory, new: Option<&ClusterInventory>) -> Self {
        Self { old: Totals::of(old), new: new.map(Totals::of).unwrap_or_default() }
    }

    fn messages(self) -> u64 {
        self.old.messages + self.new.messages
    }
}

/// The queues and messages that a migration counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TransferResult {
    pub(crate) before: Option<BothTotals>,
    pub(crate) after: Option<BothTotals>,
    /// The initial message count across both clusters. Excludes messages that a shovel may have in
    /// flight, which could be counted twice.
    pub(crate) certain: u64,
    /// Queues that exist in the old cluster but not in the new one.
    pub(crate) missing: Vec<String>,
    /// Clients may have consumed messages during the migration.
    pub(crate) served: bool,
    /// A warning about messages that only the old cluster has.
    pub(crate) left_behind: Option<String>,
}

impl TransferResult {
    fn has_fewer_messages(&self) -> bool {
        self.after.is_some_and(|after| after.messages() < self.certain)
    }
}

/// Queue and message counts before and after a migration.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Migrated<'a> {
    before: BothTotals,
    after: Option<BothTotals>,
    /// Queues that exist in the old cluster but not in the new one.
    missing: &'a [String],
    warnings: Vec<String>,
}

impl ReportSection for Migrated<'_> {
    const KEY: &'static str = "moved";
}

impl TaskOutput for TransferResult {
    /// Whether the new cluster lacks any queues, or any messages that clients couldn't have consumed.
    fn has_losses(&self) -> bool {
        !self.missing.is_empty()
            || self.left_behind.is_some()
            || (self.has_fewer_messages() && !self.served)
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.left_behind.clone());
        if !self.missing.is_empty() {
            let queues = count(self.missing.len(), "queue");
            warnings.push(format!("the new cluster is missing {queues}: {}", named(&self.missing)));
        }
        if let Some(after) = self.after
            && self.has_fewer_messages()
        {
            let why = if self.served { "; clients may have consumed the rest" } else { "" };
            warnings.push(format!(
                "counted {} before, but {} now{why}",
                count(self.certain, "message"),
                format_number(after.messages())
            ));
        }
        warnings
    }

    /// Returns `None` if nothing was counted.
    fn section(&self) -> Option<Section> {
        Some(Section::new(&Migrated {
            before: self.before?,
            after: self.after,
            missing: &self.missing,
            warnings: self.warnings(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn moved(certain: u64, after: u64, served: bool) -> TransferResult {
        let totals = |messages| Totals { queues: 2, messages };
        let before = Some(BothTotals { old: totals(certain), new: Totals::default() });
        let after = Some(BothTotals { old: totals(0), new: totals(after) });
        TransferResult { before, after, certain, served, ..TransferResult::default() }
    }

    #[test]
    fn reports_fewer_messages_as_lost_unless_clients_were_served() {
        assert!(!moved(9, 9, false).has_losses() && moved(9, 9, false).warnings().is_empty());
        assert!(!moved(9, 12, false).has_losses(), "clients may publish");
        assert!(moved(9, 8, false).has_losses());
        assert_eq!(moved(9, 8, false).warnings(), ["counted 9 messages before, but 8 now"]);
        assert!(!moved(9, 8, true).has_losses() && moved(9, 8, true).warnings().len() == 1);
    }

    #[test]
    fn reports_a_missing_queue_as_lost() {
        let lacks = TransferResult { missing: vec!["/ a".to_owned()], ..moved(9, 9, true) };
        assert!(lacks.has_losses());
        assert_eq!(lacks.warnings(), ["the new cluster is missing 1 queue: / a"]);
        assert_eq!(lacks.section().unwrap().1["missing"], json!(["/ a"]));
        assert!(TransferResult::default().section().is_none());
    }
}
