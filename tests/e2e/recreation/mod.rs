//! Recreating queues with their messages and bindings, in `definitions sync` and in a scale-down.

mod journey;
mod kills;
mod ledger;
mod queues;
mod refusals;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [journey::tests(), refusals::tests(), kills::tests()].into_iter().flatten().collect()
}
