//! Broker logs: timestamps, boot phases, and which lines mqctl trusts.

pub(crate) mod boot_phase;
pub(crate) mod digest;
pub(crate) mod events;
pub(crate) mod mask;
pub(crate) mod stamp;
pub mod trusted;

/// The two logs that Kubernetes keeps for a container.
#[derive(Clone, Default)]
pub struct Logs {
    pub current: String,
    /// From before the last restart. Empty if there was none, or if the log wasn't read.
    pub previous: String,
}

impl Logs {
    /// Returns the current log first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &String> {
        [&self.current, &self.previous].into_iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut String> {
        [&mut self.current, &mut self.previous].into_iter()
    }

    pub(crate) fn map(&self, mut convert: impl FnMut(&str) -> String) -> Self {
        Self { current: convert(&self.current), previous: convert(&self.previous) }
    }
}
