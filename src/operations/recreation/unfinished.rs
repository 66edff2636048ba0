//! Finishes or reverses a recreation that was interrupted.

use anyhow::Result;

use super::step::vhosts_of;
use super::task::Recreate;
use crate::context::Context;
use crate::engine::{Danger, Loss, Step, Verb};
use crate::live::Live;
use crate::rabbitmq::broker::Answer;
use crate::rabbitmq::recreation::{self, Goal, Request, Unfinished};
use crate::text::plurals::{count, named};

/// Asks the first broker that responds. If none does, returns why not.
pub(crate) fn fetch(context: &Context, live: &Live) -> Result<Answer<Option<Unfinished>>> {
    let mut reason = "no broker is running".to_owned();
    for pod in live.running() {
        match recreation::inspect(&[]).ask(&context.tools, live.target(), pod)? {
            Ok(inspection) => return Ok(Ok(inspection.unfinished)),
            Err(failure) => reason = failure,
        }
    }
    Ok(Err(reason))
}

/// `requests` are carried out instead if a watchdog has ended the recreation in the meantime.
pub(crate) fn finish(live: &Live, unfinished: &Unfinished, requests: Vec<Request>) -> Step {
    let object = format!("recreating {}", count(unfinished.queues.len(), "queue"));
    let step = Step::changes(Verb::FINISH, object, "an earlier run was interrupted");
    with_task(step, unfinished, Recreate::new(live, unfinished.origin, requests, Goal::New))
}

pub(crate) fn reverse(live: &Live, unfinished: &Unfinished) -> Step {
    let object = count(unfinished.queues.len(), "queue");
    let step = Step::changes(Verb::RESTORE, object, "as before, with the messages and bindings");
    with_task(step, unfinished, Recreate::new(live, unfinished.origin, Vec::new(), Goal::Old))
}

fn with_task(step: Step, unfinished: &Unfinished, task: Recreate) -> Step {
    let names: Vec<String> = unfinished.queues.iter().map(ToString::to_string).collect();
    let vhosts = vhosts_of(&unfinished.queues);
    let may_disconnect = !unfinished.keeps_clients_out || task.can_start_over();

    // The holding queues are only deleted once they're empty.
    let mut step = step
        .notes([named(&names)])
        .loses(unfinished.holding_queues.iter().cloned().map(Loss::Queue))
        .action(task.resuming());
    if !may_disconnect {
        return step.effects([format!("Clients can connect to {vhosts} again afterward")]);
    }

    step.add_danger(Danger::DisconnectsClients);
    step.closes_connections = true;
    step.effects([format!(
        "Clients are kept out of {vhosts} meanwhile, and lose their temporary queues"
    )])
}
