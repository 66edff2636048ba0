//! Lets the user choose a strategy, with `--strategy` or at a prompt.

use anyhow::Result;

use super::{RecoverArgs, StrategyChoice};
use crate::context::Context;
use crate::diagnosis::strategy::StrategyOption;
use crate::diagnosis::strategy::table::{self, explanation};
use crate::error::{ErrorKind, Failure};
use crate::operations::recovery::outage::Outage;
use crate::operations::recovery::selection::{
    SelectedStrategy, require_recommended, resumable, select_if_allowed, select_requested,
};
use crate::operations::recovery::start_first::ForceBootMethod;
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
) -> Result<Option<SelectedStrategy>> {
    if let Some(strategy) = args.strategy.and_then(StrategyChoice::strategy) {
        let pod = args.broker.as_deref().map(|broker| outage.release.names.pod_named(broker));
        return select_requested(outage, strategy, pod, ForceBootMethod::Live).map(Some);
    }

    // Resume an interrupted recovery, unless an earlier attempt didn't help and its strategy is now
    // refused.
    if let Some(interrupted) = resumable(outage) {
        let has_not_helped = outage.has_tried(interrupted.strategy, &interrupted.details);
        let is_refused = options
            .iter()
            .any(|option| option.strategy == interrupted.strategy && option.details.is_err());
        if !(has_not_helped && is_refused) {
            return Ok(Some(interrupted));
        }
    }

    if args.strategy == Some(StrategyChoice::Auto) || context.globals.dry_run {
        let best = require_recommended(outage, options)?;
        return select_if_allowed(outage, best).map(Some);
    }
    if context.interactivity == Interactivity::Interactive {
        return ask(context, outage, options);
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
) -> Result<Option<SelectedStrategy>> {
    let best = require_recommended(outage, options)?;
    let allowed: Vec<&StrategyOption> =
        options.iter().filter(|option| option.details.is_ok()).collect();
    let mut items: Vec<String> = allowed.iter().map(|option| option.title()).collect();
    items.extend(["explain", "show the commands", "quit"].map(str::to_owned));

    loop {
        let choice = prompt::select("Choose a recovery", &items)?;
        if let Some(option) = allowed.get(choice) {
            return select_if_allowed(outage, option).map(Some);
        }

        // The items after the strategies.
        match choice - allowed.len() {
            0 => {
                output::print_status_always(table::refusals(options));
                output::print_prose(explanation(&outage.readings.evidence), Stream::Stderr);
            }
            1 => {
                let selected = select_if_allowed(outage, best)?;
                let timeout = context.timeout_or(outage.release.profile.timeouts.boot);
                let plan = outage.plan(&selected, "recover", None, timeout)?;
                output::print_status_verbatim(&plan.commands_in_text());
            }
            _ => return Ok(None),
        }
    }
}
