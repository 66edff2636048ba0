//! A release whose StatefulSet is gone, with no saved copy. Only an install recreates it, and that
//! starts all brokers together. If this could lose data, they have to be held back first.

use crate::chart::ChartRef;
use crate::diagnosis::outage::evidence::Evidence;
use crate::diagnosis::outage::strategy::{self, Request, Strategy};
use crate::engine::{Plan, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::live::{Live, recovery};
use crate::profile::Release;
use crate::text::{Text, mqctl, text};

/// Plans to close the built-in chart's start gate before any pod exists. `None` unless that's the
/// next step.
pub(crate) fn hold_all(live: &Live, evidence: &Evidence) -> Option<Plan> {
    let Release { profile, target, names } = live.release();
    let options = strategy::evaluate_all(evidence, Request::Any);
    let is_needed = live.manifest().is_none()
        && profile.chart == ChartRef::Builtin
        && !is_all_held(live)
        && options.iter().any(|option| option.details.is_ok());
    let why = risk_of_installing(evidence).filter(|_| is_needed)?;

    let step =
        Step::changes(Verb::HOLD_BACK, "all brokers", "so that an install starts none of them")
            .effects([format!("Starting them together is unsafe: {why}")])
            .run(recovery::hold(&names.start_gate, target, &names.pods, &live.journal.given_up));
    Some(Plan {
        summary: "Prepare to reinstall the release".to_owned(),
        next_steps: vec![text!["Next: ", mqctl!["install", profile.name]]],
        ..Plan::new("recover", live.release(), live, vec![step])
    })
}

/// The error for any strategy.
pub(super) fn refusal(live: &Live, evidence: &Evidence) -> Failure {
    let Release { profile, names, .. } = live.release();
    let name = &profile.name;
    let missing =
        format!("StatefulSet `{}` does not exist, and mqctl has no saved copy", names.stateful_set);
    let install = mqctl!["install", name];

    let Some(why) = risk_of_installing(evidence) else {
        return Failure::before_changes(ErrorKind::Mismatch, missing)
            .hint(install.comment("creates it and starts all brokers together"));
    };
    if profile.chart == ChartRef::Builtin && is_all_held(live) {
        return Failure::before_changes(ErrorKind::Mismatch, missing)
            .hint(install.comment("creates it, with all brokers held back"));
    }

    let message =
        format!("{missing}; installing would start all brokers together, which is unsafe: {why}");
    let failure = Failure::before_changes(ErrorKind::Mismatch, message);
    let recover = mqctl!["recover", name];
    if profile.chart == ChartRef::Builtin {
        return failure.hint(recover.comment("holds all brokers back first"));
    }

    let effect = format!("set this in the profile so that only {} starts", names.pods[0]);
    failure.hint(Text::setting(profile.in_order_setting()).comment(effect)).hint(text![
        install.args(["--timeout", "1m"]),
        "; once that times out, run ",
        recover
    ])
}

fn risk_of_installing(evidence: &Evidence) -> Option<String> {
    strategy::evaluate(Strategy::Together, evidence, Request::Any).details.err()
}

fn is_all_held(live: &Live) -> bool {
    live.names().pods.iter().all(|pod| live.held_pods.contains(pod))
}
