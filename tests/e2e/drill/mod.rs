//! The drill runs every row in the fault table through the same steps:
//!
//! 1. Clients publish numbered messages with confirms to classic queues, a quorum queue, a stream
//!    and a delay queue, and keep a ledger.
//! 2. The row injects its fault.
//! 3. `doctor` reports the cause first, and `status` and `recover` give the same verdict.
//! 4. The fix from `doctor` is run exactly as printed, at most three times.
//! 5. Once mqctl says the release is healthy, a client publishes and consumes through every broker.
//!    The ledger must match, except for any loss that mqctl announced.
//!
//! To add a fault, add a row to a file in `faults/`. The soak test draws from the same rows. Client
//! faults have their own table in `applications/`, because the brokers stay healthy.

pub(crate) mod advice;
mod applications;
pub(crate) mod backup;
mod changed_by_hand;
mod drain;
mod every_series;
mod faults;
pub(crate) mod ledger;
mod lost_nodes;
mod partitions;
mod release;
mod remedies;
mod slow_nodes;
pub(crate) mod soak;
mod start_order;
mod survivors;
mod symptoms;
mod unmanaged;

use std::sync::{Arc, Mutex};

use self::faults::Fault;
use self::release::Release;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;

/// A setup's releases that earlier rows left intact. They're deleted when the setup's last row
/// finishes.
type Idle = Arc<Mutex<Vec<Release>>>;

pub(crate) fn tests() -> Vec<Test> {
    // Rows with the same setup run back to back, to keep the number of idle brokers low.
    let mut by_setup: Vec<(Setup, Vec<Fault>)> = Vec::new();
    for fault in faults::all() {
        match by_setup.iter_mut().find(|(setup, _)| *setup == fault.setup) {
            Some((_, rows)) => rows.push(fault),
            None => by_setup.push((fault.setup, vec![fault])),
        }
    }

    let mut tests = applications::tests();
    tests.extend(start_order::tests());
    tests.extend(lost_nodes::tests());
    tests.extend(changed_by_hand::tests());
    tests.extend(partitions::tests());
    tests.extend(every_series::tests());
    tests.extend(unmanaged::tests());
    tests.push(drain::test());
    tests.push(survivors::test());
    tests.push(slow_nodes::test());
    for (_, rows) in by_setup {
        let idle = Idle::default();
        tests.extend(rows.into_iter().map(|fault| test(fault, Arc::clone(&idle))));
    }
    tests
}

fn test(fault: Fault, idle: Idle) -> Test {
    let test = Test::new(fault.name, move || run(&fault, &idle)).sharing(fault.setup);
    let test = fault.setup.if_possible(test);
    let test = if fault.needs_whole_cluster { test.alone().on_test_cluster("ipv4") } else { test };
    if fault.is_core { test } else { test.long() }
}

fn run(fault: &Fault, idle: &Idle) {
    let reused = idle.lock().expect("no row fails with the lock").pop();
    let mut release = reused.unwrap_or_else(|| Release::install(fault.setup, "drill"));

    // Diagnosing and repairing a node takes the right to read and change it.
    if fault.needs_whole_cluster {
        release.world.become_cluster_admin();
    }
    let broken_promises = release.drill(fault);
    release.world.become_ordinary_user();
    assert!(broken_promises.is_empty(), "{}\n{}", broken_promises.join("\n"), release.transcript());

    if fault.leaves_whole && fault.setup.is_cheap_when_idle() {
        idle.lock().expect("no row fails with the lock").push(release);
    }
}
