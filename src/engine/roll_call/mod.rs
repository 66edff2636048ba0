//! Records which applications are using a release before brokers restart, and waits for them to
//! reconnect.
//!
//! Ready brokers are only half of a restart. A client that doesn't reconnect leaves its queues
//! without a consumer, and nobody will notice until they fill up.

use anyhow::Result;

use super::execution::{CONTINUE, Execution};
use crate::error::{ErrorKind, Failure};
use crate::ui::progress::without_bars;
use crate::ui::{output, prompt};
use watch::{ask_running, has_new};

mod attendance;
pub(super) mod outcome;
mod roster;
pub(super) mod watch;

/// Makes the next [`check_applications`] wait for them, within a step that restarts several brokers.
pub(crate) fn note_restart(run: &mut Execution<'_>) {
    if let Some(roll_call) = &mut run.roll_call {
        roll_call.is_due = true;
    }
}

/// Checks the applications between restarts. If any went missing, asks an interactive user before
/// stopping the next broker. Before the first restart, it only notes who is working.
pub(crate) fn check_applications(run: &mut Execution<'_>) -> Result<()> {
    let Some(roll_call) = run.roll_call.as_mut() else { return Ok(()) };
    if !roll_call.is_due {
        roll_call.note_work(&ask_running(run.context, run.plan).0);
        return Ok(());
    }

    roll_call.is_due = false;
    let Some(reconnections) = roll_call.wait(run.context, run.plan, run.progress)? else {
        return Ok(());
    };

    let has_newly_missing = has_new(&reconnections.missing, &roll_call.last.missing);
    let page = reconnections.page();
    roll_call.last = reconnections;
    if !has_newly_missing {
        return Ok(());
    }

    without_bars(|| {
        output::print_status(page);
        if run.context.can_prompt()
            && !prompt::confirm_midway("Continue with the next broker? [y/N]")
        {
            let message = "stopped because not all applications reconnected";
            return Err(Failure::new(ErrorKind::Declined, message).hint(CONTINUE).into());
        }
        Ok(())
    })
}
