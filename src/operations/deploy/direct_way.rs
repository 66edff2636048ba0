//! Offers a release that's several series behind a migration instead of all the upgrades.

use crate::context::Context;
use crate::definitions::queue_types;
use crate::diagnosis::forecast::direct_way::DirectWay;
use crate::live::state::ClusterState;
use crate::operations::definitions::backup;
use crate::profile::Release;
use crate::rabbitmq::versions::NEWEST_TESTED;
use crate::text::Text;

/// `to` is a series, a version or a tag, and defaults to the newest tested series. Returns `None` if
/// that's close to the `running` version, or if no broker is ready to be migrated.
pub(crate) fn offer(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    running: &str,
    to: Option<&str>,
) -> Option<Text> {
    let newest = NEWEST_TESTED.to_string();
    let way = DirectWay::find(&release.profile, running, to.unwrap_or(&newest))?;

    // If the policies can't be read, `migrate` itself asks for the flag that they need.
    let definitions = backup::fetch(context, &release.target, state.ready().next()?);
    let is_mirrored =
        definitions.is_ok_and(|it| !queue_types::mirroring_policies(&it.to_map()).is_empty());
    Some(way.offer(is_mirrored))
}
