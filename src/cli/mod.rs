//! The command line: arguments and help.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, CommandFactory as _, Parser, Subcommand, ValueEnum};

use crate::terminal::command_name;
use crate::tools::units;
use credentials::Credentials;
use force_boot::ForceBoot;
use upgrade::Upgrade;

pub use bundle::Bundle;
pub use chart::{ChartArgs, ChartCommand, Export};
pub use check::CheckArgs;
pub use completions::Completions;
pub use connect::Connect;
pub use definitions::{
    DefinitionsArgs, DefinitionsCommand, DiffDefinitions, ExportDefinitions, ImportDefinitions, SyncDefinitions,
};
pub use delete::Delete;
pub use doctor::{Doctor, FailOn};
pub use explain::Explain;
pub use export::{ExportFormat, ExportRelease};
pub use expose::Expose;
pub use init::Init;
pub use inspect::Inspect;
pub use list::ListArgs;
pub use logs::{Level, Logs};
pub use man::Manual;
pub use migrate::Migrate;
pub use operator::OperatorArgs;
pub use parse::parse;
pub use profile::{Check, List, ProfileArgs, ProfileCommand, Schema};
pub use rebuild::Rebuild;
pub use recover::Recover;
pub use scale::{Restart, Scale};
pub use stop::{Start, Stop};
pub use unlock::Unlock;

mod bundle;
mod chart;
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
pub mod force_boot;
pub mod help;
mod init;
mod inspect;
mod kubectl_plugin;
mod list;
mod logs;
mod man;
mod migrate;
mod operator;
mod parse;
mod profile;
mod rebuild;
pub mod recover;
mod scale;
mod stop;
pub(crate) mod synonyms;
mod unlock;
pub mod upgrade;

/// Run RabbitMQ clusters on Kubernetes
///
/// mqctl installs, upgrades, diagnoses and recovers RabbitMQ clusters through helm and kubectl. A profile is a small
/// file that describes the desired cluster. `mqctl init` creates it, and most commands take its name.
///
/// mqctl uses the current context of your kubeconfig, unless the profile or --context names another. It shows a plan
/// and asks for confirmation before it changes the cluster. In scripts, pass --yes. Steps that can lose data need
/// --confirm RELEASE.
///
/// Exit codes: 0 success, 1 failure, 64 usage error or missing confirmation, 65 invalid profile, 69 cluster state
/// unknown, 75 timeout (safe to run again), 77 missing permission, 78 profile and cluster do not match, 130
/// interrupted. Other codes are described with the commands that use them.
#[derive(Debug, Parser)]
#[command(name = "mqctl", version, propagate_version = false, disable_help_subcommand = true, max_term_width = 100)]
#[command(
    after_help = "Examples:\n  mqctl init prodmq        create a profile\n  mqctl plan prodmq        show what an installation would do\n  mqctl install prodmq     install the release, or resume an interrupted installation\n  mqctl status prodmq      show whether the release is healthy\n  mqctl explain            list the error codes"
)]
pub struct Cli {
    #[command(flatten)]
    pub globals: Globals,
    #[command(subcommand)]
    pub command: Command,
}

