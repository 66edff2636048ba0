//! `mqctl recover NAME`

use anyhow::Result;
use serde_json::Value;

use super::recover_queues;
use crate::cli::Recover;
use crate::cluster::observe::require_permissions_for;
use crate::cluster::permissions::RECOVER_PERMISSIONS;
use crate::cluster::preview;
use crate::context::Context;
use crate::credentials;
use crate::doctor::outage::Outage;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::export_first;
use crate::plan::preconditions::require_started;
use crate::plan::recover::start_first::ForceBootMethod;
use crate::plan::recover::{RecoveryInput, abandon, recover};
use crate::plan::{Impact, Plan, pending_release, replaced_secrets};
use crate::profile::Release;
use crate::recovery::in_progress::{RecoveryInProgress, clear_note};
use crate::recovery::strategy::{Strategy, StrategyDetails, StrategyOption, evaluate, evaluate_all, recommended};
use crate::recovery::strategy_table::{EXPLANATION, last_resort, rebuild_hint, render};
use crate::recovery::tried::TimedOutStrategy;
use crate::terminal::prompt::{self, Interactivity};
use crate::terminal::screen::Stream;
use crate::terminal::{command_name, output};
use crate::tools::helm;
use crate::tools::kubectl::recovery;
use crate::tools::process::Program;
use crate::tools::secret::SecretStore;
use crate::tools::timestamp::Timestamp;
use crate::tools::verdict::Verdict;

/// The strategy to carry out.
pub(super) struct SelectedStrategy {
    pub(super) strategy: Strategy,
    pub(super) way: StrategyDetails,
    pub(super) via: ForceBootMethod,
    /// The strategy is abandoned instead of carried out.
    pub(super) abandons: bool,
}

impl SelectedStrategy {
    pub(super) fn new(strategy: Strategy, way: StrategyDetails) -> Self {
        Self { strategy, way, via: ForceBootMethod::Live, abandons: false }
    }
}

pub(crate) fn run(args: &Recover, context: &Context) -> Result<ExitCode> {
    if args.evidence_only {
        return evidence(args, context);
    }
    let mut outage = Outage::read(context, args.name.as_deref(), !args.no_helper_pods, &RECOVER_PERMISSIONS)?;
    if args.abandon {
        return abandon(context, &mut outage);
    }
    let verdict = outage.page().verdict();
    let finished = outage.recovery_in_progress().is_none() && !outage.state.pods_held_back;
    match verdict {
        Verdict::Unknown => return Ok(print_verdict(context, &outage)),
        Verdict::Healthy if finished => return recover_queues::run(context, outage),
        Verdict::Healthy | Verdict::Unhealthy => {}
    }
    require_started(&outage.release.profile, &outage.state)?;
    // Without a strategy, mqctl shows the evidence even if the user cannot confirm this plan.
    outage.read_volumes(context, args.strategy.is_none())?;
    let options = strategies(&outage, args.node.as_deref());
    let is_interactive = context.interactivity == Interactivity::Interactive;
    let shows_menu =
        is_interactive && args.strategy.is_none() && !context.globals.dry_run && outage.state.recovery().is_none();
    show_evidence(context, &outage, &options, shows_menu)?;
    let Some(chosen) = choose(args, context, &outage, &options)? else { return Ok(ExitCode::Success) };
    carry_out(context, &mut outage, &chosen, "recover")
}

/// Prints that the release is healthy, or that its state is unknown.
pub(super) fn print_verdict(context: &Context, outage: &Outage) -> ExitCode {
    let page = outage.page();
    output::print_result(&if context.json() { output::to_json_text(&page.to_json()) } else { page.to_text() });
    page.verdict().outcome(ExitCode::Failed)
}

/// Abandons an interrupted recovery. The mark on the StatefulSet may still exist when the note is gone.
fn abandon(context: &Context, outage: &mut Outage) -> Result<ExitCode> {
    if outage.state.recovery().is_none() {
        output::print_result(&format!(
            "{}     nothing to abandon: no recovery was interrupted",
            outage.release.target.path()
        ));
        return Ok(ExitCode::Success);
    }
    outage.read_volumes(context, false)?;
    let (strategy, way) = outage
        .recovery_in_progress()
        .map_or((Strategy::Together, StrategyDetails::default()), |it| (it.strategy, it.way));
    carry_out(context, outage, &SelectedStrategy { abandons: true, ..SelectedStrategy::new(strategy, way) }, "recover")
}

