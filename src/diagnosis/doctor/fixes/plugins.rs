//! Gets a plugin running. Enabling one that the image lacks would keep the broker from starting.

use super::dispatch;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::lookup::NameKind;

/// Gives the finding its fix, and says whether the image has the plugin.
pub(crate) fn provide(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    plugin: &str,
    finding: Finding,
) -> Finding {
    let lookup = broker.look_up(NameKind::Plugin, plugin);
    let what = if lookup.as_ref().is_some_and(|it| !it.exists()) {
        format!("add the plugin `{plugin}` and enable it, as in docs/community-plugins.md")
    } else {
        format!("enable the plugin `{plugin}`")
    };

    finding
        .evidence_lines(lookup.map(|it| it.to_string()))
        .fix(dispatch::by_hand(snapshot, &what, None))
}