/// The flags of every command.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Clone, Args)]
pub struct Globals {
    /// The command that the user has run, such as `credentials show`.
    #[arg(skip)]
    pub command: String,
    /// Read this profile file (default: search for NAME.yaml)
    #[arg(long, global = true, value_name = "PATH", value_parser = path(), env = "MQCTL_PROFILE", hide_env_values = true, help_heading = "Target")]
    pub profile: Option<PathBuf>,
    /// Use this kube context (default: the profile's or the current one)
    ///
    /// mqctl refuses a context that differs from the one in the profile.
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "MQCTL_CONTEXT",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub context: Option<String>,
    /// Use this kubeconfig file (default: `KUBECONFIG` or ~/.kube/config)
    #[arg(long, global = true, value_name = "PATH", value_parser = path(), env = "MQCTL_KUBECONFIG", hide_env_values = true, help_heading = "Target")]
    pub kubeconfig: Option<PathBuf>,
    /// Use this namespace (default: `namespace` of the profile)
    #[arg(
        short,
        long,
        global = true,
        value_name = "NAME",
        env = "MQCTL_NAMESPACE",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub namespace: Option<String>,
    /// Folder for backups of definitions (default: ~/.local/state/mqctl)
    #[arg(long, global = true, value_name = "PATH", value_parser = path(), env = "MQCTL_BACKUP_DIR", hide_env_values = true, help_heading = "Target")]
    pub backup_dir: Option<PathBuf>,
    /// Print the result as text or as JSON
    #[arg(short, long, global = true, value_enum, default_value_t = Output::Text, env = "MQCTL_OUTPUT", hide_env_values = true, help_heading = "Output")]
    pub output: Output,
    /// Show the plan without changing anything
    #[arg(long, global = true, env = "MQCTL_DRY_RUN", hide_env_values = true, value_parser = switch(), help_heading = "Confirmation")]
    pub dry_run: bool,
    /// Skip the confirmation, except for steps that can lose data
    #[arg(short, long, global = true, env = "MQCTL_YES", hide_env_values = true, value_parser = switch(), help_heading = "Confirmation")]
    pub yes: bool,
    /// Confirm steps that can lose data, by the name of the release
    ///
    /// Includes --yes. If the release is protected, you must type the name at a terminal instead.
    #[arg(
        long,
        global = true,
        value_name = "RELEASE",
        env = "MQCTL_CONFIRM",
        hide_env_values = true,
        help_heading = "Confirmation"
    )]
    pub confirm: Option<String>,
    /// Never prompt: use defaults, or fail if an answer is required
    #[arg(long, global = true, env = "MQCTL_NO_INPUT", hide_env_values = true, value_parser = switch(), help_heading = "Confirmation")]
    pub no_input: bool,
    /// Allow commands that the profile runs to get secrets
    ///
    /// By default, mqctl runs only commands that you have approved at a terminal.
    #[arg(long, global = true, env = "MQCTL_ALLOW_COMMANDS", hide_env_values = true, value_parser = switch(), help_heading = "Confirmation")]
    pub allow_commands: bool,
    /// Limit each wait, such as 90s or 10m (default: `timeouts.boot`)
    ///
    /// `timeouts.boot` is a field of the profile. The wait for the address of an external Service takes up to 2m by
    /// default. Helm has a limit of its own, `timeouts.install`.
    #[arg(long, global = true, value_name = "TIME", value_parser = duration, env = "MQCTL_TIMEOUT", hide_env_values = true, help_heading = "Timeout")]
    pub timeout: Option<Duration>,
    /// Print only results and errors
    #[arg(short, long, global = true, env = "MQCTL_QUIET", hide_env_values = true, value_parser = switch(), help_heading = "Output")]
    pub quiet: bool,
    /// Print each helm and kubectl command with its duration
    ///
    /// -vv also prints the input of the commands, without secrets.
    #[arg(short, long, global = true, action = clap::ArgAction::Count, env = "MQCTL_VERBOSE", hide_env_values = true, help_heading = "Output")]
    pub verbose: u8,
    /// Use colors; `auto` respects `NO_COLOR` and turns them off in pipes
    #[arg(long, global = true, value_enum, default_value_t = Color::Auto, env = "MQCTL_COLOR", hide_env_values = true, help_heading = "Output")]
    pub color: Color,
}

/// Nothing for an empty variable, which [`Globals::without_empty`] takes for none.
fn duration(text: &str) -> Result<Duration, String> {
    if text.is_empty() {
        return Ok(Duration::ZERO);
    }
    let time = units::duration(text).map_err(|expected| expected.to_string())?;
    let fits = !time.is_zero() && time <= units::MAX_TIMEOUT;
    if fits { Ok(time) } else { Err("expected 1s to 24h".to_owned()) }
}

/// `MQCTL_YES=1`, `=true`, `=yes`; an empty variable is none, as pipelines set many of those.
fn switch() -> clap::builder::FalseyValueParser {
    clap::builder::FalseyValueParser::new()
}

/// Takes an empty text too: an empty variable is none.
fn path() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().map(PathBuf::from)
}

impl Globals {
    /// What was set to nothing was not set.
    #[must_use]
    pub fn without_empty(mut self) -> Self {
        let some = |path: &PathBuf| !path.as_os_str().is_empty();
        self.timeout = self.timeout.filter(|time| !time.is_zero());
        self.profile = self.profile.filter(some);
        self.kubeconfig = self.kubeconfig.filter(some);
        self.backup_dir = self.backup_dir.filter(some);
        for text in [&mut self.context, &mut self.namespace, &mut self.confirm] {
            *text = text.take().filter(|text| !text.is_empty());
        }
        self
    }
}

/// The format of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Text,
    Json,
}

/// When to use colors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Color {
    Auto,
    Always,
    Never,
}