/// Evaluates each strategy by the evidence, and refuses the one that has already failed.
pub(super) fn strategies(outage: &Outage, node: Option<&str>) -> Vec<StrategyOption> {
    let mut options = evaluate_all(&outage.readings.evidence, node);
    if let Some(tried) = outage.tried() {
        tried.mark_refused(&outage.readings.evidence, &outage.state.restarting_pods(), &mut options);
    }
    options
}

/// Reads the evidence, shows it and saves it in the cluster. Changes nothing else.
fn evidence(args: &Recover, context: &Context) -> Result<ExitCode> {
    let mut outage = Outage::read(context, args.name.as_deref(), !args.no_helper_pods, &[])?;
    outage.read_volumes(context, true)?;
    let page = outage.page();
    output::print_result(&if context.json() { output::to_json_text(&evidence_json(&outage)) } else { page.to_text() });
    let is_incomplete = outage.readings.evidence.unknown().next().is_some();
    // Scripts save the evidence before they continue, so this succeeds although the release is down.
    let read = page.verdict().outcome(if is_incomplete { ExitCode::PartialFailure } else { ExitCode::Success });
    let outcome = context.run_secondary_plan(&outage.plan_to_save_readings(), &mut SecretStore::default())?;
    Ok(if outcome == ExitCode::Success { read } else { outcome })
}

/// Returns the evidence as JSON, with all strategies.
fn evidence_json(outage: &Outage) -> Value {
    let mut page = outage.page().to_json();
    page["rungs"] = evaluate_all(&outage.readings.evidence, None).iter().map(StrategyOption::to_json).collect();
    page
}

/// Shows the evidence and the strategies. Saves the evidence at once if that replaces nothing.
pub(super) fn show_evidence(
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
    shows_menu: bool,
) -> Result<()> {
    output::print_status(&outage.page().to_text());
    output::print_status(&format!("\n{}\n", render(options, shows_menu).join("\n")));
    let keep = outage.plan_to_save_readings();
    if keep.impact() == Impact::Additive {
        context.run_secondary_plan(&keep, &mut SecretStore::default())?;
    }
    Ok(())
}

/// Selects the strategy from the flag, from an interrupted recovery, or by asking the user. `None` if the user quits.
fn choose(
    args: &Recover,
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
) -> Result<Option<SelectedStrategy>> {
    if let Some(strategy) = args.strategy.and_then(crate::cli::recover::StrategyChoice::strategy) {
        return select_requested(outage, strategy, args.node.as_deref(), ForceBootMethod::Live).map(Some);
    }
    let is_refused = |rest: &SelectedStrategy| {
        options.iter().any(|option| option.strategy == rest.strategy && option.details.is_err())
    };
    let tried =
        outage.tried().and_then(|tried| tried.refusal(&outage.readings.evidence, &outage.state.restarting_pods()));
    if let Some(rest) = unfinished(outage, true).filter(|rest| tried.is_none() || !is_refused(rest)) {
        return Ok(Some(rest));
    }
    match (args.strategy.is_some() || context.globals.dry_run, context.interactivity) {
        (true, _) => {
            let best = recommended(options).ok_or_else(|| no_strategy_possible(outage, options))?;
            allowed(outage, best).map(Some)
        }
        (false, Interactivity::Interactive) => ask(context, outage, options),
        // The evidence may have been saved, so this is not `before_changes`.
        (false, Interactivity::NonInteractive) => Err(Failure::new(
            ExitCode::Usage,
            "no strategy given, and mqctl runs non-interactively; no broker was started or stopped",
        )
        .hint(format!("mqctl recover {} --strategy auto --yes", outage.release.profile.name))
        .into()),
    }
}

/// Selects the strategy and the first broker that the user requests. They replace a recovery in progress if the
/// evidence allows it. Otherwise that recovery continues. A broker that has loaded its own copy is the newest from then
/// on, even while it still boots. The evidence may then refuse the strategy that did this, but the strategy can still
/// be finished.
pub(super) fn select_requested(
    outage: &Outage,
    strategy: Strategy,
    node: Option<&str>,
    via: ForceBootMethod,
) -> Result<SelectedStrategy> {
    let judged = evaluate(strategy, &outage.readings.evidence, node);
    let stays =
        |begun: &SelectedStrategy| [strategy, Strategy::Repair].contains(&begun.strategy) || judged.details.is_err();
    if let Some(rest) = unfinished(outage, false).filter(stays) {
        return Ok(rest);
    }
    let is_same = |begun: &SelectedStrategy| {
        begun.strategy == strategy && node.is_none_or(|node| begun.way.first.iter().any(|first| first == node))
    };
    let selected = allowed(outage, &judged).map(|selected| SelectedStrategy { via, ..selected });
    selected.or_else(|refused| unfinished(outage, true).filter(is_same).ok_or(refused))
}

