//! Adds the Helm hooks to every plan that runs Helm, whichever command has made it, and names a
//! hook that fails.

use anyhow::{Error, Result};

use super::execution::Execution;
use super::{Action, LocalChange, Plan, Step};
use crate::context::Context;
use crate::error::Failure;
use crate::helm::hooks::{self, Hook, Operation, RevisionHooks};
use crate::helm::{self, ChartSource};
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::SecretStore;
use crate::system::yaml;

const UNKNOWN: &str = "may run Helm hooks: Helm could not list them";

/// The plan with the hooks of each step.
pub(crate) fn add_to(context: &Context, plan: &Plan, secrets: &SecretStore) -> Result<Plan> {
    let mut plan = plan.clone();
    let mut is_uninstalled = false;

    for step in &mut plan.steps {
        let is_builtin = step
            .actions
            .iter()
            .any(|action| matches!(action, Action::Local(LocalChange::ExtractChart(..))));

        for action in &step.actions {
            let Action::Do(op) = action else { continue };
            let Some(target) = &helm_target(op, &plan.target) else { continue };

            let hooks = match op.effect() {
                Effect::Uninstalls { .. } => {
                    is_uninstalled = true;
                    let last = fetch_revision(context, target, None)?;
                    last.map(|last| Operation::Delete.hooks(&last.objects))
                }
                Effect::RollsBack { .. } => fetch_rollback_hooks(context, target)?,
                Effect::Deploys { chart, version, .. } => {
                    // The only hook of the built-in chart is its test, but values can add the
                    // annotation to an object.
                    if is_builtin && !op.command().stdin.to_string().contains(hooks::ANNOTATION) {
                        continue;
                    }
                    let chart = ChartSource { reference: chart.clone(), version: version.clone() };
                    let values = values_to_render(op, secrets);
                    render_hooks(context, target, &chart, values, is_uninstalled)?
                }
                Effect::Isolated
                | Effect::ChangesStatefulSet
                | Effect::StopsLastBroker
                | Effect::RecreatesClaim => continue,
            };

            match hooks {
                Some(hooks) => step.hooks.extend(hooks),
                None => step.effects.push(UNKNOWN.to_owned()),
            }
        }
    }
    Ok(plan)
}

/// The release that the operation changes through Helm.
fn helm_target(op: &Op, plan_target: &Target) -> Option<Target> {
    Some(Target { release: op.effect().helm_release()?.to_owned(), ..plan_target.clone() })
}

fn read(context: &Context, call: &CommandSpec) -> Result<CommandOutput> {
    let reply = context.tools.run(call, &SecretStore::default())?;
    context.stop_if_interrupted()?;
    Ok(reply)
}

fn fetch_revision(
    context: &Context,
    target: &Target,
    revision: Option<u64>,
) -> Result<Option<RevisionHooks>> {
    Ok(RevisionHooks::parse(&read(context, &hooks::status(target, revision))?))
}

/// A rollback runs the hooks of the revision that it returns to.
fn fetch_rollback_hooks(context: &Context, target: &Target) -> Result<Option<Vec<Hook>>> {
    let last = fetch_revision(context, target, None)?;
    let Some(number) = last.and_then(|last| last.revision?.checked_sub(1)) else {
        return Ok(None);
    };

    let previous = fetch_revision(context, target, Some(number))?;
    Ok(previous.map(|previous| Operation::Rollback.hooks(&previous.objects)))
}

/// Replaces the references in the values, because a secret value may be a whole hook. If the plan
/// has yet to generate the password, the chart renders with the references themselves.
fn values_to_render(upgrade: &Op, secrets: &SecretStore) -> Vec<StdinPart> {
    let fill = |part: &StdinPart| match part {
        StdinPart::JsonWithReferences(json) => match secrets.fill_json(json) {
            Ok(filled) => StdinPart::hidden("values with secrets", filled.to_string()),
            Err(_) => StdinPart::Text(json.clone()),
        },
        StdinPart::JsonSecret(name) => StdinPart::Text(format!("\"({name})\"")),
        other => other.clone(),
    };
    upgrade.command().stdin.0.iter().map(fill).collect()
}

/// Renders the hooks of `helm upgrade --install`. `is_uninstalled` says whether an earlier step
/// removes the release.
fn render_hooks(
    context: &Context,
    target: &Target,
    chart: &ChartSource,
    values: Vec<StdinPart>,
    is_uninstalled: bool,
) -> Result<Option<Vec<Hook>>> {
    if !is_uninstalled {
        let dry_run = helm::dry_run(target, chart, values.clone());
        let mut reply = read(context, &dry_run)?;
        if helm::needs_server_lookup(&reply) {
            reply = read(context, &helm::with_server_lookup(dry_run))?;
        }

        if let Some(next) = RevisionHooks::parse(&reply) {
            let operation =
                if next.revision == Some(1) { Operation::Install } else { Operation::Upgrade };
            return Ok(Some(operation.hooks(&next.objects)));
        }
    }

    // Helm refuses a dry run while the release is pending, which an earlier step of the plan ends.
    let mut template = helm::template(target, chart, values);
    let operation = if is_uninstalled {
        Operation::Install
    } else {
        template.args.push("--is-upgrade".to_owned());
        Operation::Upgrade
    };

    let reply = read(context, &template)?;
    if !reply.success() {
        return Ok(None);
    }
    Ok(Some(operation.hooks(&yaml::parse_documents(&reply.stdout))))
}

/// Adds the hook at which Helm has stopped to its error. After a timeout, Helm's own message does
/// not name it.
pub(crate) fn explain_failure(
    run: &Execution<'_>,
    step: &Step,
    action: &Action,
    mut error: Error,
) -> Error {
    let context = run.context;
    let Action::Do(op) = action else { return error };
    let Some(target) = &helm_target(op, &run.plan.target) else { return error };
    if step.hooks.is_empty() || context.interrupted() {
        return error;
    }

    let last = fetch_revision(context, target, None).ok().flatten();
    let Some(failure) = error.downcast_mut::<Failure>() else { return error };

    // Helm deletes the record of the release even if a `post-delete` hook fails.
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
