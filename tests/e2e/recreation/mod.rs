//! Recreating queues with their messages and bindings, in `definitions sync` and in a scale-down.

mod journey;
mod kills;
mod ledger;
mod queues;
mod refusals;
mod stored_record;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    let topics = [journey::tests(), refusals::tests(), kills::tests(), stored_record::tests()];
    topics.into_iter().flatten().collect()
}
