//! `mqctl install NAME`

use anyhow::Result;
use clap::Args;

use crate::commands::options::operator::OperatorArgs;
use crate::context::Context;
use crate::context::globals::profile_as_file;
use crate::error::exit_code::ExitCode;
use crate::operations::deploy::prepare::{prepare, run_with_prerequisites};
use crate::operations::deploy::release_change::{DeployCommand, OptIns};

/// Install a release, or resume an interrupted installation
///
/// Finds the Erlang cookie and the password, or generates them if no volume exists yet. Then mqctl
/// installs the chart, and waits until all brokers form one cluster and accept a login. Both
/// secrets are stored outside the Helm release, so that `mqctl delete` keeps them.
///
/// You can run this command again at any time: it does only what is missing. It also applies
/// changes of the profile. Prefer `mqctl upgrade` for a running release, because it saves the
/// definitions first. Only `mqctl upgrade` can change the minor version of RabbitMQ.
///
/// Exit code 75 means that a wait timed out, and 78 that the profile does not match the cluster.
#[derive(Debug, Args)]
#[command(mut_args = profile_as_file)]
#[command(after_help = "\
Examples:
  mqctl install prodmq                         show the plan and ask
  mqctl install prodmq --dry-run               show the plan only
  mqctl install prodmq --yes --timeout 15m     for scripts")]
pub struct InstallArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Adopt existing objects that Helm does not manage yet
    ///
    /// The chart replaces their content. At a terminal, the plan contains this step without the
    /// flag, unless you pass --yes.
    #[arg(long)]
    pub adopt_objects: bool,
    /// Do only what the chart lacks, if another tool deploys it
    ///
    /// mqctl creates the namespace and the Secrets with the credentials and the generated
    /// certificate. If the StatefulSet exists, it also adds the external Service, the definitions
    /// and the users. See `mqctl export`.
    #[arg(long, conflicts_with = "adopt_objects")]
    pub without_chart: bool,
    #[command(flatten)]
    pub operator: OperatorArgs,
}

pub(crate) fn run(args: &InstallArgs, context: &Context) -> Result<ExitCode> {
    let opt_ins = OptIns {
        adopt: context.allows(args.adopt_objects),
        without_chart: args.without_chart,
        operator_manifest: args.operator.install_operator.as_deref(),
        ..OptIns::default()
    };

    run_with_prerequisites(context, || {
        prepare(args.name.as_deref(), Some(DeployCommand::Install), opt_ins, context)
    })
}
