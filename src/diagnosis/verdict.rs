//! The health of a release, which `doctor`, `status` and `recover` report in the same words, and
//! the reads that failed.

use serde_json::{Value, json};
use strum::IntoStaticStr;

use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::live::failed_read::FailedRead;
use crate::text::{Style, Text};

/// The health of a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Verdict {
    /// Everything was read, and nothing is wrong.
    Healthy,
    /// At least one fault is certain.
    Unhealthy,
    /// No fault is known, but not everything could be read.
    Unknown,
}

impl Verdict {
    /// If a fault is certain, the release is unhealthy, even if some reads failed.
    pub fn new(is_faulty: bool, failed: &[FailedRead]) -> Self {
        match (is_faulty, failed) {
            (true, _) => Self::Unhealthy,
            (false, []) => Self::Healthy,
            (false, _) => Self::Unknown,
        }
    }

    pub fn word(self) -> &'static str {
        self.into()
    }

    /// The word in its colour.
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

/// The JSON output for a release whose objects could not be read. Its health is unknown.
pub fn unread_json(kind: &str, target: &Target, failed: &FailedRead) -> Value {
    json!({
        "apiVersion": "mqctl/v1",
        "kind": kind,
        "target": target,
        "verdict": Verdict::Unknown.word(),
        "healthy": false,
        "failedReads": [failed],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn explains_each_unusable_answer() {
        let mut late = reply(0, "", "");
        late.code = None;
        late.timed_out = true;

        let cases = [
            (reply(0, "", ""), "the answer is empty"),
            (reply(0, "{\"items", ""), "the answer is incomplete or damaged"),
            (reply(1, "", "error: no such thing"), "no such thing"),
            (late, "did not answer in time"),
        ];
        for (reply, reason) in cases {
            assert_eq!(FailedRead::from_reply("kubectl get", &reply).reason, reason);
        }
    }
}
