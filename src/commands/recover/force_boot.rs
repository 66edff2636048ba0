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

/// The estimated time per restart in a rollout. Force-booting three brokers through stable/rabbitmq
/// took 336 s, including three restarts.
const RESTART_SECONDS: u32 = 90;

/// Force one Mnesia broker to start from its own data
///
/// Use this only if `mqctl recover` offers no other strategy: any queues, users and messages that
/// this broker doesn't have will be lost. You must type the release name or pass --confirm RELEASE.
/// mqctl refuses a force boot that can't help or would lose more than another strategy. In a
/// terminal, or with --yes or --confirm, it plans the safer strategy instead.
///
/// The other brokers join once this one accepts clients. mqctl asks before it creates temporary
/// helper pods to read stopped pods' volumes. If it isn't sure which broker stopped last, it first
/// copies each data directory on its own volume, which takes as much free space as the original.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl force-boot prodmq --dry-run                       show the plan only
  mqctl force-boot prodmq --broker 2                      confirm at a prompt
  mqctl force-boot prodmq --broker 2 --confirm prodmq     for scripts
  mqctl force-boot prodmq --broker 2 --method file        restart the container")]
pub struct ForceBootArgs {
    /// Profile or release name
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Force-boot this broker (default: the one that stopped last)
    #[arg(long, value_name = "POD")]
    pub broker: Option<String>,
    /// How to force the boot
    #[arg(long = "method", value_name = "METHOD", value_enum, default_value_t = MethodChoice::Live)]
    pub method: MethodChoice,
    /// Do not create helper pods to read or copy volumes
    #[arg(long)]
    pub no_helper_pods: bool,
}

/// How mqctl makes a broker load its own copy of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum MethodChoice {
    /// Tell the waiting broker to continue, without a restart
    Live,
    /// Write a file to the volume and restart the container
    File,
    /// Add a command to the StatefulSet for one start
    #[value(name = "statefulset")]
    StatefulSet,
    /// Use the chart's force boot value; may restart all brokers an extra time
    Chart,
}

pub(crate) fn run(args: &ForceBootArgs, context: &Context) -> Result<ExitCode> {
    let method = require_method(args, context)?;

    let mut outage =
        Outage::read(context, args.name.as_deref(), !args.no_helper_pods, &RECOVER_PERMISSIONS)?;
    require_started(&outage.release.profile, &outage.state)?;
    outage.read_volumes(context, "force-boot", false)?;
    let requested_pod = args.broker.as_deref().map(|broker| outage.release.names.pod_named(broker));

    let mut options = outage.strategies(requested_pod);
    for option in options.iter_mut().filter(|option| option.strategy == Strategy::ForceBoot) {
        option.seconds += RESTART_SECONDS * method.restarts(outage.release.profile.replicas);
    }
    show_evidence(context, &outage, &options)?;

    // If the user can't confirm, the reason for the refusal is more useful than a plan that won't
    // run.
    let selected = match select_requested(&outage, Strategy::ForceBoot, requested_pod, method) {
        Ok(selected) => selected,
        Err(refusal) if context.can_confirm() => select_safer(&options, refusal)?,
        Err(refusal) => return Err(refusal),
    };
    run_recovery(context, &mut outage, &selected, "force-boot")
}

/// Falls back to a safer strategy if there is one, since what the user really wants is a running
/// cluster.
fn select_safer(options: &[StrategyOption], refusal: Error) -> Result<SelectedStrategy> {
    let Some(safer) = recommended(options) else { return Err(refusal) };
    let Ok(details) = safer.details.clone() else { return Err(refusal) };

    let force_boot = options.iter().find(|option| option.strategy == Strategy::ForceBoot);
    let why = match force_boot.map(|option| &option.details) {
        Some(Err(why)) => format!("Refusing to force-boot: {why}"),
        _ => refusal.to_string(),
    };
    output::print_status(format!(
        "{why}\nUsing a safer strategy: {} ({})\n",
        safer.title(),
        safer.risk
    ));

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
