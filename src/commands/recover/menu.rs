//! Lets the user choose a strategy, with `--strategy` or at a prompt.

use anyhow::Result;

use super::{RecoverArgs, StrategyChoice, decision};
use crate::context::Context;
use crate::diagnosis::outage::strategy::next_step::NextStep;
use crate::diagnosis::outage::strategy::table::{self, explanation};
use crate::diagnosis::outage::strategy::{Request, StrategyOption, recommended};
use crate::error::{ErrorKind, Failure};
use crate::operations::recovery::outage::Outage;
use crate::operations::recovery::selected_strategy::SelectedStrategy;
use crate::operations::recovery::selection::{
    nothing_to_recommend, require_claims_kept, resumable, select_if_allowed, select_requested,
};
use crate::text::mqctl;
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};
use crate::ui::screen::Stream;

/// Returns `None` if the user quits.
pub(super) fn select(
    args: &RecoverArgs,
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
    request: Request<'_>,
) -> Result<Option<SelectedStrategy>> {
    if let Some(strategy) = args.strategy.and_then(StrategyChoice::strategy) {
        return select_requested(context, outage, strategy, request).map(Some);
    }

    // Resume an interrupted recovery, unless an earlier attempt didn't help and its strategy is now
    // refused.
    if let Some(interrupted) = resumable(outage, request) {
        let has_not_helped = outage.has_tried(interrupted.strategy, &interrupted.details);
        let is_refused = options
            .iter()
            .any(|option| option.strategy == interrupted.strategy && option.details.is_err());
        if !(has_not_helped && is_refused) {
            return Ok(Some(interrupted));
        }
    }

    let is_automatic = args.strategy == Some(StrategyChoice::Auto) || context.globals.dry_run;
    let can_ask = !is_automatic && context.interactivity == Interactivity::Interactive;
    match (recommended(options), outage.next_step()) {
        (Some(best), _) if is_automatic => {
            if args.strategy.is_some() {
                require_claims_kept(outage, best)?;
            }
            return select_if_allowed(context, outage, best).map(Some);
        }
        (Some(best), _) if can_ask => return ask(context, outage, options, best),
        (None, NextStep::Decide(option)) if can_ask => {
            return decision::ask(context, outage, &option);
        }
        (Some(_), _) => {}
        (None, NextStep::ReadVolumes) if !is_automatic && !can_ask => {}
        (None, _) => return Err(nothing_to_recommend(context, outage, options).into()),
    }

    // The evidence may have been saved, so this is not `before_changes`.
    let message = "`--strategy` is required when running non-interactively; no broker was started or \
         stopped";
    let auto = mqctl!["recover", outage.release.profile.name, "--strategy", "auto", "--yes"];
    Err(Failure::new(ErrorKind::Usage, message).hint(auto).into())
}

/// Lets the user choose one of the allowed strategies.
fn ask(
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
    best: &StrategyOption,
) -> Result<Option<SelectedStrategy>> {
    let allowed: Vec<&StrategyOption> =
        options.iter().filter(|option| option.is_on_menu()).collect();
    let mut items: Vec<String> = allowed.iter().map(|option| option.title()).collect();
    items.extend(["explain", "show the commands", "quit"].map(str::to_owned));

    loop {
        let choice = prompt::select("Choose a recovery", &items)?;
        if let Some(option) = allowed.get(choice) {
            return select_if_allowed(context, outage, option).map(Some);
        }

        // The items after the strategies.
        match choice - allowed.len() {
            0 => {
                output::print_status_always(table::refusals(options));
                output::print_prose(explanation(&outage.readings.evidence), Stream::Stderr);
            }
            1 => {
                let selected = select_if_allowed(context, outage, best)?;
                let plan = outage.plan(&selected, "recover", None)?;
                output::print_status_verbatim(&plan.commands_in_text());
                output::print_status_always(
                    "Don't paste these commands. They only outline the recommended recovery, and \
                     leave out the input, checks and waits that make it safe.",
                );
            }
            _ => return Ok(None),
        }
    }
}
