//! The health verdict shared by `doctor`, `status` and `recover`.

use schemars::JsonSchema;
use serde::Serialize;
use strum::IntoStaticStr;

use crate::error::exit_code::ExitCode;
use crate::live::failed_read::FailedRead;
use crate::text::{Style, Text};

/// The health of a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, Serialize, JsonSchema)]
#[strum(serialize_all = "lowercase")]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Verdict")]
pub enum HealthVerdict {
    /// Everything that mqctl can read on this version of RabbitMQ was read, and nothing is wrong.
    Healthy,
    /// There is at least one confirmed problem.
    Unhealthy,
    /// No problem was found, but not everything could be read.
    Unknown,
}

impl HealthVerdict {
    /// A confirmed problem makes the release unhealthy even if some reads failed. Whether clients are
    /// served never depends on a private layout, so the report only lists such a gap.
    pub fn new(is_faulty: bool, failed: &[FailedRead]) -> Self {
        match (is_faulty, failed.iter().all(FailedRead::is_unknown_layout)) {
            (true, _) => Self::Unhealthy,
            (false, true) => Self::Healthy,
            (false, false) => Self::Unknown,
        }
    }

    pub fn word(self) -> &'static str {
        self.into()
    }

    /// The verdict word, in color.
    pub fn text(self) -> Text {
        let style = match self {
            Self::Healthy => Style::Good,
            Self::Unhealthy => Style::Bad,
            Self::Unknown => Style::Warning,
        };
        style.text(self.word())
    }

    /// Each command has its own exit code for an unhealthy release.
    pub fn outcome(self, unhealthy: ExitCode) -> ExitCode {
        match self {
            Self::Healthy => ExitCode::Success,
            Self::Unhealthy => unhealthy,
            Self::Unknown => ExitCode::Unreachable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;
    use crate::live::failed_read::Read;

    #[test]
    fn explains_each_unusable_answer() {
        let mut late = reply(0, "", "");
        late.code = None;
        late.timed_out = true;

        let cases = [
            (reply(0, "", ""), "the response was empty"),
            (reply(0, "{\"items", ""), "the response was incomplete or malformed"),
            (reply(1, "", "error: no such thing"), "no such thing"),
            (late, "timed out"),
        ];
        for (reply, reason) in cases {
            assert_eq!(FailedRead::from_reply(Read::Objects, &reply).reason, reason);
        }
    }
}
