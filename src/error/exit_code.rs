//! mqctl's exit codes.

/// The result of a command. The numbers follow `sysexits.h` where possible, and the variant names
/// appear as `outcome` in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub enum ExitCode {
    Success,
    Failed,
    ChangesFound,
    PartialFailure,
    ErrorsFound,
    ApplicationsMissing,
    Usage,
    InvalidProfile,
    Unreachable,
    InternalError,
    TimedOut,
    PermissionDenied,
    Mismatch,
    Interrupted,
    /// Passed through from the command run by `connect -- COMMAND` or `ctl`.
    OfCommand(u8),
}

impl ExitCode {
    /// mqctl's own exit codes, in ascending order.
    pub const ALL: [Self; 14] = [
        Self::Success,
        Self::Failed,
        Self::ChangesFound,
        Self::PartialFailure,
        Self::ErrorsFound,
        Self::ApplicationsMissing,
        Self::Usage,
        Self::InvalidProfile,
        Self::Unreachable,
        Self::InternalError,
        Self::TimedOut,
        Self::PermissionDenied,
        Self::Mismatch,
        Self::Interrupted,
    ];

    /// Whether a plan ran to completion without losing data.
    pub(crate) fn is_done(self) -> bool {
        matches!(self, Self::Success | Self::ApplicationsMissing)
    }

    pub fn code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Failed => 1,
            Self::ChangesFound => 2,
            Self::PartialFailure => 3,
            Self::ErrorsFound => 4,
            Self::ApplicationsMissing => 5,
            Self::Usage => 64,
            Self::InvalidProfile => 65,
            Self::Unreachable => 69,
            Self::InternalError => 70,
            Self::TimedOut => 75,
            Self::PermissionDenied => 77,
            Self::Mismatch => 78,
            Self::Interrupted => 130,
            Self::OfCommand(code) => code,
        }
    }

    /// Describes the exit code. Keep the wording in sync with
    /// `docs/reference/exit-codes-and-json.md`.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Success => "done or healthy",
            Self::Failed => "failed",
            Self::ChangesFound => {
                "differences or warnings, from `diff` or with `--detailed-exitcode`"
            }
            Self::PartialFailure => "partly done, or data is missing",
            Self::ErrorsFound => "the release is unhealthy (`status` and `doctor`)",
            Self::ApplicationsMissing => "done, but an application did not reconnect",
            Self::Usage => "usage error or missing confirmation",
            Self::InvalidProfile => "invalid profile or secrets file",
            Self::Unreachable => "state unknown: a cluster, broker or program did not respond",
            Self::InternalError => "a bug in mqctl",
            Self::TimedOut => "timed out, safe to run again",
            Self::PermissionDenied => "missing permission",
            Self::Mismatch => "profile and cluster do not match",
            Self::Interrupted => "interrupted",
            Self::OfCommand(_) => "the command's exit code",
        }
    }
}
