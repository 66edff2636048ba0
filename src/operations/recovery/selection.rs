//! Decides whether a strategy may run, and whether an interrupted recovery continues instead.

use anyhow::Result;

use super::outage::Outage;
use super::replace::needing_new_claims;
use super::selected_strategy::SelectedStrategy;
use super::way_forward;
use crate::context::Context;
use crate::diagnosis::outage::evidence::BrokerEvidence;
use crate::diagnosis::outage::strategy::next_step::NextStep;
use crate::diagnosis::outage::strategy::{
    Keep, Request, Strategy, StrategyDetails, StrategyOption, evaluate, evaluate_all, recommended,
};
use crate::error::{ErrorKind, Failure};
use crate::text::mqctl;
use crate::ui::output;

/// Selects the strategy and broker that the user asked for. They replace a recovery in progress if
/// the evidence allows it. Otherwise, that recovery continues.
pub(crate) fn select_requested(
    context: &Context,
    outage: &Outage,
    strategy: Strategy,
    request: Request<'_>,
) -> Result<SelectedStrategy> {
    match continuing(outage, strategy, request) {
        Some(interrupted) => Ok(interrupted),
        None => select_if_allowed(context, outage, &evaluate(strategy, outage.evidence(), request)),
    }
}

/// Returns the recovery in progress, unless the requested strategy replaces it.
pub(crate) fn continuing(
    outage: &Outage,
    strategy: Strategy,
    request: Request<'_>,
) -> Option<SelectedStrategy> {
    let evidence = outage.evidence();
    let interrupted = resumable(outage, request)?;

    let is_refused = evaluate(strategy, evidence, request).details.is_err();
    let is_same_strategy = interrupted.strategy == strategy;
    let starts_requested_pod = match request {
        Request::Keep(Keep(pod)) => interrupted.details.first.iter().any(|first| first == pod),
        Request::Any | Request::Discard(_) => true,
    };

    let continues = match interrupted.strategy {
        // Nothing replaces a repair.
        Strategy::Repair => true,
        // A request to get clients served is no consent to delete claims.
        Strategy::Replace => is_same_strategy,
        _ if evidence.nodes.iter().any(|node| node.runs) => is_same_strategy || is_refused,
        // Once a broker has loaded its own copy, it's the newest, even while it's still booting.
        // The evidence may then rule out the strategy that got it there, but that strategy can
        // still be finished.
        _ => is_refused && is_same_strategy && starts_requested_pod,
    };
    continues.then_some(interrupted)
}

/// Returns the recovery in progress if it can still succeed, and doesn't contradict the request.
pub(crate) fn resumable(outage: &Outage, request: Request<'_>) -> Option<SelectedStrategy> {
    let note = outage.recovery_in_progress()?;
    let evidence = outage.evidence();
    let StrategyDetails { first, lost, .. } = &note.details;

    let running = evidence.pods_where(|node| node.runs);
    let is_serving =
        first.iter().any(|pod| running.contains(pod)) || 2 * running.len() > evidence.nodes.len();
    let has_absent = evidence.nodes.iter().any(|node| node.absence.is_some());

    let can_succeed = match note.strategy {
        Strategy::Repair => return Some(note.into()),
        _ if evidence.damaged().next().is_some() => false,
        Strategy::GiveUp if evidence.healthy() => {
            // All that's left is to lift the hold.
            return Some(SelectedStrategy::new(Strategy::Together, StrategyDetails::default()));
        }
        // The evidence leads back to it for as long as it's needed.
        Strategy::GiveUp => false,
        Strategy::Replace => !has_absent || first.iter().all(|pod| running.contains(pod)),
        // A survivor that has stopped since may be impossible to start ahead of the blank brokers.
        Strategy::Forget if outage.is_dead_end(&note.clone().into()) => false,
        _ => outage.state.journal.given_up.is_empty() && (is_serving || !has_absent),
    };
    let is_wanted = lost.is_empty() || request.is_met_by(&note.details);
    (can_succeed && is_wanted).then(|| note.into())
}

