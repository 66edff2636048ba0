//! `mqctl recover NAME`

use anyhow::Result;
use serde_json::Value;

use crate::cli::Recover;
use crate::cluster::observe::require_permissions_for;
use crate::cluster::permissions::RECOVER_RIGHTS;
use crate::cluster::preview;
use crate::context::Context;
use crate::credentials;
use crate::doctor::outage::Outage;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::preconditions::require_started;
use crate::plan::recover::start_first::ForceBootMethod;
use crate::plan::recover::{RecoveryInput, abandon, recover};
use crate::plan::script::script;
use crate::plan::{Impact, Plan, pending_release, replaced_secrets};
use crate::profile::Release;
use crate::recovery::in_progress::{RecoveryInProgress, clear_note};
use crate::recovery::strategy::{Strategy, StrategyDetails, StrategyOption, evaluate, evaluate_all, recommended};
use crate::recovery::strategy_table::{EXPLANATION, last_resort, render};
use crate::recovery::tried::Tried;
use crate::terminal::prompt::{self, Interactivity};
use crate::terminal::screen::Stream;
use crate::terminal::{command_name, output};
use crate::tools::helm;
use crate::tools::kubectl::{Permission, recovery};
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
    // `--as-script` is for users who may not change the cluster themselves.
    let rights: &[Permission] = if args.as_script { &[] } else { &RECOVER_RIGHTS };
    let mut stop = Outage::read(context, args.name.as_deref(), !args.no_helper_pods, rights)?;
    if args.abandon {
        return abandon(context, &mut stop);
    }
    let verdict = stop.page().verdict();
    let finished = stop.under_way().is_none() && !stop.observed.pods_held_back;
    if verdict == Verdict::Unknown || (verdict == Verdict::Healthy && finished) {
        let page = stop.page();
        output::print_result(&if context.json() { output::to_json_text(&page.to_json()) } else { page.to_text() });
        return Ok(verdict.outcome(ExitCode::Failed));
    }
    require_started(&stop.release.profile, &stop.observed)?;
    // Without a strategy or for a script, mqctl shows the evidence even if the user cannot confirm this plan.
    stop.read_volumes(context, args.as_script || args.strategy.is_none())?;
    let options = strategies(&stop, args.node.as_deref());
    let is_interactive = context.interactivity == Interactivity::Interactive;
    let shows_menu =
        is_interactive && args.strategy.is_none() && !context.globals.dry_run && stop.observed.recovery().is_none();
    show_evidence(context, &stop, &options, shows_menu)?;
    let Some(chosen) = choose(args, context, &stop, &options)? else { return Ok(ExitCode::Success) };
    if args.as_script {
        output::print_verbatim(&script(&make_plan(context, &stop, &chosen, "recover", &[])?));
        return Ok(ExitCode::Success);
    }
    carry_out(context, &mut stop, &chosen, "recover")
}

/// Abandons an interrupted recovery. The mark on the StatefulSet may still exist when the note is gone.
fn abandon(context: &Context, stop: &mut Outage) -> Result<ExitCode> {
    if stop.observed.recovery().is_none() {
        output::print_result(&format!(
            "{}     nothing to abandon: no recovery was interrupted",
            stop.release.target.path()
        ));
        return Ok(ExitCode::Success);
    }
    stop.read_volumes(context, false)?;
    let (strategy, way) =
        stop.under_way().map_or((Strategy::Together, StrategyDetails::default()), |it| (it.strategy, it.way));
    carry_out(context, stop, &SelectedStrategy { abandons: true, ..SelectedStrategy::new(strategy, way) }, "recover")
}

/// Evaluates each strategy by the evidence, and refuses the one that has already failed.
pub(super) fn strategies(stop: &Outage, node: Option<&str>) -> Vec<StrategyOption> {
    let mut options = evaluate_all(&stop.gathered.evidence, node);
    if let Some(tried) = stop.tried() {
        tried.judge(&stop.gathered.evidence, &stop.observed.restarting_pods(), &mut options);
    }
    options
}