/// Returns the recovery in progress if it can continue: a broker already serves clients, or `any` is set because the
/// user requested nothing else. Nothing replaces a repair, and a necessary repair replaces every other strategy.
fn unfinished(outage: &Outage, any: bool) -> Option<SelectedStrategy> {
    let evidence = &outage.readings.evidence;
    let serves = evidence.nodes.iter().any(|node| node.runs);
    let goes_on = |noted: &RecoveryInProgress| match noted.strategy {
        Strategy::Repair => true,
        _ => evidence.damaged().next().is_none() && (serves || any),
    };
    let noted = outage.recovery_in_progress().filter(goes_on)?;
    Some(SelectedStrategy::new(noted.strategy, noted.way))
}

/// Selects the strategy if it is allowed. Otherwise the error says why not, and what can be done instead.
fn allowed(outage: &Outage, option: &StrategyOption) -> Result<SelectedStrategy> {
    let why = match &option.details {
        Ok(way) => return Ok(SelectedStrategy::new(option.strategy, way.clone())),
        Err(why) => why,
    };
    let text = format!("{} is refused: {why}", option.strategy.word());
    let mut failure = Failure::before_changes(ExitCode::Mismatch, text);
    if let Some(best) = recommended(&strategies(outage, None)) {
        let (name, word) = (&outage.release.profile.name, best.strategy.word());
        failure = failure.hint(format!("mqctl recover {name} --strategy {word}   # {}: {}", best.title(), best.risk));
    }
    Err(with_last_resort(failure, outage).into())
}

fn with_last_resort(failure: Failure, outage: &Outage) -> Failure {
    last_resort(&outage.release.profile.name, &outage.readings.evidence).into_iter().fold(failure, Failure::hint)
}

fn no_strategy_possible(outage: &Outage, options: &[StrategyOption]) -> Failure {
    let why = options.iter().find_map(|option| option.details.as_ref().err()).map(String::as_str).unwrap_or_default();
    let name = &outage.release.profile.name;
    let failure = Failure::before_changes(ExitCode::Mismatch, format!("no recovery strategy is possible: {why}"));
    if outage.tried().is_some() {
        return failure.hint(format!("mqctl doctor {name}   # why brokers fail to start")).hint(rebuild_hint(name));
    }
    with_last_resort(failure.hint(format!("mqctl recover {name} --evidence-only   # show the evidence")), outage)
}

/// Lets the user choose one of the allowed strategies.
fn ask(context: &Context, outage: &Outage, options: &[StrategyOption]) -> Result<Option<SelectedStrategy>> {
    let allowed: Vec<&StrategyOption> = options.iter().filter(|option| option.details.is_ok()).collect();
    let Some(best) = recommended(options) else { return Err(no_strategy_possible(outage, options).into()) };
    let mut items: Vec<String> = allowed.iter().map(|option| option.title()).collect();
    items.extend(["explain", "show the commands", "quit"].map(str::to_owned));
    loop {
        let choice = prompt::select("Choose a recovery", &items)?;
        match (allowed.get(choice), choice - allowed.len().min(choice)) {
            (Some(option), _) => return self::allowed(outage, option).map(Some),
            (None, 0) => {
                output::print_status_always(&render(options, false).join("\n"));
                output::print_status_always(&output::reflow(EXPLANATION, Stream::Stderr));
            }
            (None, 1) => {
                let best = self::allowed(outage, best)?;
                output::print_status_verbatim(&make_plan(context, outage, &best, "recover", &[])?.commands_in_text());
            }
            _ => return Ok(None),
        }
    }
}

