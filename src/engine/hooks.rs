//! Identifies the Helm hook that made an operation fail.

use anyhow::{Context as _, Error, Result};

use super::execution::Execution;
use super::{Action, Step};
use crate::context::Context;
use crate::error::Failure;
use crate::helm::hooks::{self, Hook, RevisionHooks};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec};

/// The release that the operation changes through Helm.
pub(super) fn helm_target(op: &Op, plan_target: &Target) -> Option<Target> {
    Some(Target { release: op.effect().helm_release()?.to_owned(), ..plan_target.clone() })
}

pub(super) fn read(context: &Context, call: &CommandSpec) -> Result<CommandOutput> {
    let reply = context.tools.run(call)?;
    context.stop_if_interrupted()?;
    Ok(reply)
}

pub(super) fn fetch_revision(
    context: &Context,
    target: &Target,
    revision: Option<u64>,
) -> Result<RevisionHooks> {
    let reply = read(context, &hooks::status(target, revision))?;
    if !reply.success() {
        return Err(kubectl::from_output("helm status", &reply).into());
    }
    RevisionHooks::parse(&reply).context("`helm status` returned invalid output")
}

/// Adds the hook that Helm stopped at to the error. Helm's own timeout message doesn't mention it.
pub(crate) fn explain_failure(
    run: &Execution<'_>,
    step: &Step,
    action: &Action,
    mut error: Error,
) -> Error {
    let context = run.context;
    let op = match action {
        Action::Do(op) => op,
        Action::Deploy(deploy) => &deploy.op,
        _ => return error,
    };
    let Some(target) = &helm_target(op, &run.plan.target) else { return error };
    if step.hooks.is_empty() || context.interrupted() {
        return error;
    }

    let last = fetch_revision(context, target, None).ok();
    let Some(failure) = error.downcast_mut::<Failure>() else { return error };

    // Helm deletes the release record even if a `post-delete` hook fails.
    let suspects: Vec<&Hook> = step
        .hooks
        .iter()
        .filter(|hook| last.as_ref().is_none_or(|last| last.unfinished.contains(&hook.object)))
        .collect();
    let Some(first) = suspects.first() else { return error };

    let names = suspects.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let verdict = if last.is_some() { "did not complete" } else { "may not have completed" };
    failure.message = format!("a Helm hook {verdict}: {names}: {}", failure.message);

    let describe = target.kubectl(&["describe", &first.object.to_lowercase()]);
    failure.hints.truncate(1);
    failure.hints.insert(0, describe.into());
    error
}
