//! Stops, starts, restarts and deletes a whole release.

use anyhow::Result;

use crate::context::Context;
use crate::engine::lease;
use crate::live::observe::StateQuery;
use crate::live::observe::permissions::STOP_PERMISSIONS;
use crate::live::{Live, discovery};
use crate::operations::pending_release;
use crate::profile::Release;

pub mod delete;
pub(crate) mod restart;
pub(crate) mod stop;

/// Observes the release once no other mqctl process is changing it. Refuses if Helm may be running.
pub(crate) fn observe(context: &Context, release: &Release) -> Result<Live> {
    discovery::require_stateful_set(release)?;

    let query = StateQuery::new(release, &STOP_PERMISSIONS).counting_members();
    let live = lease::observe_when_free(context, &query)?;
    pending_release::require_no_running_helm(release, &live, context.now())?;
    Ok(live)
}
