//! Shows a spinner when helm or kubectl takes longer than half a second.

use std::io::{Write as _, stderr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const DELAY: Duration = Duration::from_millis(500);
const TICK: Duration = Duration::from_millis(120);
const FRAMES: &str = "⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏";

static ENABLED: AtomicBool = AtomicBool::new(false);
static IS_DRAWN: Mutex<bool> = Mutex::new(false);
/// When calls run in parallel, only the one holding this lock draws.
static TURN: Mutex<()> = Mutex::new(());

/// Turns the spinner on or off, and returns whether it was on.
pub(crate) fn set_enabled(enabled: bool) -> bool {
    ENABLED.swap(enabled, Ordering::SeqCst)
}

pub(super) fn is_enabled() -> bool {
    ENABLED.load(Ordering::SeqCst)
}

/// Shows the spinner while a program is running. `runs_after` blocks until the program exits or has
/// run for the given time. Returns immediately if the spinner is off.
pub(crate) fn show_while(program: &str, runs_after: &dyn Fn(Duration) -> bool) {
    let mut elapsed = DELAY;
    let mut turn = None;
    for frame in FRAMES.chars().cycle() {
        if !is_enabled() || !runs_after(elapsed) {
            break;
        }

        turn = turn.or_else(|| TURN.try_lock().ok());
        if turn.is_some() {
            let mut is_drawn = erase();
            *is_drawn =
                write!(stderr(), "{frame} Waiting for {program} ({}s)", elapsed.as_secs()).is_ok();
        }
        elapsed += TICK;
    }

    if turn.is_some() {
        drop(erase());
    }
}

/// Erases the spinner, and keeps it hidden until the guard is dropped.
pub(super) fn erase() -> MutexGuard<'static, bool> {
    let mut is_drawn = IS_DRAWN.lock().unwrap_or_else(PoisonError::into_inner);
    if std::mem::take(&mut *is_drawn) {
        write!(stderr(), "\r\x1b[K").ok();
    }
    is_drawn
}
