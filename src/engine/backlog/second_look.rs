//! Looks at each broker's queues again while a plan runs, right before that broker stops.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::Result;

use super::{look, outage};
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::{Plan, Step};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::system::clock;

/// Looks at a ready broker's queues right before it stops, and waits for a new backlog to drain.
/// Returns whether that took a while.
///
/// # Errors
/// The backlog outlasts the reconnect timeout, and the user hasn't given the release name.
pub(crate) fn wait_until_drained(run: &mut Execution<'_>, pod: &str) -> Result<bool> {
    let (context, plan) = (run.context, run.plan);
    let outage = outage(plan, vec![pod.to_owned()], vec![pod.to_owned()], true);
    let is_accepted = plan.stop_terms.is_unconditional || has_release_name(context, plan);

    let mut has_waited = false;
    let check = || {
        let prediction = look(context, &plan.target, &outage, is_accepted)?;
        let losses = prediction.losses_to_accept();
        if losses.is_empty() {
            return Ok(Break(prediction));
        }

        if !has_waited {
            run.progress.message(&format!("Waiting, so as not to lose {}", losses.join("; ")));
        }
        has_waited = true;
        Ok(Continue(prediction))
    };
    let limit = plan.reconnect_limit(context);
    let pause = |_| Duration::from_secs(1);
    let prediction = clock::poll(limit, pause, || context.stop_if_interrupted(), check)?;

    if !prediction.losses_to_accept().is_empty() {
        let release = &plan.target.release;
        let failure = Failure::new(ErrorKind::TimedOut, format!("it isn't safe to stop `{pod}`"))
            .hint(format!(
                "then run the same command again, or accept the loss with --confirm {release}"
            ))
            .code(ErrorCode::Consent);
        return Err(prediction.explain(failure, &plan.stop_terms.to_quorum).into());
    }
    run.report.planned_losses.expected = Some(prediction);
    Ok(has_waited)
}

/// Like [`wait_until_drained`], for a rollback, which nothing may hold up.
pub(crate) fn count_before_stop(run: &mut Execution<'_>, pod: &str) -> Result<()> {
    let outage = outage(run.plan, vec![pod.to_owned()], vec![pod.to_owned()], true);
    run.report.planned_losses.expected = Some(look(run.context, &run.plan.target, &outage, true)?);
    Ok(())
}

/// Records that this broker has stopped, and lost what was predicted.
pub(crate) fn note_stop(run: &mut Execution<'_>, pod: &str) {
    if let Some(planned) = &run.plan.prediction {
        run.report.planned_losses.note_stop(pod, planned);
    }
}

/// If a running plan needed the name, the user has typed it.
fn has_release_name(context: &Context, plan: &Plan) -> bool {
    context.globals.confirm.as_ref() == Some(&plan.target.release)
        || plan.steps.iter().any(Step::needs_name)
}