/// Reads the evidence, shows it and saves it in the cluster. Changes nothing else.
fn evidence(args: &Recover, context: &Context) -> Result<ExitCode> {
    let mut stop = Outage::read(context, args.name.as_deref(), !args.no_helper_pods, &[])?;
    stop.read_volumes(context, true)?;
    let page = stop.page();
    output::print_result(&if context.json() { output::to_json_text(&evidence_json(&stop)) } else { page.to_text() });
    let is_incomplete = stop.gathered.evidence.unknown().next().is_some();
    // Scripts save the evidence before they continue, so this succeeds although the release is down.
    let read = page.verdict().outcome(if is_incomplete { ExitCode::PartialFailure } else { ExitCode::Success });
    let outcome = context.run_secondary_plan(&stop.plan_to_save_readings(), &mut SecretStore::default())?;
    Ok(if outcome == ExitCode::Success { read } else { outcome })
}

/// Returns the evidence as JSON, with all strategies.
fn evidence_json(stop: &Outage) -> Value {
    let mut page = stop.page().to_json();
    page["rungs"] = evaluate_all(&stop.gathered.evidence, None).iter().map(StrategyOption::to_json).collect();
    page
}

/// Shows the evidence and the strategies. Saves the evidence at once if that replaces nothing.
pub(super) fn show_evidence(
    context: &Context,
    stop: &Outage,
    options: &[StrategyOption],
    shows_menu: bool,
) -> Result<()> {
    output::print_status(&stop.page().to_text());
    output::print_status(&format!("\n{}\n", render(options, shows_menu).join("\n")));
    let keep = stop.plan_to_save_readings();
    if keep.impact() == Impact::Additive {
        context.run_secondary_plan(&keep, &mut SecretStore::default())?;
    }
    Ok(())
}

/// Selects the strategy from the flag, from an interrupted recovery, or by asking the user. `None` if the user quits.
fn choose(
    args: &Recover,
    context: &Context,
    stop: &Outage,
    options: &[StrategyOption],
) -> Result<Option<SelectedStrategy>> {
    if let Some(strategy) = args.strategy.and_then(crate::cli::recover::StrategyChoice::strategy) {
        return select_requested(stop, strategy, args.node.as_deref(), ForceBootMethod::Live).map(Some);
    }
    let is_refused = |rest: &SelectedStrategy| {
        options.iter().any(|option| option.strategy == rest.strategy && option.details.is_err())
    };
    let tried = stop.tried().and_then(|tried| tried.refusal(&stop.gathered.evidence, &stop.observed.restarting_pods()));
    if let Some(rest) = unfinished(stop, true).filter(|rest| tried.is_none() || !is_refused(rest)) {
        return Ok(Some(rest));
    }
    match (args.strategy.is_some() || context.globals.dry_run, context.interactivity) {
        (true, _) => {
            let best = recommended(options).ok_or_else(|| no_strategy_possible(stop, options))?;
            allowed(stop, best).map(Some)
        }
        (false, Interactivity::Interactive) => ask(context, stop, options),
        // The evidence may have been saved, so this is not `before_changes`.
        (false, Interactivity::NonInteractive) => Err(Failure::new(
            ExitCode::Usage,
            "no strategy given, and mqctl runs non-interactively; no broker was started or stopped",
        )
        .hint(format!("mqctl recover {} --strategy auto --yes", stop.release.profile.name))
        .into()),
    }
}

/// Selects the strategy and the first broker that the user requests. They replace a recovery in progress if the
/// evidence allows it. Otherwise that recovery continues. A broker that has loaded its own copy is the newest from then
/// on, even while it still boots. The evidence may then refuse the strategy that did this, but the strategy can still
/// be finished.
pub(super) fn select_requested(
    stop: &Outage,
    strategy: Strategy,
    node: Option<&str>,
    via: ForceBootMethod,
) -> Result<SelectedStrategy> {
    let judged = evaluate(strategy, &stop.gathered.evidence, node);
    let stays =
        |begun: &SelectedStrategy| [strategy, Strategy::Repair].contains(&begun.strategy) || judged.details.is_err();
    if let Some(rest) = unfinished(stop, false).filter(stays) {
        return Ok(rest);
    }
    let is_same = |begun: &SelectedStrategy| {
        begun.strategy == strategy && node.is_none_or(|node| begun.way.first.iter().any(|first| first == node))
    };
    let selected = allowed(stop, &judged).map(|selected| SelectedStrategy { via, ..selected });
    selected.or_else(|refused| unfinished(stop, true).filter(is_same).ok_or(refused))
}

