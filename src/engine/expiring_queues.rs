//! Asks for the release name before a shutdown that can outlast a queue's `expires`. The countdown
//! keeps running while the brokers are down, and RabbitMQ then deletes the queue as it starts.

use std::time::Duration;

use anyhow::Result;

use super::{Loss, Plan};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::live::state::PodState;
use crate::rabbitmq::broker::Answer;
use crate::rabbitmq::message_counts::{self, MessageCounts};
use crate::text::printable::one_line;
use crate::text::{Text, text};

/// Only asks a broker if the plan leaves the brokers stopped, and keeps their messages.
pub(super) fn fetch(context: &Context, plan: &Plan) -> Result<Option<Answer<MessageCounts>>> {
    let shuts_down = context.operation.as_ref().is_some_and(OperationKind::shuts_down);
    let loses_everything = plan.notes.lost_messages.is_some()
        || plan.steps.iter().any(|step| step.losses.contains(&Loss::Everything));
    if !shuts_down || loses_everything || !plan.stops_running_broker() {
        return Ok(None);
    }

    let ready = plan.running_pods.iter().find(|(_, state)| *state == PodState::Ready);
    let count = message_counts::count_expiring_queues();
    ready.map(|(pod, _)| count.ask(&context.tools, &plan.target, pod)).transpose()
}

pub(super) fn add_to(plan: &mut Plan, answer: Answer<MessageCounts>) {
    let counts = match answer {
        Ok(counts) => counts,
        Err(reason) => {
            let warning = format!(
                "a queue with `expires` is deleted if that runs out while the brokers are \
                 stopped, and mqctl could not check which queues have it: {}",
                one_line(&reason)
            );
            return plan.warnings.push(warning.into());
        }
    };

    let Some(at_risk) = MessageCounts::expiring(&counts.queues, &counts.version, Duration::MAX)
    else {
        return;
    };
    let Some(position) = plan.steps.iter().position(|step| plan.stops_broker_in(step)) else {
        return;
    };

    let risk = "RabbitMQ deletes a queue if its `expires` runs out while the brokers are stopped: ";
    let way_out = ". Consume those messages first, or move them with `mqctl queues move`";

    let step = &mut plan.steps[position];
    step.warnings.push(text![risk, Text::volatile(at_risk), way_out]);
    step.needs_release_name = Some("this can delete expiring queues");
}
