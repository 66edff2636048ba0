//! Determines which queues `--to-origin` may deliver to. The plan lists them, and the broker won't
//! move a message anywhere else.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::commands::queues::live_queue::LiveQueue;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::profile::Release;
use crate::rabbitmq::messages::{self, Origins};
use crate::text::printable::one_line;

/// Returns the origins of the next `total` messages. If the broker can't read them all without
/// delivering them, returns every queue that dead-letters to the source.
///
/// # Errors
/// A message claims an origin that it can't have come from, or no queue dead-letters to the source.
pub(super) fn fetch(
    context: &Context,
    release: &Release,
    source: &LiveQueue,
    total: u64,
) -> Result<Vec<String>> {
    let call = messages::origins(&source.name, total);
    let Origins { possible, next } =
        call.require(&context.tools, &release.target, &source.pod, "find the origins")?;
    let command = |flags: &[&str]| source.name.command("move", &release.profile.name, flags);

    for (position, origin) in next.iter().enumerate() {
        let Some(forged) = origin.as_ref().filter(|origin| !origin.is_trusted) else { continue };

        let message = format!(
            "message {} in {} claims to come from `{}`, but cannot have been dead-lettered \
             by that queue",
            position + 1,
            source.name,
            one_line(&forged.queue)
        );
        let hint = if position == 0 {
            command(&["--to=QUEUE", "--limit=1"]).comment("sets that message aside")
        } else {
            command(&["--to-origin", &format!("--limit={position}")])
                .comment("moves the messages ahead of it")
        };
        return Err(Failure::before_changes(ErrorKind::Failed, message).hint(hint).into());
    }

    if possible.is_empty() {
        let message = format!("no queue sends its dead letters to {}", source.name);
        let hint = command(&["--to=QUEUE"]).comment("moves them to a queue of your choice");
        return Err(Failure::before_changes(ErrorKind::Failed, message).hint(hint).into());
    }

    let named: BTreeSet<String> = next.iter().flatten().map(|it| it.queue.clone()).collect();
    let has_read_all = next.len() as u64 >= total && !named.is_empty();
    Ok(if has_read_all { Vec::from_iter(named) } else { possible })
}
