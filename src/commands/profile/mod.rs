//! The commands below `mqctl profile`.

use clap::{Args, Subcommand};

use crate::error::exit_code::ExitCode;
use schema::SchemaArgs;

mod schema;

/// Print the JSON Schema of profiles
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
