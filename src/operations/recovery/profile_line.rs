//! Keeps the profile in sync with the StatefulSet. Every strategy except `replace` sets the pod
//! management policy to `Parallel`, and the next upgrade would be refused if the profile disagreed.

use anyhow::Result;

use crate::context::Context;
use crate::engine::Plan;
use crate::operations::profile_file::edit::{self, write_profile};
use crate::profile::{self, Profile};
use crate::system::atomic_file;
use crate::text::{Text, text};

/// Adds the step that writes the policy to the profile. A read-only profile must not block a
/// recovery, so in that case mqctl prints the line to add instead.
pub(super) fn add_to(plan: &mut Plan, context: &Context, profile: &Profile) -> Result<()> {
    if profile.is_parallel() {
        return Ok(());
    }

    if let Some(discovered) = &profile.discovered {
        let source = discovered.source();
        let line = format!(
            "Set podManagementPolicy to Parallel in {source} too, because Kubernetes won't \
             allow changing it back."
        );
        plan.next_steps.push(line.into());
        return Ok(());
    }

    let line = profile.parallel_setting();
    let path = profile.path.display();
    let edited = edit::preview(context, profile, |old| profile::edit::with_setting(old, &line))?;
    match edited.filter(|_| atomic_file::require_writable(&profile.path).is_ok()) {
        Some((_, text)) => {
            // Do this first. If it came last and was interrupted, no later run would pick it up.
            plan.begin_with([write_profile(profile, line, text)]);
            plan.next_steps.push(
                format!(
                    "The StatefulSet now starts pods in parallel. Commit the change to {path}."
                )
                .into(),
            );
        }
        None => plan.next_steps.extend([
            format!("The StatefulSet now starts pods in parallel. Add this to {path} to match:")
                .into(),
            text!["    ", Text::setting(line)],
        ]),
    }
    Ok(())
}
