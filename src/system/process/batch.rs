//! Calls that run in parallel, and the places of their replies.

use std::ops::Range;

use super::CommandSpec;

/// Collects calls whose number varies. Adding a call returns the position of its reply, so that no
/// caller has to count.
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
