//! One file for each command. Its `run` loads the profile, observes the cluster, makes a plan and carries it out.

use anyhow::Result;

use crate::cli::credentials::CredentialsCommand;
use crate::cli::{ChartCommand, Command, DefinitionsCommand, ProfileCommand};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use credentials::{adopt, rotate, show, verify};

mod bundle;
mod chart_export;
mod check;
mod completions;
mod connect;
pub mod credentials;
mod definitions;
mod delete;
mod doctor;
mod explain;
mod export;
mod expose;
mod force_boot;
mod help;
mod init;
mod inspect;
mod install;
mod list;
pub mod logs;
mod man;
mod migrate;
mod open_users;
mod plan;
pub mod profile;
mod rebuild;
mod recover;
mod recover_queues;
mod restart;
mod scale;
pub(crate) mod self_test;
mod start;
mod status;
mod stop;
mod unlock;
mod upgrade;
mod version;
mod watch;

pub(crate) fn run(command: &Command, context: &Context) -> Result<ExitCode> {
    match command {
        Command::Check(args) => check::run(args, context),
        Command::Init(args) => init::run(args, context),
        Command::Inspect(args) => inspect::run(args, context),
        Command::Install(args) => install::run(args, context),
        Command::Plan(args) => plan::run(args, context),
        Command::Upgrade(args) => upgrade::run(args, context),
        Command::List(args) => list::run(args, context),
        Command::Status(args) => status::run(args, context),
        Command::Connect(args) => connect::run(args, context),
        Command::Doctor(args) => doctor::run(args, context),
        Command::Bundle(args) => bundle::run(args, context),
        Command::Stop(args) => stop::run(args, context),
        Command::Start(args) => start::run(args, context),
        Command::Restart(args) => restart::run(args, context),
        Command::Scale(args) => scale::run(args, context),
        Command::Delete(args) => delete::run(args, context),
        Command::Expose(args) => expose::run(args, context),
        Command::Migrate(args) => migrate::run(args, context),
        Command::Unlock(args) => unlock::run(args, context),
        Command::Logs(args) => logs::run(args, context),
        Command::Recover(args) => recover::run(args, context),
        Command::ForceBoot(args) => force_boot::run(args, context),
        Command::Rebuild(args) => rebuild::run(args, context),
        Command::Credentials(args) => match &args.command {
            CredentialsCommand::Show(show) => show::run(show, context),
            CredentialsCommand::Verify(verify) => verify::run(verify, context),
            CredentialsCommand::Adopt(adopt) => adopt::run(adopt, context),
            CredentialsCommand::Rotate(rotate) => rotate::run(rotate, context),
        },
        Command::Definitions(args) => match &args.command {
            DefinitionsCommand::Export(export) => definitions::export(export, context),
            DefinitionsCommand::Import(import) => definitions::import(import, context),
            DefinitionsCommand::Diff(diff) => definitions::diff::run(diff, context),
            DefinitionsCommand::Sync(sync) => definitions::sync(sync, context),
        },
        Command::Profile(args) => match &args.command {
            ProfileCommand::Check(check) => profile::check::run(check, context),
            ProfileCommand::List(_) => Ok(profile::list::run(context)),
            ProfileCommand::Schema(_) => Ok(profile::schema::run()),
        },
        Command::Chart(args) => match &args.command {
            ChartCommand::Export(export) => chart_export::run(export, context),
        },
        Command::Export(args) => export::run(args, context),
        Command::Explain(args) => explain::run(args, context),
        Command::Completions(args) => Ok(completions::run(args)),
        Command::Help(args) => help::run(args),
        Command::Man(args) => man::run(args, context),
        Command::Version(_) => Ok(version::run(context)),
    }
}
