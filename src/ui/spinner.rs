//! Shows a spinner when a call takes longer than half a second.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use indicatif::ProgressBar;

const DELAY: Duration = Duration::from_millis(500);

static ENABLED: AtomicBool = AtomicBool::new(false);
/// When calls run in parallel, only the one that put its spinner here draws.
static SHOWN: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// Turns the spinner on or off, and returns whether it was on.
pub(crate) fn set_enabled(enabled: bool) -> bool {
    ENABLED.swap(enabled, Ordering::SeqCst)
}

pub(super) fn is_enabled() -> bool {
    ENABLED.load(Ordering::SeqCst)
}

/// The spinner for one call. Dropping it erases it.
pub(crate) struct Spinner<'a> {
    awaited: &'a str,
    is_shown: Cell<bool>,
}

impl<'a> Spinner<'a> {
    pub(crate) fn new(awaited: &'a str) -> Self {
        Self { awaited, is_shown: Cell::new(false) }
    }

    /// Draws the next frame, if the call has been running long enough.
    pub(crate) fn tick(&self, elapsed: Duration) {
        if !is_enabled() || elapsed < DELAY {
            return;
        }

        let mut shown = shown();
        let bar = shown.get_or_insert_with(|| {
            self.is_shown.set(true);
            ProgressBar::new_spinner()
        });
        if self.is_shown.get() {
            bar.set_message(format!("Waiting for {} ({}s)", self.awaited, elapsed.as_secs()));
            bar.tick();
        }
    }
}

impl Drop for Spinner<'_> {
    fn drop(&mut self) {
        if self.is_shown.get()
            && let Some(bar) = shown().take()
        {
            bar.finish_and_clear();
        }
    }
}

/// Hides the spinner while `work` uses the terminal. Other callers wait for their turn.
pub(super) fn suspend<T>(work: impl FnOnce() -> T) -> T {
    let shown = shown();
    match &*shown {
        Some(bar) => bar.suspend(work),
        None => work(),
    }
}

fn shown() -> MutexGuard<'static, Option<ProgressBar>> {
    SHOWN.lock().unwrap_or_else(PoisonError::into_inner)
}