/// Returns the recovery in progress if it can continue: a broker already serves clients, or `any` is set because the
/// user requested nothing else. Nothing replaces a repair, and a necessary repair replaces every other strategy.
fn unfinished(stop: &Outage, any: bool) -> Option<SelectedStrategy> {
    let evidence = &stop.gathered.evidence;
    let serves = evidence.nodes.iter().any(|node| node.runs);
    let goes_on = |noted: &RecoveryInProgress| match noted.strategy {
        Strategy::Repair => true,
        _ => evidence.damaged().next().is_none() && (serves || any),
    };
    let noted = stop.under_way().filter(goes_on)?;
    Some(SelectedStrategy::new(noted.strategy, noted.way))
}

/// Selects the strategy if it is allowed. Otherwise the error says why not, and what can be done instead.
fn allowed(stop: &Outage, option: &StrategyOption) -> Result<SelectedStrategy> {
    let why = match &option.details {
        Ok(way) => return Ok(SelectedStrategy::new(option.strategy, way.clone())),
        Err(why) => why,
    };
    let text = format!("{} is refused: {why}", option.strategy.word());
    let mut failure = Failure::before_changes(ExitCode::Mismatch, text);
    if let Some(best) = recommended(&strategies(stop, None)) {
        let (name, word) = (&stop.release.profile.name, best.strategy.word());
        failure = failure.hint(format!("mqctl recover {name} --strategy {word}   # {}: {}", best.title(), best.risk));
    }
    Err(with_last_resort(failure, stop).into())
}

fn with_last_resort(failure: Failure, stop: &Outage) -> Failure {
    last_resort(&stop.release.profile.name, &stop.gathered.evidence).into_iter().fold(failure, Failure::hint)
}

fn no_strategy_possible(stop: &Outage, options: &[StrategyOption]) -> Failure {
    let why = options.iter().find_map(|option| option.details.as_ref().err()).map(String::as_str).unwrap_or_default();
    let name = &stop.release.profile.name;
    let mut failure = Failure::before_changes(ExitCode::Mismatch, format!("no recovery strategy is possible: {why}"))
        .hint(format!("mqctl recover {name} --evidence-only   # show the evidence"));
    if stop.tried().is_some() {
        failure = failure.hint(format!("mqctl doctor {name}   # why brokers fail to start"));
    }
    with_last_resort(failure, stop)
}

/// Lets the user choose one of the allowed strategies.
fn ask(context: &Context, stop: &Outage, options: &[StrategyOption]) -> Result<Option<SelectedStrategy>> {
    let allowed: Vec<&StrategyOption> = options.iter().filter(|option| option.details.is_ok()).collect();
    let Some(best) = recommended(options) else { return Err(no_strategy_possible(stop, options).into()) };
    let mut items: Vec<String> = allowed.iter().map(|option| option.title()).collect();
    items.extend(["explain", "show as kubectl commands", "quit"].map(str::to_owned));
    loop {
        let choice = prompt::select("Choose a recovery", &items)?;
        match (allowed.get(choice), choice - allowed.len().min(choice)) {
            (Some(option), _) => return self::allowed(stop, option).map(Some),
            (None, 0) => {
                output::print_status_always(&render(options, false).join("\n"));
                output::print_status_always(&output::reflow(EXPLANATION, Stream::Stderr));
            }
            (None, 1) => {
                let best = self::allowed(stop, best)?;
                output::print_status_verbatim(&script(&make_plan(context, stop, &best, "recover", &[])?));
            }
            _ => return Ok(None),
        }
    }
}

