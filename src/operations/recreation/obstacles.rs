//! Says why a queue can't be recreated, and how to cure that.

use crate::error::{ErrorKind, Failure};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::recreation::{Cause, Obstacle};
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};
use crate::ui::output::format_bytes;

/// A refusal lists at most this many.
const MAX_LISTED: usize = 5;

const DRAIN: &str = "wait until its consumers have emptied it";

/// One line for each obstacle, with its cure.
pub(crate) fn lines(obstacles: &[Obstacle], profile: &str) -> Vec<Text> {
    let line = |obstacle| text![reason(obstacle), "; ", cure(obstacle, profile)];
    let mut lines: Vec<Text> = obstacles.iter().take(MAX_LISTED).map(line).collect();
    if obstacles.len() > MAX_LISTED {
        lines.push(format!("and {} more", obstacles.len() - MAX_LISTED).into());
    }
    lines
}

/// The error for work that has left every queue as it was.
pub(crate) fn refusal(headline: &str, obstacles: &[Obstacle], profile: &str) -> Failure {
    let mut message = headline.to_owned();
    for line in lines(obstacles, profile) {
        message += &format!("\n  {line}");
    }
    Failure::new(ErrorKind::Mismatch, message).hint("then run the same command again")
}

fn reason(obstacle: &Obstacle) -> String {
    let queue = obstacle.queue.as_ref().map(ToString::to_string).unwrap_or_default();
    let detail = one_line(obstacle.detail.as_deref().unwrap_or_default());

    match obstacle.cause {
        Cause::OldVersion => format!("mqctl can't move the messages of {queue} on RabbitMQ 3.8"),
        Cause::AutoDelete => format!("{queue} is auto-delete, so it would go with its consumers"),
        Cause::Silent => format!("{queue} is not responding"),
        Cause::Shovel => format!("{queue} is an endpoint of the shovel `{detail}`"),
        Cause::Federation => format!("{queue} is an endpoint of a federation link"),
        Cause::DelayedExchange => {
            format!("the exchange `{detail}` may have delayed messages for {queue}")
        }
        Cause::DeadLetters => {
            format!("`{detail}` has messages that can be dead-lettered to {queue}")
        }
        Cause::Expiring => format!("{queue} has messages that can expire"),
        Cause::Delayed => {
            format!("{queue} has messages that wait for a retry or a dead-letter target")
        }
        Cause::OldSetting => format!("`{detail}` could drop messages from {queue}"),
        Cause::NewSetting => {
            format!("`{detail}` could drop the messages of {queue} from the new queue")
        }
        Cause::HoldingSetting => {
            format!(
                "a policy's `{detail}` could drop the messages of {queue} from its holding queue"
            )
        }
        Cause::OperatorPolicy => {
            format!("{queue} would drop a message after 20 deliveries, and has an operator policy")
        }
        Cause::QueueLimit => {
            format!("the virtual host of {queue} has no room for {detail} more under `max-queues`")
        }
        Cause::Alarm => "a memory or disk alarm is blocking all publishers".to_owned(),
        Cause::Disk => format!(
            "`{}` needs {} more disk space for the messages",
            pod_of(&detail),
            format_bytes(obstacle.bytes.unwrap_or_default())
        ),
        Cause::Declaration => detail,
    }
}

fn cure(obstacle: &Obstacle, profile: &str) -> Text {
    match obstacle.cause {
        Cause::OldVersion => "upgrade RabbitMQ first".into(),
        Cause::AutoDelete => "stop them first".into(),
        Cause::Silent | Cause::Alarm => text!["see why with ", mqctl!["doctor", profile]],
        Cause::Shovel => "delete the shovel, and add it again afterward".into(),
        Cause::Federation => "remove the link's policy, and add it again afterward".into(),
        Cause::DelayedExchange => "once it has delivered them, remove the binding for now".into(),
        Cause::DeadLetters => "wait until that queue is empty".into(),
        Cause::Expiring | Cause::Delayed => "stop its publishers, and wait until it's empty".into(),
        Cause::OldSetting | Cause::NewSetting => format!("raise or remove it, or {DRAIN}").into(),
        Cause::HoldingSetting => {
            format!("keep the policy from matching `mqctl.holding.*`, or {DRAIN}").into()
        }
        Cause::OperatorPolicy => "set its `delivery-limit` in the definitions file".into(),
        Cause::QueueLimit => "raise that limit for now".into(),
        Cause::Disk => format!("raise `storage.size` in an upgrade of its own, or {DRAIN}").into(),
        Cause::Declaration => "correct the definitions file".into(),
    }
}
