//! Checks the messages of a migration: counts them in both clusters, waits until the old cluster is empty, and counts
//! again.

use std::time::Duration;

use anyhow::Result;

use super::wait;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::{BothTotals, Execution, Totals, TransferResult, timed_out};
use crate::plan::transfer::{ClusterEndpoint, TransferCheck, TransferStage};
use crate::tools::rabbitmq::inventory::{self, ClientConnection, ClusterInventory};
use crate::tools::units::{format_duration, named, show_clients, show_messages, show_queues};

/// The time limit for complete answers. A queue whose leader does not answer may be electing a new one.
const ELECTION: Duration = Duration::from_secs(60);

fn totals(old: &ClusterInventory, new: Option<&ClusterInventory>) -> BothTotals {
    let for_cluster = |all: &ClusterInventory| Totals { queues: all.queues.len(), messages: all.messages() };
    BothTotals { old: for_cluster(old), new: new.map(for_cluster).unwrap_or_default() }
}

/// Runs the check of the current stage.
///
/// # Errors
/// A cluster does not answer, the time limit expires, clients are still connected, or something is left in the old
/// cluster or missing in the new one.
pub(super) fn check(run: &mut Execution<'_>, check: &TransferCheck) -> Result<()> {
    match check.stage {
        TransferStage::Count { both } => count(run, check, both),
        TransferStage::Empty => until_empty(run, check),
        TransferStage::Compare => compare(run, check),
        TransferStage::NoClients => require_no_clients(run, check),
        TransferStage::ReadyToRetire => require_ready_to_retire(run, check),
    }
}

fn read_inventory(run: &Execution<'_>, cluster: &ClusterEndpoint) -> Result<Option<ClusterInventory>> {
    Ok(inventory::read(&run.run(&inventory::question(&cluster.target, &cluster.pod))?))
}

/// Asks a cluster until the leader of every queue has reported its messages and every broker its clients.
fn complete_inventory(run: &Execution<'_>, cluster: &ClusterEndpoint) -> Result<ClusterInventory> {
    let mut last = None;
    let is_complete = wait::poll(run, ELECTION.min(run.plan.timeout), || {
        last = read_inventory(run, cluster)?;
        let is_complete = |all: &ClusterInventory| all.unresponsive_queues().is_empty() && all.clients.is_some();
        Ok(Some(last.as_ref().is_some_and(is_complete)))
    })?;
    match last {
        Some(inventory) if is_complete => Ok(inventory),
        last => Err(silent(cluster, last.as_ref()).into()),
    }
}

pub(crate) fn silent(cluster: &ClusterEndpoint, inventory: Option<&ClusterInventory>) -> Failure {
    let queues = inventory.map(ClusterInventory::unresponsive_queues).unwrap_or_default();
    let text = match inventory {
        None => format!("`{}` did not report its queues", cluster.pod),
        Some(_) if queues.is_empty() => format!("a broker of `{}` did not report its clients", cluster.name),
        Some(_) => {
            let count = show_queues(queues.len());
            format!("no broker reported the messages in {count} of `{}`: {}", cluster.name, named(&queues))
        }
    };
    Failure::new(ExitCode::TimedOut, text).hint(format!("mqctl doctor {}", cluster.name))
}

/// Counts both clusters before the transfer. Asks the new cluster first, so that messages that move between the two
/// requests are not counted twice.
fn count(run: &mut Execution<'_>, check: &TransferCheck, both: bool) -> Result<()> {
    let new = if both { Some(complete_inventory(run, &check.new)?) } else { None };
    let old = complete_inventory(run, &check.old)?;
    let before = totals(&old, new.as_ref());
    let is_moving = new.as_ref().is_some_and(|new| !new.shovels.is_empty());
    let certain = before.new.messages + if is_moving { old.ready() } else { old.messages() };
    run.progress.message(&format!("before: {}", describe(check, before)));
    let served = has_clients(&old) || new.as_ref().is_some_and(has_clients);
    run.report.moved = TransferResult { before: Some(before), certain, served, ..TransferResult::default() };
    Ok(())
}

fn has_clients(inventory: &ClusterInventory) -> bool {
    inventory.clients.as_ref().is_none_or(|clients| !clients.is_empty())
}

fn describe(check: &TransferCheck, BothTotals { old, new }: BothTotals) -> String {
    let for_cluster = |cluster: &ClusterEndpoint, all: Totals| {
        format!("{} has {} with {}", cluster.name, show_queues(all.queues), show_messages(all.messages))
    };
    format!("{}, {}", for_cluster(&check.old, old), for_cluster(&check.new, new))
}

fn until_empty(run: &mut Execution<'_>, check: &TransferCheck) -> Result<()> {
    let limit = run.plan.timeout;
    let all = run.report.moved.before.map_or(0, |before| before.old.messages);
    let (mut last_count, mut last) = (None, None);
    let is_empty = wait::poll(run, limit, || {
        let Some(inventory) = read_inventory(run, &check.old)? else { return Ok(Some(false)) };
        let left = inventory.messages();
        if last_count.replace(left) != Some(left) {
            run.progress.message(&format!("{} of {all} left", show_messages(left)));
        }
        let is_empty = inventory.non_empty_queues().is_empty();
        last = Some(inventory);
        Ok(Some(is_empty))
    })?;
    run.report.moved.served |= last.as_ref().is_none_or(has_clients);
    if is_empty { Ok(()) } else { Err(not_empty(check, last.as_ref(), limit).into()) }
}

