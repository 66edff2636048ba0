//! Keeps the profile in step with the StatefulSet, which every recovery but `replace` leaves with
//! the pod management policy `Parallel`. Otherwise the next upgrade is refused.

use anyhow::Result;

use crate::context::Context;
use crate::engine::Plan;
use crate::operations::profile_file::edit::{self, write_profile};
use crate::profile::{self, Profile};
use crate::system::atomic_file;
use crate::text::{Text, text};

/// Adds the step that writes the policy into the profile. If mqctl cannot write it, the plan ends
/// with the line to add: a read-only profile must not prevent a recovery.
pub(super) fn add_to(plan: &mut Plan, context: &Context, profile: &Profile) -> Result<()> {
    if profile.is_parallel() {
        return Ok(());
    }

    if let Some(discovered) = &profile.discovered {
        let source = discovered.source();
        let line = format!(
            "set podManagementPolicy to Parallel in {source} too, because Kubernetes \
                            refuses to change it back"
        );
        plan.next_steps.push(line.into());
        return Ok(());
    }

    let line = profile.parallel_setting();
    let path = profile.path.display();
    let edited = edit::preview(context, profile, |old| profile::edit::with_setting(old, &line))?;
    match edited.filter(|_| atomic_file::require_writable(&profile.path).is_ok()) {
        Some((_, text)) => {
            // It comes first, because no later run would be left to do it after an interruption.
            plan.begin_with([write_profile(profile, line, text)]);
            plan.next_steps.push(
                format!("the StatefulSet is Parallel now; commit the change of {path}").into(),
            );
        }
        None => plan.next_steps.extend([
            format!("the StatefulSet is Parallel now; to keep it so, add to {path}").into(),
            text!["    ", Text::setting(line)],
        ]),
    }
    Ok(())
}
