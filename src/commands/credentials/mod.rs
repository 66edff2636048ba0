//! The commands below `mqctl credentials`.

use anyhow::Result;
use clap::{Args, Subcommand};

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use adopt::AdoptArgs;
use rotate::RotateArgs;
use show::CredentialsShowArgs;

pub mod adopt;
mod comparison;
pub mod rotate;
pub(crate) mod show;

/// Show, check and change the Erlang cookie and the password
///
/// The brokers authenticate each other with the Erlang cookie. The password belongs to the first
/// RabbitMQ user. The volumes store a hash of the password, so a new installation on the same
/// volumes needs the same password.
#[derive(Debug, Args)]
pub struct CredentialsArgs {
    #[command(subcommand)]
    pub command: CredentialsCommand,
}

#[derive(Debug, Subcommand)]
pub enum CredentialsCommand {
    Show(CredentialsShowArgs),
    Adopt(AdoptArgs),
    Rotate(RotateArgs),
}

pub(crate) fn run(args: &CredentialsArgs, context: &Context) -> Result<ExitCode> {
    match &args.command {
        CredentialsCommand::Show(args) => show::run(args, context),
        CredentialsCommand::Adopt(args) => adopt::run(args, context),
        CredentialsCommand::Rotate(args) => rotate::run(args, context),
    }
}
