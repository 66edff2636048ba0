//! Records the output of child processes for a support bundle.

use std::fmt;

use super::output::CommandOutput;

pub(crate) struct RecordedCall {
    /// The command line.
    pub(crate) command: String,
    pub(crate) reply: CommandOutput,
}

/// The calls so far, if they're being recorded.
#[derive(Default)]
pub(super) struct Recording(pub(super) Option<Vec<RecordedCall>>);

/// Omits the recording, which may contain secrets.
impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recording")
    }
}
