//! `mqctl queues list | show | peek | move | purge`

use anyhow::Result;
use clap::{Args, Subcommand};

use crate::context::Context;
use crate::error::exit_code::ExitCode;

pub(crate) mod list;
mod live_queue;
pub(crate) mod move_messages;
pub(crate) mod peek;
pub(crate) mod purge;
mod selection;
pub(crate) mod show;

/// List queues, and show, move or delete their messages
///
/// These commands don't require a profile, an open port or a plugin. `list` is the default.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl queues list prodmq                             show depths and rates
  mqctl queues peek prodmq orders.dead                 show the first messages
  mqctl queues move prodmq orders.dead --to-origin     send dead letters back")]
pub struct QueuesArgs {
    #[command(subcommand)]
    pub command: QueuesCommand,
}

#[derive(Debug, Subcommand)]
pub enum QueuesCommand {
    List(list::QueuesListArgs),
    Show(show::QueuesShowArgs),
    Peek(peek::PeekArgs),
    Move(move_messages::MoveArgs),
    Purge(purge::PurgeArgs),
}

pub(crate) fn run(args: &QueuesArgs, context: &Context) -> Result<ExitCode> {
    match &args.command {
        QueuesCommand::List(args) => list::run(args, context),
        QueuesCommand::Show(args) => show::run(args, context),
        QueuesCommand::Peek(args) => peek::run(args, context),
        QueuesCommand::Move(args) => move_messages::run(args, context),
        QueuesCommand::Purge(args) => purge::run(args, context),
    }
}
