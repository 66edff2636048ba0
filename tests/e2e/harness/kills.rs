//! Kills mqctl in the middle of a command.

use std::time::Duration;

use super::world::World;

/// One step may be a rolling restart of three brokers while other tests are running.
pub(crate) const STEP: Duration = Duration::from_secs(600);

/// Starts mqctl and kills it with all its child processes as soon as it prints this text.
#[track_caller]
pub(crate) fn kill_after(world: &World, args: &[&str], words: &str) {
    let mut run = world.start(args);
    run.wait_for_stderr(words, STEP);
    run.signal("KILL");

    // After printing its last step, mqctl may exit before the signal arrives.
    let ran = run.wait(Duration::from_secs(20));
    assert!(ran.signal == Some(9) || ran.code == Some(0), "{}", ran.summary());
}
