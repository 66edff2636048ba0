//! Warns about delayed and dead-lettered messages that can be dropped when a plan stops a broker,
//! whichever command made the plan.

use anyhow::Result;

use super::Plan;
use crate::context::Context;
use crate::live::state::PodState;
use crate::rabbitmq::dead_letters::{self};
use crate::text::Text;
use crate::text::printable::one_line;

/// Only asks a broker if one of the plan's operations stops a running one.
pub(super) fn fetch_warning(context: &Context, plan: &Plan) -> Result<Option<Text>> {
    // The warning is redundant if the plan already says that all messages will be lost.
    if !plan.stops_running_broker() || plan.notes.lost_messages.is_some() {
        return Ok(None);
    }

    let ready = plan.running_pods.iter().find(|(_, state)| *state == PodState::Ready);
    let Some((pod, _)) = ready.or(plan.running_pods.first()) else { return Ok(None) };

    Ok(match dead_letters::at_risk().ask(&context.tools, &plan.target, pod)? {
        Ok(at_risk) => at_risk.warning(),
        // A broker that isn't ready may still be booting, in which case it isn't moving messages.
        Err(_) if ready.is_none() => None,
        Err(reason) => Some(
            format!(
                "delayed and dead-lettered messages can be lost while a broker stops or starts, \
                 and mqctl could not check which queues have any: {}",
                one_line(&reason)
            )
            .into(),
        ),
    })
}
