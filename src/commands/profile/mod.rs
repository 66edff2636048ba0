//! The commands below `mqctl profile`.

use anyhow::Result;
use clap::{Args, Subcommand};

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use check::CheckArgs;
use list::ListArgs;
use schema::SchemaArgs;

mod check;
pub(crate) mod edit;
mod list;
mod schema;

/// Check and list profiles, or print their JSON Schema
#[derive(Debug, Args)]
pub struct ProfileArgs {
    #[command(subcommand)]
    pub command: ProfileCommand,
}

#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    Check(CheckArgs),
    List(ListArgs),
    Schema(SchemaArgs),
}

pub(crate) fn run(args: &ProfileArgs, context: &Context) -> Result<ExitCode> {
    match &args.command {
        ProfileCommand::Check(args) => check::run(args, context),
        ProfileCommand::List(_) => Ok(list::run(context)),
        ProfileCommand::Schema(_) => Ok(schema::run()),
    }
}