/// Makes the plan. `outgoing` contains the Secrets that a Helm revision within the recovery would delete.
fn make_plan(
    context: &Context,
    stop: &Outage,
    chosen: &SelectedStrategy,
    verb: &'static str,
    outgoing: &[String],
) -> Result<Plan> {
    let noted = stop.under_way();
    let input = RecoveryInput {
        verb,
        release: &stop.release,
        observed: &stop.observed,
        evidence: &stop.gathered.evidence,
        strategy: chosen.strategy,
        way: &chosen.way,
        via: chosen.via,
        helper_pods: stop.helper_pods,
        noted: noted.as_ref(),
        missing_secrets: &stop.missing_secrets,
        outgoing,
        timeout: context.timeout_or(stop.release.profile.timeouts.boot),
    };
    Ok(if chosen.abandons { abandon::abandon(&input) } else { recover(&input) }?)
}

/// Reads the Helm release, which matters only if the recovery uses the chart's value for a force boot. Returns the
/// Secrets that the next revision would delete although pods refer to them.
fn fetch_release(context: &Context, stop: &mut Outage, vault: &SecretStore) -> Result<Vec<String>> {
    context.tools.require_installed(&Program::Helm)?;
    stop.observed.release =
        helm::read_list(&context.tools.run(&helm::list(&stop.release.target), &SecretStore::default())?)?;
    let Outage { release, observed, .. } = &*stop;
    let Release { profile, target, .. } = release;
    pending_release::require_no_running_helm(release, observed, context.now())?;
    let Some(values) = profile.force_boot_values(observed.pods.len(), false) else { return Ok(Vec::new()) };
    let render = helm::dry_run(target, &profile.chart_source(&context.cache()?), profile.values_for_stdin(&values));
    let (changes, ..) = preview::compare(&context.tools, target, (render, false), Vec::new(), vault)?;
    Ok(replaced_secrets::deleted_while_in_use(&changes.objects, observed))
}

/// Saves a strategy that timed out for the next run. If this one helped, removes an earlier note.
fn note_tried(context: &Context, stop: &Outage, chosen: &SelectedStrategy, outcome: ExitCode) {
    let (name, release) = (&stop.release.names.evidence, stop.release.name());
    let object = match outcome {
        ExitCode::TimedOut => {
            Tried { strategy: chosen.strategy, at: Timestamp(context.now().as_second()) }.object(name, release)
        }
        ExitCode::Success if stop.tried().is_some() && !context.globals.dry_run => clear_note(name, release),
        _ => return,
    };
    // An error here must not hide the outcome of the recovery.
    context.tools.run(&recovery::note_tried(&stop.release.target, &object), &SecretStore::default()).ok();
}

/// Plans the recovery and carries it out. One confirmation also covers the replacement of saved readings from an
/// earlier outage.
pub(super) fn carry_out(
    context: &Context,
    stop: &mut Outage,
    chosen: &SelectedStrategy,
    verb: &'static str,
) -> Result<ExitCode> {
    let local = credentials::local(context, &stop.release.profile)?;
    let mut found = credentials::check_against_cluster(local, &stop.release.profile, &mut stop.observed)?;
    let by_chart = chosen.via == ForceBootMethod::Chart || stop.under_way().is_some_and(|noted| noted.by_chart);
    let outgoing = if by_chart { fetch_release(context, stop, &found.vault)? } else { Vec::new() };
    let mut plan = make_plan(context, stop, chosen, verb, &outgoing)?;
    require_permissions_for(plan.calls(), &stop.observed, &stop.release.target)?;
    let keep = stop.plan_to_save_readings();
    if keep.impact() > Impact::Additive {
        plan.steps.splice(0..0, keep.steps);
    }
    let outcome = context.run_plan(&plan, &mut found.vault)?;
    note_tried(context, stop, chosen, outcome);
    if !matches!(outcome, ExitCode::Success | ExitCode::PartialFailure) && !context.globals.dry_run {
        let hint = format!("to finish the recovery: mqctl recover {}", stop.release.profile.name);
        output::print_status(&command_name::localize(&hint));
    }
    Ok(outcome)
}
