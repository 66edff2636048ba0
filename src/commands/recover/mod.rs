//! `mqctl recover NAME`

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::summary;
use crate::diagnosis::outage::strategy::{
    Discard, Keep, Request, Strategy, StrategyOption, recommended, table,
};
use crate::engine::{Impact, PlanRun};
use crate::error::exit_code::ExitCode;
use crate::live::discovery;
use crate::live::observe::permissions::RECOVER_PERMISSIONS;
use crate::live::refusals::require_started;
use crate::operations::recovery::outage::{Outage, OutageQuery};
use crate::operations::recovery::run::run_recovery;
use crate::operations::recovery::selected_strategy::SelectedStrategy;
use crate::operations::recovery::selection;
use crate::operations::recovery::{give_up, uninstalled, way_forward};
use crate::text::Style;
use crate::ui::output;
use crate::ui::page::Page;
use crate::ui::prompt::Interactivity;
use page::EvidenceReport;

mod decision;
pub mod force_boot;
pub(crate) mod json;
mod menu;
mod page;
pub mod queues;

/// Recover from a full shutdown or a lost broker, or repair queues
///
/// Works out which broker has the newest data, shows what each strategy would lose, and runs the
/// one you choose. If some brokers can't start, it asks whether to continue without them. If all brokers are running, it repairs queues, members, virtual hosts and
/// damaged files instead. It also resumes an interrupted recovery, and restores metadata after a
/// failed upgrade to RabbitMQ 4.3. Run it before you restart any pod, because every start
/// overwrites some of the evidence.
///
/// mqctl saves the initial evidence in a ConfigMap, and asks before it creates helper pods to read
/// volumes. If a plan can lose data, you must type the release name or pass --confirm RELEASE.
/// Exits with 3 if brokers or queues are missing afterward, 69 if the state is unknown, and 78 if the
/// strategy can't work.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl recover prodmq                                   choose a strategy
  mqctl recover prodmq --strategy auto --yes             run without prompts
  mqctl recover prodmq --strategy auto --dry-run         show the plan only
  mqctl recover prodmq --strategy replace --broker 2     discard prodmq-2's data
  mqctl recover prodmq --evidence-only                   show the evidence only")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct RecoverArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Use this strategy instead of prompting for one
    #[arg(long, value_enum, value_name = "STRATEGY")]
    pub strategy: Option<StrategyChoice>,
    /// Replace this broker, or start it first (default: the one that stopped last)
    ///
    /// Accepts a pod name or number.
    #[arg(long, value_name = "POD", requires = "strategy", conflicts_with = "evidence_only")]
    pub broker: Option<String>,
    /// Save and show the evidence without starting or stopping brokers
    ///
    /// Exits with 3 if some brokers couldn't be read. Outside a terminal, pass --yes to allow
    /// helper pods.
    #[arg(long, conflicts_with = "strategy")]
    pub evidence_only: bool,
    /// Do not create pods, such as the helpers that read the volumes of stopped brokers
    #[arg(long)]
    pub no_helper_pods: bool,
    /// State that the lost brokers' machines are off, or have been restarted since
    ///
    /// Replacing a broker on an unreachable node needs this, unless mqctl sees that the node is back
    /// or out of service. An old broker that is only cut off could destroy newer messages.
    #[arg(long, conflicts_with = "evidence_only")]
    pub powered_off: bool,
    /// Start damaged queues empty if they have no other copy
    ///
    /// Applies to classic queues, their virtual hosts and other single-member queues that can't
    /// read their files. All brokers must be running. The bindings and the damaged files are kept.
    #[arg(long, conflicts_with_all = ["strategy", "evidence_only"])]
    pub empty_damaged: bool,
}

