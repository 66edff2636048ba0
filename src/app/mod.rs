//! The CLI definition, its help and command dispatch.
//!
//! To add a command, add a [`Command`] variant, an arm in `run` and its name in `OVERVIEW`. If it
//! can leave a release partly changed, also add an arm in `operation_of`. NAME is required unless
//! `omitted_name` says otherwise.

use anyhow::Result;
use clap::{CommandFactory as _, Parser, Subcommand};

use crate::commands::backup::BackupCommand;
use crate::commands::clients::ClientsCommand;
use crate::commands::credentials::{self, CredentialsCommand};
use crate::commands::definitions::DefinitionsCommand;
use crate::commands::queues::QueuesCommand;
use crate::commands::recover::{self, force_boot};
use crate::commands::{
    abandon, backup, clients, connect, ctl, definitions, delete, doctor, explain, export, expose,
    init, inspect, install, list, logs, migrate, plan, queues, rebuild, restart, start, status,
    stop, upgrade, version,
};
use crate::context::Context;
use crate::context::globals::Globals;
use crate::context::operation::OperationKind;
use crate::error::exit_code::ExitCode;
use crate::profile::OmittedName;
use crate::text::command_name;

pub use output_schema::output_schema;
pub use parse::parse;
pub(crate) use parse::report;

mod completions;
mod help;
mod kubectl_plugin;
mod man;
mod output_schema;
mod parse;

/// Run RabbitMQ clusters on Kubernetes
///
/// mqctl installs, upgrades, diagnoses and recovers RabbitMQ clusters using helm and kubectl. You
/// describe a cluster in a small file called a profile. Create one with `mqctl init`, then pass its
/// name to the other commands.
///
/// mqctl uses your current kube context unless the profile or --context selects another. Before
/// changing anything, it shows a plan and asks for confirmation. In scripts, pass --yes, or
/// --confirm RELEASE for steps that can lose data.
///
/// Exit codes: 0 success, 1 failure, 64 usage error or missing confirmation, 65 invalid profile, 69
/// cluster state unknown, 75 timeout (safe to retry), 77 permission denied, 78 profile doesn't
/// match the cluster, 130 interrupted. See `mqctl help exit-codes` for the full list.
#[derive(Debug, Parser)]
#[command(
    name = "mqctl",
    version,
    propagate_version = false,
    disable_help_subcommand = true,
    max_term_width = 100
)]
#[command(after_help = "\
Examples:
  mqctl init prodmq        create a profile
  mqctl plan prodmq        show what an installation would do
  mqctl install prodmq     install the release, or resume an installation
  mqctl status prodmq      show whether the release is healthy
  mqctl explain            list the error codes")]
pub struct Cli {
    #[command(flatten)]
    pub globals: Globals,
    #[command(subcommand)]
    pub command: Command,
}

/// Each command's arguments and help are built lazily to keep startup fast.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub enum Command {
    Init(init::InitArgs),
    Inspect(inspect::InspectArgs),
    Install(install::InstallArgs),
    Plan(plan::PlanArgs),
    Upgrade(upgrade::UpgradeArgs),
    List(list::ListArgs),
    Status(status::StatusArgs),
    Connect(connect::ConnectArgs),
    Clients(clients::ClientsArgs),
    Backup(backup::BackupArgs),
    Doctor(doctor::DoctorArgs),
    Stop(stop::StopArgs),
    Start(start::StartArgs),
    Restart(restart::RestartArgs),
    Delete(delete::DeleteArgs),
    Expose(expose::ExposeArgs),
    Migrate(migrate::MigrateArgs),
    Abandon(abandon::AbandonArgs),
    Logs(logs::LogsArgs),
    Ctl(ctl::CtlArgs),
    Recover(recover::RecoverArgs),
    ForceBoot(force_boot::ForceBootArgs),
    Rebuild(rebuild::RebuildArgs),
    Credentials(credentials::CredentialsArgs),
    Definitions(definitions::DefinitionsArgs),
    Queues(queues::QueuesArgs),
    Export(export::ExportArgs),
    Explain(explain::ExplainArgs),
    Completions(completions::CompletionsArgs),
    #[command(hide = true)]
    Man(man::ManArgs),
    Version(version::VersionArgs),
    Help(help::HelpArgs),
}