/// Makes the plan. `outgoing` contains the Secrets that a Helm revision within the recovery would delete.
fn make_plan(
    context: &Context,
    outage: &Outage,
    chosen: &SelectedStrategy,
    verb: &'static str,
    outgoing: &[String],
) -> Result<Plan> {
    let noted = outage.recovery_in_progress();
    let input = RecoveryInput {
        verb,
        release: &outage.release,
        state: &outage.state,
        evidence: &outage.readings.evidence,
        strategy: chosen.strategy,
        way: &chosen.way,
        via: chosen.via,
        helper_pods: outage.helper_pods,
        noted: noted.as_ref(),
        missing_secrets: &outage.missing_secrets,
        outgoing,
        rotation: outage.rotation,
        timeout: context.timeout_or(outage.release.profile.timeouts.boot),
    };
    Ok(if chosen.abandons { abandon::abandon(&input) } else { recover(&input) }?)
}

/// Reads the Helm release, which matters only if the recovery uses the chart's value for a force boot. Returns the
/// Secrets that the next revision would delete although pods refer to them.
fn fetch_release(context: &Context, outage: &mut Outage, secrets: &SecretStore) -> Result<Vec<String>> {
    context.tools.require_installed(&Program::Helm)?;
    outage.state.release =
        helm::read_list(&context.tools.run(&helm::list(&outage.release.target), &SecretStore::default())?)?;
    let Outage { release, state, .. } = &*outage;
    let Release { profile, target, .. } = release;
    pending_release::require_no_running_helm(release, state, context.now())?;
    let Some(values) = profile.force_boot_values(state.pods.len(), false) else { return Ok(Vec::new()) };
    let render = helm::dry_run(target, &profile.chart_source(&context.cache()?), profile.values_for_stdin(&values));
    let (changes, ..) = preview::compare(&context.tools, target, (render, false), Vec::new(), secrets)?;
    Ok(replaced_secrets::deleted_while_in_use(&changes.objects, state))
}

/// Saves a strategy that timed out for the next run. If this one helped, removes an earlier note.
fn note_tried(context: &Context, outage: &Outage, chosen: &SelectedStrategy, outcome: ExitCode) {
    let (name, release) = (&outage.release.names.evidence, outage.release.name());
    let object = match outcome {
        ExitCode::TimedOut => TimedOutStrategy { strategy: chosen.strategy, at: Timestamp(context.now().as_second()) }
            .object(name, release),
        ExitCode::Success if outage.tried().is_some() && !context.globals.dry_run => clear_note(name, release),
        _ => return,
    };
    // An error here must not hide the outcome of the recovery.
    context.tools.run(&recovery::note_tried(&outage.release.target, &object), &SecretStore::default()).ok();
}

/// Plans the recovery and carries it out. One confirmation also covers the replacement of saved readings from an
/// earlier outage.
pub(super) fn carry_out(
    context: &Context,
    outage: &mut Outage,
    chosen: &SelectedStrategy,
    verb: &'static str,
) -> Result<ExitCode> {
    let mut local = credentials::local(context, &outage.release.profile)?;
    credentials::postpone_password_rotation(&mut local, &mut outage.state);
    let mut found = credentials::check_against_cluster(local, &outage.release.profile, &mut outage.state)?;
    let by_chart =
        chosen.via == ForceBootMethod::Chart || outage.recovery_in_progress().is_some_and(|noted| noted.by_chart);
    if by_chart {
        outage.keep_running_version();
    }
    let outgoing = if by_chart { fetch_release(context, outage, &found.secrets)? } else { Vec::new() };
    let mut plan = make_plan(context, outage, chosen, verb, &outgoing)?;
    require_permissions_for(plan.calls(), &outage.state, &outage.release.target)?;
    if plan.impact() == Impact::Destructive {
        let serving = outage.readings.evidence.nodes.iter().filter(|node| node.runs);
        export_first::if_possible(context, &mut plan, &serving.map(|node| node.pod.as_str()).collect::<Vec<_>>())?;
    }
    let keep = outage.plan_to_save_readings();
    if keep.impact() > Impact::Additive {
        plan.steps.splice(0..0, keep.steps);
    }
    let outcome = context.run_plan(&plan, &mut found.secrets)?;
    note_tried(context, outage, chosen, outcome);
    if !matches!(outcome, ExitCode::Success | ExitCode::PartialFailure) && !context.globals.dry_run {
        let hint = format!("to finish the recovery: mqctl recover {}", outage.release.profile.name);
        output::print_status(&command_name::localize(&hint));
    }
    Ok(outcome)
}
