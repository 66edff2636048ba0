//! `mqctl install NAME`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::context::globals::profile_as_file;
use crate::error::exit_code::ExitCode;
use crate::operations::deploy::prepare::{prepare, run_with_prerequisites};
use crate::operations::deploy::release_change::{DeployCommand, Mode, OptIns};

/// Install a release, or resume an interrupted installation
///
/// Installs the chart and waits until the brokers form a cluster and accept a login. For a new
/// cluster, mqctl generates the Erlang cookie and password unless you supply them. Both are stored
/// outside the Helm release, so they survive `mqctl delete`.
///
/// It's safe to rerun at any time, and also applies profile changes. For a running release, prefer
/// `mqctl upgrade`, which backs up the definitions first and can change RabbitMQ's minor version.
/// Exits with 75 on a timeout, or 78 if the profile doesn't match the cluster.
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
    /// Adopt existing objects that Helm doesn't manage yet
    ///
    /// The chart overwrites their contents. Only needed in scripts or with --yes; otherwise the
    /// plan includes this step automatically.
    #[arg(long)]
    pub adopt_objects: bool,
    /// Set up everything except the chart, when another tool deploys it
    ///
    /// Creates the namespace and the Secrets for the credentials and the generated certificate.
    /// Once the StatefulSet exists, this also adds the external Service, definitions and users. See
    /// `mqctl export`.
    #[arg(long, conflicts_with = "adopt_objects")]
    pub without_chart: bool,
}

pub(crate) fn run(args: &InstallArgs, context: &Context) -> Result<ExitCode> {
    let opt_ins = OptIns {
        adopt: context.allows(args.adopt_objects),
        without_chart: args.without_chart,
        ..OptIns::default()
    };

    run_with_prerequisites(context, || {
        prepare(args.name.as_deref(), Mode::Apply(DeployCommand::Install), opt_ins, context)
    })
}