/// If the strategy is refused, the error says why, and what can be done instead.
pub(crate) fn select_if_allowed(
    context: &Context,
    outage: &Outage,
    option: &StrategyOption,
) -> Result<SelectedStrategy> {
    let why = match &option.details {
        Ok(details) => return Ok(SelectedStrategy::new(option.strategy, details.clone())),
        Err(why) => why,
    };

    let message = format!("cannot use the `{}` strategy: {why}", option.strategy.word());
    if outage.evidence().healthy() {
        let status = mqctl!["status", outage.release.profile.name].comment("lists the brokers");
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(status).into());
    }
    Err(way_forward::refusal(context, outage, message).into())
}

/// Returns the likely strategy if a dry run can't recommend one because it skipped a volume. That
/// is the usual deadlock, in which the brokers only have to start together.
///
/// # Errors
/// Any guess would be too uncertain, or the user asked for another strategy.
pub(crate) fn guess_for_dry_run(
    outage: &Outage,
    options: &[StrategyOption],
    requested: Option<Strategy>,
) -> Result<Option<SelectedStrategy>, Failure> {
    let evidence = outage.evidence();
    let mut unread = evidence.unread_volumes();
    unread.retain(|pod| outage.readings.skipped.contains(pod));

    let has_plan = recommended(options).is_some() || resumable(outage, Request::Any).is_some();
    if unread.is_empty() || has_plan {
        return Ok(None);
    }

    let unread = unread.join(", ");
    let is_usual = evidence.unstartable().is_empty()
        && !evidence.nodes.iter().any(BrokerEvidence::is_blank)
        && requested.is_none_or(|strategy| strategy == Strategy::Together);
    if is_usual {
        output::print_warning(format!(
            "this is only the likely plan; the real run first reads the data on {unread}, and \
             chooses another if this one could lose anything"
        ));
        return Ok(Some(SelectedStrategy::new(Strategy::Together, StrategyDetails::default())));
    }

    let message = format!(
        "the safest recovery depends on the data on {unread}, which a dry run doesn't read"
    );
    let recover = mqctl!["recover", outage.release.profile.name];
    Err(Failure::before_changes(ErrorKind::Unreachable, message)
        .hint(recover.comment("reads it, shows the plan, and asks first")))
}

/// A script that retries `--strategy auto` must not go from restoring service to deleting the claims
/// that were kept on purpose.
pub(crate) fn require_claims_kept(outage: &Outage, option: &StrategyOption) -> Result<(), Failure> {
    let given_up = &outage.state.journal.given_up;
    let mut pods = needing_new_claims(&outage.state, &outage.release.names, given_up);
    if !outage.helper_pods {
        pods.clone_from(given_up);
    }
    if option.strategy != Strategy::Replace || pods.is_empty() {
        return Ok(());
    }

    let message = format!(
        "restoring full redundancy deletes the claims of {}, which `auto` never decides",
        pods.join(", ")
    );
    let replace = mqctl!["recover", outage.release.profile.name, "--strategy", "replace"];
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(replace.comment("if you no longer need their old data")))
}

/// The error for an outage in which none of these options is recommended.
pub(crate) fn nothing_to_recommend(
    context: &Context,
    outage: &Outage,
    options: &[StrategyOption],
) -> Failure {
    let is_decision = matches!(outage.next_step(), NextStep::Decide(_));

    // The planner's error has hints that the strategy table doesn't show.
    let by_evidence = evaluate_all(outage.evidence(), Request::Any);
    if let Some(failure) = recommended(&by_evidence).and_then(|best| outage.planning_failure(best))
        && !(is_decision || failure.hints.is_empty())
    {
        return failure;
    }

    let why = options.iter().find_map(|option| option.details.clone().err()).unwrap_or_default();
    let message = if is_decision {
        format!("mqctl cannot recover without a risk of loss: {why}")
    } else {
        format!("no recovery strategy is possible: {why}")
    };
    way_forward::refusal(context, outage, message)
}