pub(crate) fn run(command: &Command, context: &Context) -> Result<ExitCode> {
    match command {
        Command::Init(args) => init::run(args, context),
        Command::Inspect(args) => inspect::run(args, context),
        Command::Install(args) => install::run(args, context),
        Command::Plan(args) => plan::run(args, context),
        Command::Upgrade(args) => upgrade::run(args, context),
        Command::List(args) => list::run(args, context),
        Command::Status(args) => status::run(args, context),
        Command::Connect(args) => connect::run(args, context),
        Command::Backup(args) => backup::run(args, context),
        Command::Clients(args) => clients::run(args, context),
        Command::Doctor(args) => doctor::run(args, context),
        Command::Stop(args) => stop::run(args, context),
        Command::Start(args) => start::run(args, context),
        Command::Restart(args) => restart::run(args, context),
        Command::Delete(args) => delete::run(args, context),
        Command::Expose(args) => expose::run(args, context),
        Command::Migrate(args) => migrate::run(args, context),
        Command::Abandon(args) => abandon::run(args, context),
        Command::Logs(args) => logs::run(args, context),
        Command::Ctl(args) => ctl::run(args, context),
        Command::Recover(args) => recover::run(args, context),
        Command::ForceBoot(args) => force_boot::run(args, context),
        Command::Rebuild(args) => rebuild::run(args, context),
        Command::Credentials(args) => credentials::run(args, context),
        Command::Definitions(args) => definitions::run(args, context),
        Command::Queues(args) => queues::run(args, context),
        Command::Export(args) => export::run(args, context),
        Command::Explain(args) => explain::run(args, context),
        Command::Completions(args) => completions::run(args),
        Command::Help(args) => help::run(args),
        Command::Man(args) => man::run(args, context),
        Command::Version(_) => Ok(version::run(context)),
    }
}

/// The operation that the command runs or previews. It's recorded in the journal, and refused while
/// an incompatible operation is unfinished.
pub(crate) fn operation_of(command: &Command) -> Option<OperationKind> {
    Some(match command {
        Command::Install(args) if args.without_chart => OperationKind::InstallWithoutChart,
        Command::Install(install::InstallArgs { options: args, .. })
        | Command::Upgrade(upgrade::UpgradeArgs { options: args })
        | Command::Plan(plan::PlanArgs { upgrade: args, .. })
            if args.recreate_statefulset =>
        {
            OperationKind::RecreateStatefulSet
        }
        Command::Install(_) => OperationKind::Install,
        Command::Plan(_) | Command::Upgrade(_) => OperationKind::Upgrade,
        Command::Backup(args) => args.operation()?,
        Command::Restart(_) => OperationKind::Restart,
        Command::Stop(_) => OperationKind::Stop,
        Command::Start(_) => OperationKind::Start,
        Command::Delete(args) if args.purge => OperationKind::Purge,
        Command::Migrate(args) if !args.retire => OperationKind::Migrate,
        Command::Delete(_) | Command::Migrate(_) => OperationKind::Delete,
        Command::Rebuild(_) => OperationKind::Rebuild,
        Command::Recover(_) | Command::ForceBoot(_) => OperationKind::Recover,
        Command::Credentials(credentials::CredentialsArgs {
            command: CredentialsCommand::Rotate(args),
        }) if !args.certificate && args.user.is_none() => OperationKind::rotation_of(args.secret()),
        _ => return None,
    })
}

