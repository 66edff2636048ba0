//! The `mqctl profile` subcommands.

use clap::{Args, Subcommand};

use crate::error::exit_code::ExitCode;
use schema::SchemaArgs;

mod schema;

/// Print the profile schema for your editor
#[derive(Debug, Args)]
pub struct ProfileArgs {
    #[command(subcommand)]
    pub command: ProfileCommand,
}

#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    Schema(SchemaArgs),
}

pub(crate) fn run(args: &ProfileArgs) -> ExitCode {
    match &args.command {
        ProfileCommand::Schema(_) => schema::run(),
    }
}
