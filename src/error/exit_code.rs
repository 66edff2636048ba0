//! The exit codes of mqctl.

/// The result of a command. The numbers follow `sysexits.h` if it defines one for the case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ExitCode {
    Success = 0,
    Failed = 1,
    ChangesFound = 2,
    PartialFailure = 3,
    ErrorsFound = 4,
    Usage = 64,
    InvalidProfile = 65,
    Unreachable = 69,
    InternalError = 70,
    TimedOut = 75,
    PermissionDenied = 77,
    Mismatch = 78,
    Interrupted = 130,
}

impl ExitCode {
    /// All exit codes, in ascending order.
    pub const ALL: [Self; 13] = [
        Self::Success,
        Self::Failed,
        Self::ChangesFound,
        Self::PartialFailure,
        Self::ErrorsFound,
        Self::Usage,
        Self::InvalidProfile,
        Self::Unreachable,
        Self::InternalError,
        Self::TimedOut,
        Self::PermissionDenied,
        Self::Mismatch,
        Self::Interrupted,
    ];

    /// Returns the number with which the process ends.
    pub fn code(self) -> u8 {
        self as u8
    }

    /// Returns the meaning of the exit code, in the words of `docs/reference/exit-codes-and-json.md`.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Success => "done or healthy",
            Self::Failed => "failed",
            Self::ChangesFound => "difference or warning, only with `--detailed-exitcode`",
            Self::PartialFailure => "partly done",
            Self::ErrorsFound => "unhealthy, as `doctor` found",
            Self::Usage => "usage error or missing confirmation",
            Self::InvalidProfile => "invalid profile or secrets file",
            Self::Unreachable => "state unknown: a cluster, broker or program did not answer",
            Self::InternalError => "a bug in mqctl",
            Self::TimedOut => "timed out, safe to run again",
            Self::PermissionDenied => "missing permission",
            Self::Mismatch => "profile and cluster do not match",
            Self::Interrupted => "interrupted",
        }
    }
}
