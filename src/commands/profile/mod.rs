//! The commands below `mqctl profile`.

use clap::{Args, Subcommand};

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use list::ListArgs;
use schema::SchemaArgs;

mod list;
mod schema;

/// List profiles, or print their JSON Schema
#[derive(Debug, Args)]
pub struct ProfileArgs {
    #[command(subcommand)]
    pub command: ProfileCommand,
}

#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    List(ListArgs),
    Schema(SchemaArgs),
}

pub(crate) fn run(args: &ProfileArgs, context: &Context) -> ExitCode {
    match &args.command {
        ProfileCommand::List(_) => list::run(context),
        ProfileCommand::Schema(_) => schema::run(),
    }
}
