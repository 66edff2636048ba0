//! Terminal capabilities of an output stream: size, color support and redrawing.

use std::io::{Write as _, stderr, stdout};

use anstream::{AutoStream, ColorChoice};
use terminal_size::terminal_size_of;
use textwrap::core::display_width;

use super::layout::Layout;
use super::page::Page;
use super::spinner;
use crate::text::printable::{printable, without_workflow_commands};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    /// Returns columns and rows. Pipes have no size, and neither do the pseudo-terminals of
    /// programs like `expect`.
    fn size(self) -> Option<(usize, usize)> {
        let (width, height) = match self {
            Self::Stdout => terminal_size_of(stdout()),
            Self::Stderr => terminal_size_of(stderr()),
        }?;
        Some((width.0.into(), height.0.into()))
    }

    pub(super) fn width(self) -> Option<usize> {
        self.size().map(|(width, _)| width)
    }

    /// Whether the stream is a terminal that someone is looking at.
    pub(crate) fn is_screen(self) -> bool {
        self.size().is_some()
    }

    fn has_color(self) -> bool {
        let choice = match self {
            Self::Stdout => AutoStream::choice(&stdout()),
            Self::Stderr => AutoStream::choice(&stderr()),
        };
        choice != ColorChoice::Never
            && (self.is_screen() || ColorChoice::global() == ColorChoice::Always)
    }

    pub(super) fn format(self, page: &Page) -> String {
        let layout =
            Layout { width: self.width().unwrap_or(usize::MAX), has_color: self.has_color() };
        without_workflow_commands(&layout.render(page))
    }
}

/// Pushes the screen's contents into the scrollback, so that `redraw` doesn't overwrite them.
pub(crate) fn scroll_away() {
    let height = Stream::Stdout.size().map_or(0, |(_, height)| height);
    write!(stdout(), "{}", "\n".repeat(height)).ok();
}

/// Replaces the screen's contents with a page and a footer, truncating the page if it's too long.
/// Returns false if the terminal is gone.
pub(crate) fn redraw(page: &Page, footer: &str) -> bool {
    const HOME_AND_ERASE: &str = "\x1b[H\x1b[J";
    /// For the truncation notice, the footer and the cursor.
    const RESERVED_ROWS: usize = 3;

    let Some((width, height)) = Stream::Stdout.size() else { return false };
    let page = Stream::Stdout.format(page);

    let mut visible = String::new();
    let mut rows = RESERVED_ROWS;
    for line in page.lines() {
        rows += printable(line).chars().count().div_ceil(width).max(1);
        if rows > height {
            visible.push_str("… enlarge the window to see the rest");
            break;
        }
        visible.extend([line, "\n"]);
    }

    stdout().write_all(format!("{HOME_AND_ERASE}{visible}\n{footer}\n").as_bytes()).is_ok()
}

/// A placeholder for a result, shown on stderr until it's dropped.
pub(crate) struct InterimPage {
    rows: usize,
}

impl InterimPage {
    /// Shows nothing unless the page can be erased later.
    pub(crate) fn show(page: &Page) -> Option<Self> {
        if !spinner::is_enabled() {
            return None;
        }

        let (width, height) = Stream::Stderr.size()?;
        let text = Stream::Stderr.format(page);
        let rows = text.split('\n').map(|line| display_width(line).div_ceil(width).max(1)).sum();
        if rows >= height {
            return None;
        }

        spinner::suspend(|| writeln!(stderr(), "{text}")).ok();
        Some(Self { rows })
    }
}

impl Drop for InterimPage {
    fn drop(&mut self) {
        spinner::suspend(|| write!(stderr(), "\r\x1b[{}A\x1b[J", self.rows)).ok();
    }
}
