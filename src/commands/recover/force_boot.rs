//! `mqctl force-boot NAME`

use anyhow::Result;
use clap::Args;

use super::show_evidence;
use crate::context::Context;
use crate::diagnosis::outage::strategy::{Keep, Request, Strategy, StrategyOption, to_serve_now};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::discovery;
use crate::live::observe::permissions::RECOVER_PERMISSIONS;
use crate::live::refusals::require_started;
use crate::operations::recovery::outage::{Outage, OutageQuery};
use crate::operations::recovery::run::run_recovery;
use crate::operations::recovery::selected_strategy::SelectedStrategy;
use crate::operations::recovery::selection::{continuing, select_if_allowed, select_requested};
use crate::operations::recovery::start_first::ForceBootMethod;
use crate::operations::recovery::way_forward;
use crate::text::mqctl;
use crate::ui::output;

/// The estimated time per restart in a rollout. Force-booting three brokers through stable/rabbitmq
/// took 336 s, including three restarts.
const RESTART_SECONDS: u32 = 90;

/// Serve clients from one broker now, even if that loses data
///
/// Use this only if `mqctl recover` offers no other strategy: any queues, users and messages that
/// this broker doesn't have will be lost. You must type the release name or pass --confirm RELEASE.
/// mqctl refuses a force boot that can't help or would lose more than another strategy. In a
/// terminal, or with --yes or --confirm, it plans the safer strategy instead.
///
/// The other brokers join once this one accepts clients. If they can't start and the queues need
/// them, mqctl gives up on them: it holds them back, fences them off, keeps their volumes, and exits with 3. Run
/// `mqctl recover` later to replace them.
///
/// mqctl asks before it creates temporary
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
    pub name: Option<String>,
    /// Keep this broker's data (default: the one that stopped last)
    #[arg(long, value_name = "POD")]
    pub broker: Option<String>,
    /// How to force the boot
    #[arg(long = "method", value_name = "METHOD", value_enum, default_value_t = ForceBootMethod::Live)]
    pub method: ForceBootMethod,
    /// Do not create helper pods to read or copy volumes
    #[arg(long)]
    pub no_helper_pods: bool,
}

pub(crate) fn run(args: &ForceBootArgs, context: &Context) -> Result<ExitCode> {
    let mut method = args.method;
    if method == ForceBootMethod::Chart {
        require_chart_value(args, context)?;
    }

    let query = OutageQuery {
        name: args.name.as_deref(),
        helper_pods: !args.no_helper_pods,
        permissions: &RECOVER_PERMISSIONS,
        discarded: None,
    };
    let outage = Outage::read(context, query)?;
    require_started(&outage.release.profile, &outage.state)?;

    let pod =
        args.broker.as_deref().map(|broker| outage.release.names.pod_named(broker).to_owned());
    let outage =
        outage.with_volumes(context, "force-boot", false)?.reviving(context, pod.as_deref())?;

    // These methods rely on Kubernetes to roll a pod template out, and then back again.
    let changes_template = matches!(method, ForceBootMethod::StatefulSet | ForceBootMethod::Chart);
    if changes_template && outage.is_rollout_paused()? {
        method = ForceBootMethod::File;
        output::print_warning(
            "using `--method file`, because the StatefulSet's partition or OnDelete strategy \
             could leave force boot enabled in a pod",
        );
    }

    let request = pod.as_deref().map_or(Request::Any, |pod| Keep(pod).into());
    let mut options = outage.strategies(request);
    for option in options.iter_mut().filter(|option| option.strategy == Strategy::ForceBoot) {
        option.seconds += RESTART_SECONDS * method.restarts(outage.release.profile.replicas);
    }
    if let Some(guess) = show_evidence(context, &outage, &options, None)? {
        return run_recovery(context, outage, &guess, "force-boot");
    }

    let mut selected = match continuing(&outage, Strategy::ForceBoot, request) {
        Some(interrupted) => return run_recovery(context, outage, &interrupted, "force-boot"),
        None => select(context, &outage, &options, request)?,
    };
    if selected.strategy == Strategy::ForceBoot {
        selected.force_boot_method = method;
    }
    run_recovery(context, outage, &selected, "force-boot")
}

/// Falls back to a safer strategy if there is one, since what the user really wants is a running
/// cluster.
fn select(
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
    request: Request<'_>,
) -> Result<SelectedStrategy> {
    let Some(best) = to_serve_now(outage.evidence(), options) else {
        require_not_served(outage, options, request)?;
        return select_requested(context, outage, Strategy::ForceBoot, request);
    };
    if matches!(best.strategy, Strategy::ForceBoot | Strategy::GiveUp) {
        return select_if_allowed(context, outage, best);
    }

    let force_boot = options.iter().find(|option| option.strategy == Strategy::ForceBoot);
    let why = force_boot.and_then(|option| option.details.clone().err());
    let why = why.as_deref().unwrap_or("another strategy loses less");

    // If the user can't confirm, the reason is more useful than a plan that won't run.
    if !context.can_confirm() {
        let message = format!("cannot use the `force-boot` strategy: {why}");
        return Err(way_forward::refusal(context, outage, message).into());
    }

    output::print_status(format!(
        "Refusing to force-boot: {why}\nUsing a safer strategy: {} ({})\n",
        best.title(),
        best.risk
    ));
    select_if_allowed(context, outage, best)
}

/// A script that repeats the command gets the same exit code, and loses nothing more.
fn require_not_served(
    outage: &Outage,
    options: &[StrategyOption],
    request: Request<'_>,
) -> Result<(), Failure> {
    let evidence = outage.evidence();
    let missing = evidence.pods_where(|node| !node.runs);
    let is_served = evidence.is_waiting_for_replacements() || options.iter().any(|it| it.can_wait);
    if !is_served || missing.iter().any(|pod| request == Keep(pod).into()) {
        return Ok(());
    }

    let message = format!("clients are already being served, without {}", missing.join(", "));
    let recover = mqctl!["recover", outage.release.profile.name];
    Err(Failure::before_changes(ErrorKind::PartialFailure, message)
        .hint(recover.comment("leads back to full redundancy")))
}

fn require_chart_value(args: &ForceBootArgs, context: &Context) -> Result<()> {
    let release = discovery::load(context, args.name.as_deref())?;
    let Err(why) = release.profile.force_boot_key() else { return Ok(()) };

    let name = args.name.as_deref().unwrap_or("NAME");
    let hint = mqctl!["force-boot", name, "--method", "live"];
    Err(Failure::before_changes(ErrorKind::Usage, why).hint(hint).into())
}
