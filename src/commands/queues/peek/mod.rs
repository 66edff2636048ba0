//! `mqctl queues peek [NAME] QUEUE`

use anyhow::Result;
use clap::{Args, value_parser};

use super::live_queue::{Candidates, LiveQueue};
use super::selection::QueueArgs;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::observe::StateQuery;
use crate::live::observe::permissions::IMPORT_PERMISSIONS;
use crate::live::{Live, discovery};
use crate::rabbitmq::messages;
use crate::rabbitmq::queues::QueueType;
use crate::text::plurals::count;
use crate::ui::{output, prompt};
use page::PeekedMessages;

pub(crate) mod page;

/// The byte budget for all bodies combined. The broker holds several copies of its response in
/// memory.
const TOTAL_BODY_BYTES: u64 = 4 << 20;

/// The byte budgets for headers, in total and per message.
const TOTAL_HEADER_BYTES: u64 = 2 << 20;
const HEADER_BYTES_PER_MESSAGE: u64 = 32 << 10;

/// Show the first messages in a queue without removing them
///
/// Dead letters are grouped by reason and origin. Peeking doesn't delete or reorder messages, or
/// count toward a delivery limit.
///
/// A classic queue marks the messages as redelivered, so mqctl warns you first and, in a terminal,
/// asks for confirmation. With --dry-run, it doesn't read from classic queues.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl queues peek prodmq orders                      list the first messages
  mqctl queues peek prodmq orders --limit 1 --full     show one in full")]
pub struct PeekArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
    /// Read at most this many messages, up to 1000
    #[arg(long, value_name = "COUNT", default_value_t = 25)]
    #[arg(value_parser = value_parser!(u64).range(1..=1000))]
    pub limit: u64,
    /// Print properties, headers and bodies (up to 4Mi of bodies in total)
    #[arg(long)]
    pub full: bool,
}

pub(super) fn run(args: &PeekArgs, context: &Context) -> Result<ExitCode> {
    let QueueArgs { name, queue, vhost } = &args.queue;
    let release = discovery::load(context, name.as_deref())?;
    context.require_tools_for(&release.target)?;

    let state = Live::observe(&context.tools, &StateQuery::new(&release, &IMPORT_PERMISSIONS))?;
    let release = state.release();
    let candidates = Candidates::fetch(context, &state, &[queue])?;
    let queue = candidates.select(queue, vhost.as_deref())?;

    let limit = args.limit.min(queue.depth.ready);
    let mut messages = Vec::new();
    if limit > 0 && may_read(context, &queue, limit)? {
        let (body, headers) = if args.full || context.json() {
            (TOTAL_BODY_BYTES / limit, HEADER_BYTES_PER_MESSAGE.min(TOTAL_HEADER_BYTES / limit))
        } else {
            (page::EXCERPT, 0)
        };
        let peek = messages::peek(&queue.name, limit, body, headers);
        messages =
            peek.require(&context.tools, &release.target, &queue.pod, "read the messages")?;
    }

    let sample = PeekedMessages { release, queue, messages };
    context.print_result(|| sample.document(), || sample.page(args.full));
    Ok(ExitCode::Success)
}

/// Peeking at a classic queue has side effects, so this tells the user first and asks if it can.
fn may_read(context: &Context, queue: &LiveQueue, limit: u64) -> Result<bool> {
    if queue.facts.kind != QueueType::Classic {
        return Ok(true);
    }

    output::print_status_always(format!(
        "{} is a classic queue. Peeking will briefly hold {} and set the redelivered flag.",
        queue.name,
        count(limit, "message")
    ));
    if context.globals.dry_run {
        return Ok(false);
    }
    if context.can_prompt() && !prompt::confirm("Continue? [y/N]")? {
        return Err(Failure::new(ErrorKind::Declined, "nothing was changed").into());
    }
    Ok(true)
}
