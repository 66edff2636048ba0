//! Outages and maintenance under a real Argo CD or Flux, with pruning and self-healing. No volume
//! may be deleted, no confirmed message may be lost, and the controller must be back in charge
//! afterward.

mod adoption;
mod advice;
mod deadlock;
mod guide;
mod release;
mod suspension;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [deadlock::tests(), suspension::tests(), guide::tests(), advice::tests(), adoption::tests()]
        .into_iter()
        .flatten()
        .collect()
}
