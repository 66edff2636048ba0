//! `mqctl force-boot NAME`

use anyhow::{Error, Result};
use clap::{Args, ValueEnum};

use super::show_evidence;
use crate::context::Context;
use crate::diagnosis::strategy::{Strategy, StrategyOption, recommended};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::discovery;
use crate::live::observe::permissions::RECOVER_PERMISSIONS;
use crate::live::refusals::require_started;
use crate::operations::recovery::outage::Outage;
use crate::operations::recovery::run::run_recovery;
use crate::operations::recovery::selection::{SelectedStrategy, select_requested};
use crate::operations::recovery::start_first::ForceBootMethod;
use crate::text::mqctl;
use crate::ui::output;

/// The duration of one restart in a rollout. A force boot of three brokers through stable/rabbitmq
/// took 336 s with its three restarts.
const RESTART_SECONDS: u32 = 90;

/// Force one Mnesia broker to start from its own data
///
/// Use this command only if `mqctl recover` offers no other strategy. Queues, users and messages
/// that this broker does not have are lost. A force boot needs the release name, typed or as
/// --confirm RELEASE.
///
/// The other brokers wait until this one accepts clients. Then they join it. If mqctl is not
/// certain which broker stopped last, it first copies the data directories on their volumes. The
/// copies need as much free space as the originals.
///
/// mqctl reads the volumes of stopped pods through temporary helper pods, which you confirm first.
///
/// mqctl refuses a force boot if it cannot help or if another strategy loses less. At a terminal,
/// or with --yes or --confirm, it plans that strategy instead.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl force-boot prodmq --dry-run                       show the plan only
  mqctl force-boot prodmq --broker 2                      ask for the name
  mqctl force-boot prodmq --broker 2 --confirm prodmq     for scripts
  mqctl force-boot prodmq --broker 2 --method file        restart the container")]
pub struct ForceBootArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Force the broker in this pod (default: the one that stopped last)
    #[arg(long, value_name = "POD")]
    pub broker: Option<String>,
    /// Use this method to force the boot
    #[arg(long = "method", value_name = "METHOD", value_enum, default_value_t = MethodChoice::Live)]
    pub method: MethodChoice,
    /// Do not create helper pods to read or copy volumes
    #[arg(long)]
    pub no_helper_pods: bool,
}

/// How mqctl makes a broker load its own copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum MethodChoice {
    /// Tell the waiting broker to continue, without a restart
    Live,
    /// Write a file to the volume and restart the container
    File,
    /// Add a command to the StatefulSet for one start
    #[value(name = "statefulset")]
    StatefulSet,
    /// Use the force boot value of the chart; may restart all brokers once more
    Chart,
}

pub(crate) fn run(args: &ForceBootArgs, context: &Context) -> Result<ExitCode> {
    let method = require_method(args, context)?;

    let mut outage =
        Outage::read(context, args.name.as_deref(), !args.no_helper_pods, &RECOVER_PERMISSIONS)?;
    require_started(&outage.release.profile, &outage.state)?;
    outage.read_volumes(context, false)?;
    let requested_pod = args.broker.as_deref().map(|broker| outage.release.names.pod_named(broker));

    let mut options = outage.strategies(requested_pod);
    for option in options.iter_mut().filter(|option| option.strategy == Strategy::ForceBoot) {
        option.seconds += RESTART_SECONDS * method.restarts(outage.release.profile.replicas);
    }
    show_evidence(context, &outage, &options, false)?;

    // If the user cannot confirm, the reason for the refusal helps more than a plan that is not
    // carried out.
    let selected = match select_requested(&outage, Strategy::ForceBoot, requested_pod, method) {
        Ok(selected) => selected,
        Err(refusal) if context.can_confirm() => select_safer(&options, refusal)?,
        Err(refusal) => return Err(refusal),
    };
    run_recovery(context, &mut outage, &selected, "force-boot")
}

/// Selects a less harmful strategy if one is allowed, because the user wants a running cluster.
fn select_safer(options: &[StrategyOption], refusal: Error) -> Result<SelectedStrategy> {
    let Some(safer) = recommended(options) else { return Err(refusal) };
    let Ok(details) = safer.details.clone() else { return Err(refusal) };

    let force_boot = options.iter().find(|option| option.strategy == Strategy::ForceBoot);
    let why = match force_boot.map(|option| &option.details) {
        Some(Err(why)) => format!("a force boot is refused: {why}"),
        _ => refusal.to_string(),
    };
    output::print_status(format!("{why}\ninstead: {} ({})\n", safer.title(), safer.risk));

    Ok(SelectedStrategy::new(safer.strategy, details))
}

/// Returns the requested method, if the chart supports it.
fn require_method(args: &ForceBootArgs, context: &Context) -> Result<ForceBootMethod> {
    match args.method {
        MethodChoice::Live => Ok(ForceBootMethod::Live),
        MethodChoice::File => Ok(ForceBootMethod::File),
        MethodChoice::StatefulSet => Ok(ForceBootMethod::StatefulSet),
        MethodChoice::Chart => {
            if let Err(why) =
                discovery::load(context, args.name.as_deref())?.profile.force_boot_key()
            {
                let name = args.name.as_deref().unwrap_or("NAME");
                let failure = Failure::before_changes(ErrorKind::Usage, why).hint(mqctl![
                    "force-boot",
                    name,
                    "--method",
                    "live"
                ]);
                return Err(failure.into());
            }
            Ok(ForceBootMethod::Chart)
        }
    }
}
