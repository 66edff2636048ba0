//! `mqctl clients …`

use anyhow::Result;
use clap::{Args, Subcommand};

use crate::context::Context;
use crate::error::exit_code::ExitCode;

pub(crate) mod close;
pub(crate) mod list;

/// List or disconnect client applications
///
/// Traces each connection back to its pod and workload. You don't need a profile, an open port or
/// the management plugin. `list` is the default.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl clients list prodmq                    show who is connected
  mqctl clients close prodmq --user report     disconnect one user")]
pub struct ClientsArgs {
    #[command(subcommand)]
    pub command: ClientsCommand,
}

#[derive(Debug, Subcommand)]
pub enum ClientsCommand {
    List(list::ClientsListArgs),
    Close(close::CloseArgs),
}

pub(crate) fn run(args: &ClientsArgs, context: &Context) -> Result<ExitCode> {
    match &args.command {
        ClientsCommand::List(args) => list::run(args, context),
        ClientsCommand::Close(args) => close::run(args, context),
    }
}
