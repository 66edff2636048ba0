//! The verbs that step titles start with.

/// What a step does. Each verb has three forms: one for the plan ("Restart mq-0"), one for the
/// progress line ("Restarting mq-0") and one for the result ("Restarted mq-0").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Verb {
    /// Marks the step's row in a plan: `+` adds something, `-` removes it, and `~` changes it.
    pub(super) sign: char,
    pub(super) planned: &'static str,
    pub(super) running: &'static str,
    pub(super) done: &'static str,
}

impl Verb {
    pub(crate) const ADD: Self = Self::new('+', "Add", "Adding", "Added");
    pub(crate) const ADOPT: Self = Self::new('~', "Adopt", "Adopting", "Adopted");
    pub(crate) const ANNOUNCE: Self = Self::new('~', "Announce", "Announcing", "Announced");
    pub(crate) const APPLY: Self = Self::new('~', "Apply", "Applying", "Applied");
    pub(crate) const BACK_UP: Self = Self::new('~', "Back up", "Backing up", "Backed up");
    pub(crate) const CHANGE: Self = Self::new('~', "Change", "Changing", "Changed");
    pub(crate) const CHECK: Self = Self::new('~', "Check", "Checking", "Checked");
    pub(crate) const CLEAR: Self = Self::new('~', "Clear", "Clearing", "Cleared");
    pub(crate) const CLOSE: Self = Self::new('-', "Close", "Closing", "Closed");
    pub(crate) const COMPARE: Self = Self::new('~', "Compare", "Comparing", "Compared");
    pub(crate) const CONFIGURE: Self = Self::new('~', "Configure", "Configuring", "Configured");
    pub(crate) const COPY: Self = Self::new('~', "Copy", "Copying", "Copied");
    pub(crate) const COUNT: Self = Self::new('~', "Count", "Counting", "Counted");
    pub(crate) const CREATE: Self = Self::new('+', "Create", "Creating", "Created");
    pub(crate) const DELETE: Self = Self::new('-', "Delete", "Deleting", "Deleted");
    pub(crate) const DISABLE: Self = Self::new('~', "Disable", "Disabling", "Disabled");
    pub(crate) const EMPTY: Self = Self::new('-', "Empty", "Emptying", "Emptied");
    pub(crate) const ENABLE: Self = Self::new('~', "Enable", "Enabling", "Enabled");
    pub(crate) const END: Self = Self::new('~', "End", "Ending", "Ended");
    pub(crate) const EXPAND: Self = Self::new('~', "Expand", "Expanding", "Expanded");
    pub(crate) const FINISH: Self = Self::new('~', "Finish", "Finishing", "Finished");
    pub(crate) const FORCE_BOOT: Self =
        Self::new('~', "Force-boot", "Force-booting", "Force-booted");
    pub(crate) const FORGET: Self = Self::new('-', "Forget", "Forgetting", "Forgot");
    pub(crate) const HOLD_BACK: Self = Self::new('~', "Hold back", "Holding back", "Held back");
    pub(crate) const IMPORT: Self = Self::new('+', "Import", "Importing", "Imported");
    pub(crate) const INSTALL: Self = Self::new('+', "Install", "Installing", "Installed");
    pub(crate) const JOIN: Self = Self::new('~', "Join", "Joining", "Joined");
    pub(crate) const KEEP: Self = Self::new('~', "Keep", "Keeping", "Kept");
    pub(crate) const MARK: Self = Self::new('~', "Mark", "Marking", "Marked");
    pub(crate) const MOVE: Self = Self::new('~', "Move", "Moving", "Moved");
    pub(crate) const OPEN: Self = Self::new('~', "Open", "Opening", "Opened");
    pub(crate) const PAUSE: Self = Self::new('~', "Pause", "Pausing", "Paused");
    pub(crate) const PROTECT: Self = Self::new('~', "Protect", "Protecting", "Protected");
    pub(crate) const PURGE: Self = Self::new('-', "Purge", "Purging", "Purged");
    pub(crate) const RECORD: Self = Self::new('~', "Record", "Recording", "Recorded");
    pub(crate) const RECREATE: Self = Self::new('~', "Recreate", "Recreating", "Recreated");
    pub(crate) const RELOAD: Self = Self::new('~', "Reload", "Reloading", "Reloaded");
    pub(crate) const REMOVE: Self = Self::new('-', "Remove", "Removing", "Removed");
    pub(crate) const REPAIR: Self = Self::new('~', "Repair", "Repairing", "Repaired");
    pub(crate) const REPLACE: Self = Self::new('~', "Replace", "Replacing", "Replaced");
    pub(crate) const RESET: Self = Self::new('~', "Reset", "Resetting", "Reset");
    pub(crate) const RESTART: Self = Self::new('~', "Restart", "Restarting", "Restarted");
    pub(crate) const RESTORE: Self = Self::new('~', "Restore", "Restoring", "Restored");
    pub(crate) const RESUME: Self = Self::new('~', "Resume", "Resuming", "Resumed");
    pub(crate) const REVERT: Self = Self::new('~', "Revert", "Reverting", "Reverted");
    pub(crate) const ROLL_BACK: Self = Self::new('~', "Roll back", "Rolling back", "Rolled back");
    pub(crate) const ROLL_OUT: Self = Self::new('~', "Roll out", "Rolling out", "Rolled out");
    pub(crate) const RUN: Self = Self::new('~', "Run", "Running", "Ran");
    pub(crate) const SAVE: Self = Self::new('+', "Save", "Saving", "Saved");
    pub(crate) const SET_ASIDE: Self = Self::new('~', "Set aside", "Setting aside", "Set aside");
    pub(crate) const START: Self = Self::new('~', "Start", "Starting", "Started");
    pub(crate) const STOP: Self = Self::new('~', "Stop", "Stopping", "Stopped");
    pub(crate) const SUSPEND: Self = Self::new('~', "Suspend", "Suspending", "Suspended");
    pub(crate) const SWITCH: Self = Self::new('~', "Switch", "Switching", "Switched");
    pub(crate) const TEST: Self = Self::new('~', "Test", "Testing", "Tested");
    pub(crate) const UNBLOCK: Self = Self::new('~', "Unblock", "Unblocking", "Unblocked");
    pub(crate) const UNINSTALL: Self = Self::new('-', "Uninstall", "Uninstalling", "Uninstalled");
    pub(crate) const UPDATE: Self = Self::new('~', "Update", "Updating", "Updated");
    pub(crate) const UPGRADE: Self = Self::new('~', "Upgrade", "Upgrading", "Upgraded");
    pub(crate) const VERIFY: Self = Self::new('~', "Verify", "Verifying", "Verified");
    pub(crate) const WAIT_FOR: Self = Self::new('~', "Wait for", "Waiting for", "Waited for");
    pub(crate) const WAKE: Self = Self::new('~', "Wake", "Waking", "Woke");
    pub(crate) const WRITE: Self = Self::new('~', "Write", "Writing", "Wrote");
    /// Creates a file or adds to it, without replacing anything.
    pub(crate) const WRITE_NEW: Self = Self { sign: '+', ..Self::WRITE };

    const fn new(
        sign: char,
        planned: &'static str,
        running: &'static str,
        done: &'static str,
    ) -> Self {
        Self { sign, planned, running, done }
    }
}
