//! Batches of calls that run in parallel.

use std::ops::Range;

use super::CommandSpec;

/// Collects a variable number of calls. Adding one returns the index of its reply, so callers don't
/// have to count.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) calls: Vec<CommandSpec>,
}

impl Batch {
    pub(crate) fn add(&mut self, call: CommandSpec) -> usize {
        self.add_all([call]).start
    }

    pub(crate) fn add_all(&mut self, calls: impl IntoIterator<Item = CommandSpec>) -> Range<usize> {
        let start = self.calls.len();
        self.calls.extend(calls);
        start..self.calls.len()
    }
}
