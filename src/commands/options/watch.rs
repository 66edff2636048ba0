//! `--watch`: keeps refreshing a result until Ctrl-C.

use std::time::Duration;

use anyhow::Result;

use crate::context::{Context, can_redraw};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, kind_of};
use crate::system::clock::interruptible_sleep;
use crate::ui::document::{Document, Json};
use crate::ui::output;
use crate::ui::page::Page;
use crate::ui::screen::{self, Stream};

const PAUSE: Duration = Duration::from_secs(3);

/// The output of one refresh.
#[derive(PartialEq)]
pub(crate) enum Frame {
    Page(Page),
    Json(Json),
    Error(Page),
}

/// Reads and shows frames until Ctrl-C. In a terminal, each frame replaces the previous one. Piped
/// and JSON output get a new frame only when something changes. While the cluster is unreachable,
/// the error is shown instead.
pub(crate) fn watch(context: &Context, read: &dyn Fn() -> Result<Frame>) -> Result<ExitCode> {
    let redraws = !context.json() && can_redraw(Stream::Stdout);
    let mut last = None;

    while !context.interrupted() {
        let frame = match read() {
            _ if context.interrupted() => break,
            Ok(frame) => frame,
            Err(error) if is_transient(&error) => Frame::Error(output::error_page(&error)),
            Err(error) => return Err(error),
        };

        if redraws && last.is_none() {
            screen::scroll_away();
        }
        let is_open = match &frame {
            Frame::Page(page) | Frame::Error(page) if redraws => screen::redraw(
                page,
                &format!("Updated {:.0}. Press Ctrl-C to quit.", context.now()),
            ),
            _ if last.as_ref() == Some(&frame) => true,
            // Separate results with a blank line.
            Frame::Page(_) | Frame::Json(_) => frame.print() && output::print_verbatim(""),
            Frame::Error(_) => frame.print(),
        };
        if !is_open {
            return Ok(ExitCode::Success);
        }

        last = Some(frame);
        interruptible_sleep(PAUSE, &|| context.interrupted());
    }
    Ok(ExitCode::Interrupted)
}

impl Frame {
    /// The frame in the format that the user asked for.
    pub(crate) fn new<D: Document>(
        context: &Context,
        document: impl FnOnce() -> D,
        page: impl FnOnce() -> Page,
    ) -> Self {
        if context.json() { Self::Json(document().into()) } else { Self::Page(page()) }
    }

    /// Returns false if the reader has closed the pipe.
    pub(crate) fn print(&self) -> bool {
        match self {
            Self::Page(page) => output::try_print_result(page.clone()),
            Self::Json(json) => output::print_json(json.clone()),
            Self::Error(page) => {
                output::print_status_always(page.clone());
                true
            }
        }
    }
}

fn is_transient(error: &anyhow::Error) -> bool {
    matches!(kind_of(error), ErrorKind::Unreachable | ErrorKind::TimedOut | ErrorKind::Failed)
}
