//! `--watch`: shows a page again and again until Ctrl-C

use std::time::Duration;

use anyhow::Result;

use crate::context::{Context, can_redraw};
use crate::error::exit_code::ExitCode;
use crate::error::outcome_of;
use crate::terminal::output;
use crate::terminal::screen::{self, Stream};
use crate::tools::pause::interruptible_sleep;

const PAUSE: Duration = Duration::from_secs(3);

/// Reads and shows a page until Ctrl-C. On a screen, each page replaces the last one. In a pipe and as JSON, a page is
/// printed if it differs from the last one. While the cluster does not answer, the error takes the place of the page.
pub(super) fn watch(context: &Context, read_page: &dyn Fn() -> Result<String>) -> Result<ExitCode> {
    let redraws = !context.json() && can_redraw(Stream::Stdout);
    let mut last = None;
    while !context.interrupted() {
        let page = match read_page() {
            _ if context.interrupted() => break,
            Err(error) if !may_pass(&error) => return Err(error),
            page => page.map_err(|error| output::render(&error)),
        };
        if redraws && last.is_none() {
            screen::scroll_away();
        }
        let is_open = match &page {
            Ok(text) | Err(text) if redraws => {
                screen::redraw(text, &format!("read at {:.0}; Ctrl-C ends", context.now()))
            }
            _ if last.as_ref() == Some(&page) => true,
            Ok(text) => output::try_print_result(&format!("{text}\n")),
            Err(text) => {
                output::print_status_always(text);
                true
            }
        };
        if !is_open {
            return Ok(ExitCode::Success);
        }
        last = Some(page);
        interruptible_sleep(PAUSE, &|| context.interrupted());
    }
    Ok(ExitCode::Interrupted)
}

fn may_pass(error: &anyhow::Error) -> bool {
    matches!(outcome_of(error), ExitCode::Unreachable | ExitCode::TimedOut | ExitCode::Failed)
}