/// What the command does if the user leaves out NAME.
fn omitted_name(command: &Command) -> OmittedName {
    let is_harmless = match command {
        // The repairs among these ask for the release name before they lose any data.
        Command::Connect(_)
        | Command::Doctor(_)
        | Command::ForceBoot(_)
        | Command::Inspect(_)
        | Command::Install(_)
        | Command::Logs(_)
        | Command::Plan(_)
        | Command::Recover(_)
        | Command::Restart(_)
        | Command::Start(_)
        | Command::Status(_)
        | Command::Upgrade(_) => true,
        Command::Backup(args) => {
            matches!(args.command, BackupCommand::List(_) | BackupCommand::Verify(_))
        }
        Command::Clients(args) => matches!(args.command, ClientsCommand::List(_)),
        Command::Credentials(args) => matches!(args.command, CredentialsCommand::Show(_)),
        Command::Definitions(args) => matches!(args.command, DefinitionsCommand::Export(_)),
        Command::Expose(args) => !args.remove,
        Command::Queues(args) => matches!(
            args.command,
            QueuesCommand::List(_) | QueuesCommand::Show(_) | QueuesCommand::Peek(_)
        ),
        _ => false,
    };
    if is_harmless { OmittedName::MeansOnlyProfileOrRelease } else { OmittedName::Refused }
}

/// The commands that `mqctl --help` opens with.
const MAIN_COMMANDS: [(&str, &str); 10] = [
    ("init", "Create a profile, for a new cluster or an existing one"),
    ("install", "Install a cluster, or bring it up to date with its profile"),
    ("plan", "Show what an installation or upgrade would change"),
    ("upgrade", "Apply profile changes, or upgrade RabbitMQ"),
    ("delete", "Uninstall a cluster but keep its data"),
    ("expose", "Make a cluster reachable from outside Kubernetes"),
    ("status", "Show whether a cluster is healthy"),
    ("doctor", "Find the cause of a problem"),
    ("recover", "Repair brokers and queues that won't start"),
    ("force-boot", "Start a broker without waiting for its peers"),
];

/// The other commands get one line per group, so that the help fits on one screen.
const OVERVIEW: [(&str, &[&str]); 5] = [
    ("Monitor", &["list", "logs", "queues", "clients"]),
    ("Configure", &["inspect", "definitions", "credentials", "export"]),
    ("Operate", &["connect", "restart", "stop", "start", "backup", "migrate", "ctl"]),
    ("Troubleshoot", &["explain", "abandon", "rebuild"]),
    ("Set up mqctl", &["completions", "version", "help"]),
];

/// Returns the full CLI definition, including every command's arguments and help.
pub fn command() -> clap::Command {
    complete(parser())
}

/// Builds the deferred subcommands of a `parser`, which inherit its name and global flags.
fn complete(mut command: clap::Command) -> clap::Command {
    command.build();
    if command_name::is_plugin() { kubectl_plugin::reworded(command) } else { command }
}

/// Returns the top-level parser, named the way the program was invoked. Its subcommands aren't
/// built yet.
fn parser() -> clap::Command {
    if command_name::is_plugin() { kubectl_plugin::renamed(Cli::command()) } else { Cli::command() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_recognized_subcommand_exists() {
        use strum::VariantNames as _;

        for name in crate::text::Subcommand::VARIANTS {
            assert!(Command::has_subcommand(name), "{name}");
        }
    }

    #[test]
    fn command_line_definition_is_valid() {
        Cli::command().debug_assert();
        kubectl_plugin::renamed(Cli::command()).debug_assert();
    }

    #[test]
    fn each_command_is_in_the_overview_once() {
        let mut listed = MAIN_COMMANDS.map(|(name, _)| name).to_vec();
        listed.extend(OVERVIEW.iter().flat_map(|(_, names)| *names).copied());
        listed.sort_unstable();

        let parser = parser();
        let visible = parser.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<&str> = visible.map(clap::Command::get_name).collect();
        commands.sort_unstable();

        assert_eq!(listed, commands);
    }
}
