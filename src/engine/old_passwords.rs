//! Asks for the release name if a plan closes the connections of an application that can't log in
//! again, whichever command made the plan.

use super::{Caveat, Plan, backlog};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::live::credentials::old_passwords::{Holder, find_holders};
use crate::text::{Text, text};

/// Makes no call unless the plan stops a broker that was running when a password changed.
pub(super) fn find(context: &Context, plan: &Plan) -> Vec<Holder> {
    if plan.password_changes.is_empty() {
        return Vec::new();
    }

    let ops: Vec<_> = plan.ops().collect();
    let mut stopped: Vec<String> = plan.running_pods.iter().map(|(pod, _)| pod.clone()).collect();
    stopped.retain(|pod| ops.iter().any(|op| op.stops(pod)));
    if stopped.is_empty() {
        return Vec::new();
    }
    find_holders(context, &plan.target, &stopped, &plan.password_changes, |_| true)
}

/// A backup or a repair only gets warnings.
pub(super) fn add_to(context: &Context, plan: &mut Plan, holders: &[Holder]) {
    let must_go_ahead = plan.stop_terms.is_unconditional
        || backlog::is_repair(plan)
        || plan.starts_from_outage
        || matches!(context.operation, Some(OperationKind::Backup | OperationKind::Recover));

    let first_stop = plan.steps.iter().position(|step| plan.stops_broker_in(step));
    announce(plan, holders, first_stop.filter(|_| !must_go_ahead));
}

/// `step` is the index of the one that has to ask before it locks out an application.
pub(crate) fn announce(plan: &mut Plan, holders: &[Holder], step: Option<usize>) {
    for holder in holders.iter().filter(|holder| holder.is_connected) {
        let outcome = if holder.secret.is_some() { "will be" } else { "may be" };
        let mut line = Text::from(format!(
            "{} {outcome} locked out: it {}",
            holder.application,
            holder.describe()
        ));
        if let Some(restart) = holder.restart(&plan.target).filter(|_| holder.secret.is_some()) {
            line.push(text!["; restart it first: ", restart]);
        }

        match step.filter(|_| holder.needs_confirmation()) {
            Some(step) => {
                let reason = if holder.secret.is_some() {
                    "this locks out applications"
                } else {
                    "this may lock out applications"
                };
                plan.steps[step].add_caveat(Caveat { reason, lines: vec![line] });
            }
            None => plan.warnings.push(line),
        }
    }
}
