//! Recreates the queues that differ from the definitions file.

use std::collections::BTreeMap;

use anyhow::Result;

use super::{obstacles, step};
use crate::context::Context;
use crate::definitions::conflict::Conflict;
use crate::definitions::{DefinitionsDiff, DefinitionsFile};
use crate::engine::{Action, Step};
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::operations::definitions::{backup, conflicts};
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::recreation::{Cause, Inspection, Origin, Request};
use crate::text::plurals::named;
use crate::text::{Text, text};

#[derive(Default)]
pub(crate) struct Recreation {
    pub(crate) step: Option<Step>,
    /// Why the other conflicts stay.
    pub(crate) warnings: Vec<Text>,
}

/// Takes the conflicts that it resolves out of `diff`.
pub(crate) fn plan(
    context: &Context,
    live: &Live,
    pod: &str,
    file: &DefinitionsFile,
    diff: &mut DefinitionsDiff,
) -> Result<Recreation> {
    let profile = &live.release().profile.name;
    let mut warnings: Vec<Text> = conflicts::lasting(&diff.conflicts).map(Text::from).collect();
    let mut requests: Vec<Request> =
        diff.conflicts.iter().filter_map(|it| it.request.clone().ok()).collect();
    if requests.is_empty() {
        return Ok(Recreation { step: None, warnings });
    }
    if !can_get_release_name(context, live) {
        let command = conflicts::sync_command(profile, &live.target().release);
        warnings.push(text!["recreating a queue needs the release name: ", command]);
        return Ok(Recreation { step: None, warnings });
    }

    let mut inspection = step::inspect(context, live, pod, &requests)?;

    // The import may be the cure. The brokers check again after it, before they touch a queue.
    if diff.changes_policies() {
        inspection.obstacles.retain(|obstacle| !depends_on_policies(obstacle.cause));
    }
    if !inspection.obstacles.is_empty() {
        let refusals = obstacles::lines(&inspection.obstacles, profile);
        warnings.extend(refusals.into_iter().map(|line| text!["won't recreate: ", line]));
        requests.retain(|request| is_unobstructed(&request.queue, &inspection));

        // Fewer queues may mean fewer virtual hosts.
        inspection = step::inspect(context, live, pod, &requests)?;
    }
    if inspection.queues.is_empty() {
        return Ok(Recreation { step: None, warnings });
    }

    let resolved = take_resolved(diff, &inspection);
    let describe = |queue: &QueueName| {
        resolved.get(queue).map(|it| it.change.fields.join(", ")).unwrap_or_default()
    };
    let mut step = step::recreate(live, Origin::Sync, requests, &inspection, describe);
    step.effects.push(
        "Applications that declare a queue with its old type or arguments will be refused".into(),
    );

    let objects = resolved.into_values().map(|it| it.change.object).collect();
    Ok(Recreation {
        step: Some(step.action(read_back(file.clone(), pod.to_owned(), objects))),
        warnings,
    })
}

/// A pipeline with only `--yes` still gets the rest of the file applied.
fn can_get_release_name(context: &Context, live: &Live) -> bool {
    let globals = &context.globals;
    let has_name = globals.confirm.as_ref() == Some(&live.target().release);
    has_name || context.can_prompt() || (globals.dry_run && !globals.yes)
}

fn depends_on_policies(cause: Cause) -> bool {
    matches!(
        cause,
        Cause::OldSetting
            | Cause::NewSetting
            | Cause::HoldingSetting
            | Cause::OperatorPolicy
            | Cause::QueueLimit
    )
}

fn is_unobstructed(queue: &QueueName, inspection: &Inspection) -> bool {
    inspection.obstacles.iter().all(|it| it.queue.as_ref().is_some_and(|other| other != queue))
}

fn take_resolved(
    diff: &mut DefinitionsDiff,
    inspection: &Inspection,
) -> BTreeMap<QueueName, Conflict> {
    let is_planned = |conflict: &mut Conflict| {
        let request = conflict.request.as_ref();
        request.is_ok_and(|request| inspection.queues.iter().any(|it| it.queue == request.queue))
    };
    let taken = diff.conflicts.extract_if(.., is_planned);
    taken.filter_map(|it| Some((it.request.as_ref().ok()?.queue.clone(), it))).collect()
}

fn read_back(file: DefinitionsFile, pod: String, objects: Vec<String>) -> Action {
    Action::call(move |run| {
        let exported = backup::fetch(run.context, &run.plan.target, &pod)?;
        let mut left = DefinitionsDiff::for_restore(&file.read()?, &exported).conflicts();
        left.retain(|object| objects.contains(object));
        if left.is_empty() {
            return Ok(());
        }

        let message = format!("the brokers still differ from the file in {}", named(&left));
        Err(Failure::new(ErrorKind::Failed, message).hint("run the same command again").into())
    })
}