/// A recovery strategy, or the one that the evidence recommends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum StrategyChoice {
    /// Use the least disruptive strategy that can work
    Auto,
    /// Start all brokers together
    Together,
    /// Start the broker that stopped last, then the others
    NewestFirst,
    /// Remove a member that lost its volume, and let it rejoin
    Forget,
    /// Discard one broker's data, and let it rejoin
    Replace,
    /// Force one broker to start from its own data
    ForceBoot,
    /// Continue with a minority of the volumes (Khepri)
    KhepriStandalone,
    /// Start on Khepri after a failed upgrade to RabbitMQ 4.3
    Repair,
}

impl StrategyChoice {
    /// `None` for `auto`.
    pub fn strategy(self) -> Option<Strategy> {
        match self {
            Self::Auto => None,
            Self::Together => Some(Strategy::Together),
            Self::NewestFirst => Some(Strategy::NewestFirst),
            Self::Forget => Some(Strategy::Forget),
            Self::Replace => Some(Strategy::Replace),
            Self::ForceBoot => Some(Strategy::ForceBoot),
            Self::KhepriStandalone => Some(Strategy::KhepriStandalone),
            Self::Repair => Some(Strategy::Repair),
        }
    }
}

impl RecoverArgs {
    /// The query that only reads.
    fn query(&self) -> OutageQuery<'_> {
        OutageQuery {
            name: self.name.as_deref(),
            helper_pods: !self.no_helper_pods,
            permissions: &[],
            discarded: None,
        }
    }
}

pub(crate) fn run(args: &RecoverArgs, context: &Context) -> Result<ExitCode> {
    if args.evidence_only {
        return save_evidence_only(args, context);
    }

    let replaces = args.strategy == Some(StrategyChoice::Replace);
    let discarded = args.broker.as_deref().filter(|_| replaces);
    let outage = Outage::read(
        context,
        OutageQuery { permissions: &RECOVER_PERMISSIONS, discarded, ..args.query() },
    )?;

    if outage.state.is_hold_record_damaged && outage.evidence().healthy() {
        return context.run_plan(&give_up::correct_record("recover", &outage.state));
    }

    let pod =
        args.broker.as_deref().map(|broker| outage.release.names.pod_named(broker).to_owned());

    // The broker being replaced may be running or unresponsive. The plan checks all the others.
    if replaces {
        let stranded =
            outage.evidence().pods_where(|it| it.absence == Some(Absence::StrandedVolume));
        let request =
            pod.as_ref().or(stranded.first()).map_or(Request::Any, |it| Discard(it).into());

        let mut selected =
            selection::select_requested(context, &outage, Strategy::Replace, request)?;
        selected.is_powered_off = args.powered_off;
        return run_recovery(context, outage, &selected, "recover");
    }

    // Survivors that a backup has stopped only need a start. `force-boot` remains if that fails.
    if outage.state.awaits_replacements()
        && let Some(unfinished) = outage.state.unfinished(&outage.release.profile)
        && unfinished.kind == OperationKind::Backup
    {
        return Err(unfinished.refusal().into());
    }

    if EvidenceReport::new(&outage).verdict() == HealthVerdict::Unknown {
        return Ok(print_verdict(context, &outage));
    }
    if outage.is_over() {
        return queues::run(context, outage, args.empty_damaged);
    }

    discovery::require_stateful_set(&outage.release)?;
    require_started(&outage.release.profile, &outage.state)?;

    let mut page = Page::new();
    let problem = summary::describe(&outage.state, &outage.readings.evidence);
    page.labeled(Style::Label, "problem:", problem);
    page.blank();
    output::print_status(page);

    // Without a strategy, mqctl shows the evidence even if the user cannot confirm helper pods.
    let outage = outage.with_volumes(context, "recover", args.strategy.is_none())?;
    if matches!(args.strategy, None | Some(StrategyChoice::Auto))
        && let Some(obstacle) = outage.obstacle()
    {
        save_new_evidence(context, &outage)?;
        let message = format!("no recovery strategy applies: {obstacle}");
        return Err(way_forward::refusal(context, &outage, message).into());
    }

    if let Some(plan) = uninstalled::hold_all(&outage.state, outage.evidence()) {
        // The brokers are still down afterward.
        return Ok(match context.run_plan(&plan)? {
            ExitCode::Success if !context.globals.dry_run => ExitCode::PartialFailure,
            outcome => outcome,
        });
    }

    let request = pod.as_deref().map_or(Request::Any, |pod| Keep(pod).into());
    let mut options = outage.strategies(request);
    let shows_menu = context.interactivity == Interactivity::Interactive
        && args.strategy.is_none()
        && !context.globals.dry_run
        && outage.state.recovery().is_none();
    if shows_menu && !outage.readings.evidence.may_involve_khepri() {
        options.retain(|option| {
            !matches!(option.strategy, Strategy::KhepriStandalone | Strategy::Repair)
        });
    }
    let requested = args.strategy.and_then(StrategyChoice::strategy);
    let selected = match show_evidence(context, &outage, &options, requested)? {
        Some(guess) => Some(guess),
        None => menu::select(args, context, &outage, &options, request)?,
    };
    let Some(mut selected) = selected else { return Ok(ExitCode::Success) };

    selected.is_powered_off |= args.powered_off;
    run_recovery(context, outage, &selected, "recover")
}

