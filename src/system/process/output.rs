//! What a child process printed, and how it ended.

use zeroize::Zeroizing;

/// The output of a child process. It does not implement `Debug`, because it may contain a
/// Kubernetes Secret.
#[derive(Clone)]
pub struct CommandOutput {
    /// The exit code, or `None` if the child was killed by a signal or timed out.
    pub code: Option<i32>,
    pub stdout: Zeroizing<String>,
    pub stderr: String,
    pub timed_out: bool,
}

/// The `stderr` of an abandoned call.
const ABANDONED: &str = "mqctl has stopped waiting";

impl CommandOutput {
    pub(crate) fn printed(stdout: impl Into<String>) -> Self {
        Self {
            code: Some(0),
            stdout: Zeroizing::new(stdout.into()),
            stderr: String::new(),
            timed_out: false,
        }
    }

    pub(crate) fn failed(stderr: &str) -> Self {
        Self { code: Some(1), stderr: stderr.to_owned(), ..Self::printed("") }
    }

    pub(crate) fn timed_out() -> Self {
        Self { code: None, stdout: Zeroizing::default(), stderr: String::new(), timed_out: true }
    }

    pub(super) fn abandoned() -> Self {
        Self { stderr: ABANDONED.to_owned(), ..Self::timed_out() }
    }

    /// Whether the caller canceled the call before it timed out.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.timed_out && self.stderr == ABANDONED
    }

    pub fn success(&self) -> bool {
        self.code == Some(0)
    }
}

/// Converts output without copying it, because a definitions export can be many megabytes.
pub(super) fn into_text(mut bytes: Vec<u8>) -> Zeroizing<String> {
    bytes.shrink_to_fit();
    Zeroizing::new(
        String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into()),
    )
}
