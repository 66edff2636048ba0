//! Adds the Helm hooks to every plan that runs Helm, whichever command has made it, and names a hook that fails.

use anyhow::{Error, Result};
use serde_json::Value;

use super::execution::Execution;
use crate::context::Context;
use crate::error::Failure;
use crate::plan::{Action, Plan, Step};
use crate::tools::helm::hooks::{self, Hook, Operation, RevisionHooks};
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::{helm, yaml};

const UNKNOWN: &str = "may run Helm hooks: Helm could not list them";

/// Returns the plan with the hooks of each step.
pub(super) fn add_to(context: &Context, plan: &Plan, secrets: &SecretStore) -> Result<Plan> {
    let mut plan = plan.clone();
    let mut is_uninstalled = false;

    for step in &mut plan.steps {
        let is_builtin = step.actions.iter().any(|action| matches!(action, Action::ExtractChart(..)));
        for action in &step.actions {
            let Action::Run(call) = action else { continue };
            let Some(operation) = Operation::of(call) else { continue };
            let target = &hooks::target_of(call, &plan.target);
            let found = match operation {
                Operation::Delete => fetch_revision(context, target, None)?.map(|last| operation.hooks(&last.objects)),
                Operation::Rollback => fetch_rollback_hooks(context, target)?,
                // The only hook of the built-in chart is its test, but values can add the annotation to an object.
                _ if is_builtin && !call.stdin.to_string().contains(hooks::ANNOTATION) => continue,
                Operation::Install | Operation::Upgrade => {
                    render_hooks(context, target, &with_secret_values(call, secrets), is_uninstalled)?
                }
            };
            is_uninstalled |= operation == Operation::Delete;
            match found {
                Some(hooks) => step.hooks.extend(hooks),
                None => step.effects.push(UNKNOWN.to_owned()),
            }
        }
    }
    Ok(plan)
}

fn read(context: &Context, call: &CommandSpec) -> Result<CommandOutput> {
    let reply = context.tools.run(call, &SecretStore::default())?;
    context.stop_if_interrupted()?;
    Ok(reply)
}

fn fetch_revision(context: &Context, target: &Target, revision: Option<u64>) -> Result<Option<RevisionHooks>> {
    Ok(RevisionHooks::parse(&read(context, &hooks::status(target, revision))?))
}

/// A rollback runs the hooks of the revision that it returns to.
fn fetch_rollback_hooks(context: &Context, target: &Target) -> Result<Option<Vec<Hook>>> {
    let last = fetch_revision(context, target, None)?;
    let Some(previous) = last.and_then(|last| last.revision?.checked_sub(1)) else { return Ok(None) };
    Ok(fetch_revision(context, target, Some(previous))?.map(|revision| Operation::Rollback.hooks(&revision.objects)))
}

/// Replaces the references in the values, because a secret value may be a whole hook. If the plan has yet to generate
/// the password, the chart renders with the references themselves.
fn with_secret_values(upgrade: &CommandSpec, secrets: &SecretStore) -> CommandSpec {
    let fill = |part: &StdinPart| match part {
        StdinPart::JsonWithReferences(json) => match secrets.fill_json(json) {
            Ok(filled) => StdinPart::hidden("values with secrets", filled.to_string()),
            Err(_) => StdinPart::Text(json.clone()),
        },
        other => other.clone(),
    };
    upgrade.clone().with_stdin(upgrade.stdin.0.iter().map(fill).collect())
}

/// Renders the hooks of `helm upgrade --install`. `is_uninstalled` says whether an earlier step removes the release.
fn render_hooks(
    context: &Context,
    target: &Target,
    upgrade: &CommandSpec,
    is_uninstalled: bool,
) -> Result<Option<Vec<Hook>>> {
    let Some((chart, values)) = hooks::chart_and_values(upgrade) else { return Ok(None) };

    if !is_uninstalled {
        let dry_run = helm::dry_run(target, &chart, values.clone());
        let mut reply = read(context, &dry_run)?;
        if helm::needs_server_lookup(&reply) {
            reply = read(context, &helm::with_server_lookup(dry_run))?;
        }
        if let Some(next) = RevisionHooks::parse(&reply) {
            let operation = if next.revision == Some(1) { Operation::Install } else { Operation::Upgrade };
            return Ok(Some(operation.hooks(&next.objects)));
        }
    }

    // Helm refuses a dry run while the release is pending, which an earlier step of the plan ends.
    let mut template = helm::template(target, &chart, values);
    template.args.extend((!is_uninstalled).then(|| "--is-upgrade".to_owned()));
    let reply = read(context, &template)?;
    let objects: Option<Vec<Value>> = reply.success().then(|| yaml::parse_documents(&reply.stdout));
    let operation = if is_uninstalled { Operation::Install } else { Operation::Upgrade };
    Ok(objects.map(|objects| operation.hooks(&objects)))
}

/// Adds the hook at which Helm has stopped to its error. After a timeout, Helm's own message does not name it.
pub(super) fn explain_failure(run: &Execution<'_>, step: &Step, action: &Action, mut error: Error) -> Error {
    let (context, Action::Run(call)) = (run.context, action) else { return error };
    if step.hooks.is_empty() || Operation::of(call).is_none() || context.interrupted() {
        return error;
    }
    let target = &hooks::target_of(call, &run.plan.target);
    let last = fetch_revision(context, target, None).ok().flatten();
    let Some(failure) = error.downcast_mut::<Failure>() else { return error };

    // Helm deletes the record of the release even if a `post-delete` hook fails.
    let is_suspect = |hook: &&Hook| match &last {
        Some(last) => last.unfinished.contains(&hook.object),
        None => true,
    };
    let suspects: Vec<&Hook> = step.hooks.iter().filter(is_suspect).collect();
    let Some(first) = suspects.first() else { return error };

    let names = suspects.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let verdict = if last.is_some() { "did not complete" } else { "may not have completed" };
    failure.message = format!("a Helm hook {verdict}: {names}: {}", failure.message);
    failure.hints.truncate(1);
    failure.hints.insert(0, target.kubectl(&["describe", &first.object.to_lowercase()]));
    error
}
