//! The only place that reads the clock, and that sleeps.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::Result;

/// How often a sleep looks whether it should end early.
const TICK: Duration = Duration::from_millis(50);

/// Calls `check` until it breaks or the limit expires, and returns its last value. It is called at
/// least once. `pause` gets the time that the last check has taken.
///
/// # Errors
/// `check` fails, or `stop` does. `stop` also ends a pause early.
#[expect(clippy::disallowed_methods, reason = "door: the wait has a limit")]
pub(crate) fn poll<T>(
    limit: Duration,
    pause: impl Fn(Duration) -> Duration,
    stop: impl Fn() -> Result<()>,
    mut check: impl FnMut() -> Result<ControlFlow<T, T>>,
) -> Result<T> {
    let wait_began = Instant::now();
    loop {
        let check_began = Instant::now();
        match check()? {
            ControlFlow::Break(value) => return Ok(value),
            ControlFlow::Continue(value) if wait_began.elapsed() >= limit => return Ok(value),
            ControlFlow::Continue(_) => {}
        }

        interruptible_sleep(pause(check_began.elapsed()), &|| stop().is_err());
        stop()?;
    }
}

/// Sleeps for `length`, or until `stops` returns true.
#[expect(clippy::disallowed_methods, reason = "door: the one place that waits")]
pub(crate) fn interruptible_sleep(length: Duration, stops: &dyn Fn() -> bool) {
    let end = Instant::now() + length;
    while !stops() && Instant::now() < end {
        std::thread::sleep(length.min(TICK));
    }
}

#[expect(clippy::disallowed_methods, reason = "door: the clock is read here")]
pub(crate) fn now() -> jiff::Timestamp {
    jiff::Timestamp::now()
}
