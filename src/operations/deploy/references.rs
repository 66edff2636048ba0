//! Checks the pods' references for a plan that starts pods without running Helm. With Helm, the
//! engine's gate does that.

use anyhow::Result;

use super::release_change::ReleaseChange;
use super::request::ChangeRequest;
use super::rollout;
use crate::context::Context;
use crate::engine::Guard as _;
use crate::helm::HelmRelease;
use crate::operations::brokers::guards::ReferenceGuard;
use crate::text::Text;

/// Returns a warning if some objects couldn't be checked.
///
/// # Errors
/// An object is missing (exit 78). Nothing was changed.
pub(super) fn check(context: &Context, change: &ReleaseChange<'_>) -> Result<Vec<Text>> {
    let ChangeRequest { release, state, .. } = *change.request;
    if !starts_pods(change) {
        return Ok(Vec::new());
    }

    ReferenceGuard::with_own_secrets(state, release).check(context)
}

/// A missing object only matters when a pod starts, so other changes can go ahead.
fn starts_pods(change: &ReleaseChange<'_>) -> bool {
    let is_running = |pod: &String| change.state.running().any(|running| running == pod);

    change.restarts()
        || rollout::stops_brokers(change)
        || change.transition.is_full_stop
        || !change.release.names.pods.iter().all(is_running)
        || change.state.release.get().is_none_or(HelmRelease::pending)
}
