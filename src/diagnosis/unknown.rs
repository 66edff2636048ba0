//! The answer of `doctor`, `status` and `recover` if the release's objects could not be read.

use super::verdict::unread_json;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::failed_read::FailedRead;
use crate::ui::output;

const FAILED_READS: [ErrorKind; 4] =
    [ErrorKind::Failed, ErrorKind::Unreachable, ErrorKind::TimedOut, ErrorKind::PermissionDenied];

/// Turns a failed read into the verdict "unknown" (exit 69), and prints it if the output format is
/// JSON. Other errors, such as a kube context that does not exist, stay as they are.
pub(crate) fn unknown(
    context: &Context,
    kind: &str,
    target: &Target,
    error: anyhow::Error,
) -> anyhow::Error {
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
        let failed = FailedRead::from_failure("kubectl get", failure);
        output::print_json(&unread_json(kind, target, &failed));
    }
    unknown.into()
}