fn not_empty(check: &TransferCheck, last: Option<&ClusterInventory>, limit: Duration) -> Failure {
    let Some(inventory) = last else { return silent(&check.old, None) };
    let text = format!(
        "{} left in `{}` after {}: {}; the shovels continue",
        show_messages(inventory.messages()),
        check.old.name,
        format_duration(limit),
        named(&inventory.non_empty_queues())
    );
    let status = check.new.target.kubectl(&["exec", &check.new.pod, "--", "rabbitmqctl", "shovel_status"]);
    timed_out(text).hint(format!("{status}   # shows the state of each shovel"))
}

/// Counts both clusters after the transfer. Missing queues are no error here: the report at the end names them.
fn compare(run: &mut Execution<'_>, check: &TransferCheck) -> Result<()> {
    let new = complete_inventory(run, &check.new)?;
    let old = complete_inventory(run, &check.old)?;
    let after = totals(&old, Some(&new));
    run.progress.message(&format!("now: {}", describe(check, after)));
    run.report.moved.after = Some(after);
    run.report.moved.missing = missing(&old, &new);
    run.report.moved.served |= has_clients(&old) || has_clients(&new);
    Ok(())
}

/// Returns the queues that the new cluster lacks. Streams are left out: they are not transferred, and the plan says so.
fn missing(old: &ClusterInventory, new: &ClusterInventory) -> Vec<String> {
    let streams = old.streams();
    old.lacking_in(new).into_iter().filter(|queue| !streams.contains(queue)).collect()
}

fn require_no_clients(run: &mut Execution<'_>, check: &TransferCheck) -> Result<()> {
    let inventory = complete_inventory(run, &check.old)?;
    let clients = inventory.clients.as_deref().unwrap_or_default();
    if clients.is_empty() {
        // The last client may have published more messages before it disconnected.
        return if inventory.is_unused() { Ok(()) } else { until_empty(run, check) };
    }
    let (old, new) = (&check.old.name, &check.new.name);
    let text = format!(
        "all messages of `{old}` are in `{new}`, but {}; the shovels continue to move new messages",
        still_connected(old, clients)
    );
    Err(Failure::new(ExitCode::TimedOut, text)
        .hint(format!("point the clients to {}, then run the same command again", check.new.address()))
        .code(ErrorCode::Migration)
        .into())
}

/// Counts both clusters once more before the old one is stopped.
fn require_ready_to_retire(run: &mut Execution<'_>, check: &TransferCheck) -> Result<()> {
    let new = complete_inventory(run, &check.new)?;
    let old = complete_inventory(run, &check.old)?;
    let both = totals(&old, Some(&new));
    run.progress.message(&format!("now: {}", describe(check, both)));
    run.report.moved.before = Some(both);
    run.report.moved.after = Some(both);
    still_in_use(check, &old, &new).map_or(Ok(()), |failure| Err(failure.into()))
}

/// Returns why the old cluster cannot be stopped yet.
pub(crate) fn still_in_use(check: &TransferCheck, old: &ClusterInventory, new: &ClusterInventory) -> Option<Failure> {
    let (name, missing) = (&check.old.name, missing(old, new));
    let clients = old.clients.as_deref().unwrap_or_default();
    let reason = if !old.non_empty_queues().is_empty() {
        format!("{} in `{name}`: {}", show_messages(old.messages()), named(&old.non_empty_queues()))
    } else if !clients.is_empty() {
        still_connected(name, clients)
    } else if !missing.is_empty() {
        format!("`{}` does not have {} of `{name}`: {}", check.new.name, show_queues(missing.len()), named(&missing))
    } else {
        return None;
    };
    let failure = Failure::before_changes(ExitCode::Mismatch, format!("cannot retire `{name}`: {reason}"))
        .hint(format!("mqctl migrate {name}   # moves what is left"))
        .hint(format!("point its clients to {}", check.new.address()));
    Some(failure.code(ErrorCode::Migration))
}

/// `2 clients are still connected to `orders`: 10.0.0.1:5000, 10.0.0.2:5000`
fn still_connected(name: &str, clients: &[ClientConnection]) -> String {
    let are = if clients.len() == 1 { "is" } else { "are" };
    let shown: Vec<String> = clients.iter().map(ClientConnection::shown).collect();
    format!("{} {are} still connected to `{name}`: {}", show_clients(clients.len()), named(&shown))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn moved(certain: u64, after: u64, served: bool) -> TransferResult {
        let totals = |messages| Totals { queues: 2, messages };
        let before = Some(BothTotals { old: totals(certain), new: Totals::default() });
        let after = Some(BothTotals { old: totals(0), new: totals(after) });
        TransferResult { before, after, certain, served, missing: Vec::new() }
    }

    #[test]
    fn reports_fewer_messages_as_lost_unless_clients_were_served() {
        assert!(!moved(9, 9, false).has_losses() && moved(9, 9, false).warnings().is_empty());
        assert!(!moved(9, 12, false).has_losses(), "clients may publish");
        assert!(moved(9, 8, false).has_losses());
        assert_eq!(moved(9, 8, false).warnings(), ["9 messages before, 8 now"]);
        assert!(!moved(9, 8, true).has_losses() && moved(9, 8, true).warnings().len() == 1);
    }

    #[test]
    fn reports_a_missing_queue_as_lost() {
        let lacks = TransferResult { missing: vec!["/ a".to_owned()], ..moved(9, 9, true) };
        assert!(lacks.has_losses());
        assert_eq!(lacks.warnings(), ["1 queue missing in the new cluster: / a"]);
        assert_eq!(lacks.to_json().unwrap()["missing"], json!(["/ a"]));
        assert_eq!(TransferResult::default().to_json(), None);
    }
}
