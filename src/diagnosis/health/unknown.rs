//! What `doctor`, `status` and `recover` report if the release's objects couldn't be read.

use schemars::JsonSchema;
use serde::Serialize;

use super::verdict::HealthVerdict;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::failed_read::{FailedRead, Read};
use crate::ui::output;

const FAILED_READS: [ErrorKind; 4] =
    [ErrorKind::Failed, ErrorKind::Unreachable, ErrorKind::TimedOut, ErrorKind::PermissionDenied];

/// Printed in place of the full result if the release's objects could not be read.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Unreadable<'a> {
    target: &'a Target,
    verdict: HealthVerdict,
    healthy: bool,
    failed_reads: Vec<FailedRead>,
}

/// Turns a failed read into the "unknown" verdict (exit 69), and prints it if the output format is
/// JSON. Other errors, such as a missing kube context, pass through unchanged.
pub(crate) fn unknown(context: &Context, target: &Target, error: anyhow::Error) -> anyhow::Error {
    let failure = match error.downcast::<Failure>() {
        Ok(failure) if FAILED_READS.contains(&failure.kind) => failure,
        Ok(failure) => return failure.into(),
        Err(error) => return error,
    };

    let unknown = Failure {
        kind: ErrorKind::Unreachable,
        message: format!("the state of `{}` is unknown: {}", target.release, failure.message),
        hints: failure.hints.clone(),
        code: failure.code,
        unchanged: false,
    };
    if context.json() {
        output::print_json(Unreadable {
            target,
            verdict: HealthVerdict::Unknown,
            healthy: false,
            failed_reads: vec![FailedRead::from_failure(Read::Objects, failure)],
        });
    }
    unknown.into()
}