/// Reads the evidence, shows it and saves it in the cluster. Changes nothing else.
fn save_evidence_only(args: &RecoverArgs, context: &Context) -> Result<ExitCode> {
    let outage = Outage::read(context, args.query())?.with_volumes(context, "recover", true)?;
    let evidence = &outage.readings.evidence;

    let report = EvidenceReport::new(&outage);
    if context.json() {
        let options = outage.strategies(Request::Any);
        let strategies = Some(options.iter().map(json::EvaluatedStrategy::from).collect());
        output::print_json(json::EvidenceDocument { strategies, ..report.document() });
    } else {
        output::print_result(report.page());
    }

    let outcome = context.run_plan(PlanRun::from(&outage.plan_to_save_readings()).secondary())?;
    if outcome != ExitCode::Success {
        return Ok(outcome);
    }

    // Scripts save the evidence before moving on, so this succeeds even though the release is down.
    let is_complete = evidence.unknown().next().is_none();
    let if_unhealthy = if is_complete { ExitCode::Success } else { ExitCode::PartialFailure };
    Ok(report.verdict().outcome(if_unhealthy))
}

/// Prints the verdict when there is no recovery to run.
fn print_verdict(context: &Context, outage: &Outage) -> ExitCode {
    let report = EvidenceReport::new(outage);
    context.print_result(|| report.document(), || report.page());
    report.verdict().outcome(ExitCode::Failed)
}

/// Shows the evidence and the strategies, and saves the evidence. Returns the likely strategy if
/// this is a dry run that lacks the evidence to choose one.
fn show_evidence(
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
    requested: Option<Strategy>,
) -> Result<Option<SelectedStrategy>> {
    if context.globals.dry_run
        && let Some(guess) = selection::guess_for_dry_run(outage, options, requested)?
    {
        return Ok(Some(guess));
    }

    let is_verbose = context.globals.verbose > 0;
    let report = EvidenceReport::new(outage);
    let mut page = if is_verbose { report.page() } else { report.brief_page() };
    page.blank();

    // Without a recommendation, the question, plan or error that follows says what's possible.
    if is_verbose || recommended(options).is_some() {
        page.line("Recovery strategies");
        page.table(table::allowed(options));
        if is_verbose {
            page.append(table::refusals(options));
        }
        page.blank();
    }
    output::print_status(page);

    save_new_evidence(context, outage)?;
    Ok(None)
}

/// The next start destroys some of the evidence, so save it now, unless that overwrites something.
fn save_new_evidence(context: &Context, outage: &Outage) -> Result<()> {
    let save = outage.plan_to_save_readings();
    if save.impact() == Impact::Additive && !context.globals.dry_run {
        context.run_plan(PlanRun::from(&save).secondary())?;
    }
    Ok(())
}