/// The commands. Their arguments and help are built only when they are needed, so that mqctl starts faster.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub enum Command {
    Check(CheckArgs),
    Init(Init),
    Inspect(Inspect),
    Install(Install),
    Plan(PlanArgs),
    Upgrade(Upgrade),
    List(ListArgs),
    Status(Status),
    Connect(Connect),
    Doctor(Doctor),
    Bundle(Bundle),
    Stop(Stop),
    Start(Start),
    Restart(Restart),
    Scale(Scale),
    Delete(Delete),
    Expose(Expose),
    Migrate(Migrate),
    Unlock(Unlock),
    Logs(Logs),
    Recover(Recover),
    ForceBoot(ForceBoot),
    Rebuild(Rebuild),
    Credentials(Credentials),
    Definitions(DefinitionsArgs),
    Profile(ProfileArgs),
    Chart(ChartArgs),
    Export(ExportRelease),
    Explain(Explain),
    Completions(Completions),
    Man(Manual),
    Version(Version),
    Help(help::Help),
}

/// Install a release, or resume an interrupted installation
///
/// Finds the Erlang cookie and the password, or generates them if no volume exists yet. Then mqctl installs the chart,
/// and waits until all brokers form one cluster and accept a login. Both secrets are stored outside the Helm release,
/// so that `mqctl delete` keeps them.
///
/// You can run this command again at any time: it does only what is missing. It also applies changes of the profile.
/// Prefer `mqctl upgrade` for a running release, because it saves the definitions first. Only `mqctl upgrade` can
/// change the minor version of RabbitMQ.
///
/// Exit code 75 means that a wait timed out, and 78 that the profile does not match the cluster.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl install prodmq                         show the plan and ask\n  mqctl install prodmq --dry-run               show the plan only\n  mqctl install prodmq --yes --timeout 15m     for scripts"
)]
pub struct Install {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Adopt existing objects that Helm does not manage yet
    ///
    /// The chart replaces their content. At a terminal, the plan contains this step without the flag, unless you pass
    /// --yes.
    #[arg(long)]
    pub adopt_objects: bool,
    /// Do only what the chart lacks, if another tool deploys it
    ///
    /// mqctl creates the namespace and the Secrets with the credentials and the generated certificate. If the
    /// StatefulSet exists, it also adds the external Service, the definitions and the users. See `mqctl export`.
    #[arg(long, conflicts_with = "adopt_objects")]
    pub without_chart: bool,
    #[command(flatten)]
    pub operator: OperatorArgs,
}

/// Show what install or upgrade would do without changing anything
///
/// Shows which objects Helm creates, changes and deletes, field by field and with masked secrets. Also shows fields
/// that were changed outside Helm, the pods that restart and their order, other differences from the profile, and known
/// risks.
///
/// Exit code 78 means that the change is refused, or that it needs a flag that the error names.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl plan prodmq                         show the plan\n  mqctl plan prodmq --detailed-exitcode     exit with 2 if something would change"
)]
pub struct PlanArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Also show the definitions that `mqctl upgrade --prune` would delete
    #[arg(long)]
    pub prune: bool,
    /// Also show the steps that this flag adds to `mqctl upgrade`
    #[arg(long)]
    pub enable_feature_flags: bool,
    /// Exit with 2 if the plan contains changes
    #[arg(long)]
    pub detailed_exitcode: bool,
}

/// Show the state of a release on one page
///
/// Asks Helm, Kubernetes and every broker, and compares the release with the profile. Each queue counts for the broker
/// that has its leader.
///
/// Exit code 0 means healthy, 1 unhealthy, stopped or not installed, and 69 unknown because not everything could be
/// read. Differences from the profile do not change the exit code.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl status prodmq                           show the page\n  mqctl status prodmq -o json | jq .verdict     print the verdict only"
)]
pub struct Status {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Keep the page up to date until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
}

/// Print the versions of mqctl, its built-in chart, helm and kubectl
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl version -o json     print the versions as JSON")]
pub struct Version {}

/// Returns the command line with the arguments and the help of all commands.
pub fn command() -> clap::Command {
    complete(parser())
}

/// Adds the arguments and the help of all commands to a `parser`. They inherit its global flags and its name.
pub(crate) fn complete(mut command: clap::Command) -> clap::Command {
    command.build();
    if command_name::is_plugin() { kubectl_plugin::reworded(command) } else { command }
}

/// Returns the command line under the name that the program was started by. Its commands are still empty.
pub(crate) fn parser() -> clap::Command {
    if command_name::is_plugin() { kubectl_plugin::renamed(Cli::command()) } else { Cli::command() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Cli::command().debug_assert();
        kubectl_plugin::renamed(Cli::command()).debug_assert();
    }

    #[test]
    fn all_commands_have_a_name() {
        let mut names: Vec<_> = command().get_subcommands().map(|command| command.get_name().to_owned()).collect();
        names.sort();
        assert_eq!(names, command_name::COMMANDS);
    }
}
