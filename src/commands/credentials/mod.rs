//! The `mqctl credentials` subcommands.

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

/// Show, recover or rotate the password and Erlang cookie
///
/// Brokers use the Erlang cookie to authenticate each other. The password belongs to the initial
/// RabbitMQ user. Its hash is stored on the volumes, so reinstalling on the same volumes requires
/// the same password.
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
