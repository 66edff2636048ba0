//! Pins the node name of a broker in a Deployment. RabbitMQ names the broker and its data directory
//! after the host, and each pod of a Deployment is a new host unless the template sets `hostname`.
//!
//! Source: RabbitMQ documentation, Clustering Guide, "Node Names"; seen with 4.0.5.

use serde_json::json;

use super::change::Change;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::profile::discovered::NodeName;
use crate::rabbitmq::serving::OtherData;
use crate::system::dns_names::is_dns_label;

/// Returns the hostname that the pod template needs, or `None` if the node name doesn't depend on
/// it. If an earlier pod left its data behind, this is that pod's name.
pub(crate) fn needed(snapshot: &Snapshot) -> Option<&str> {
    let Snapshot { profile, names, cluster, .. } = snapshot;
    let live = profile.unmanaged().filter(|live| live.node_name == NodeName::Hostname)?;
    if !cluster.pod_spec()?.has_persistent_volume(&names.container, &names.data_dir) {
        return None;
    }

    let earlier = left_behind(snapshot).and_then(host_of).or(live.outgoing_pod.as_deref());
    let current = snapshot.brokers.first().filter(|broker| broker.pod.has_started());
    earlier.or(current.map(BrokerSnapshot::name)).filter(|name| is_dns_label(name))
}

/// The largest data directory on the volume that belongs to an earlier pod.
pub(crate) fn left_behind(snapshot: &Snapshot) -> Option<&OtherData> {
    let serving = snapshot.running().next()?.status()?.serving.as_ref()?;
    serving
        .data_of_other_names()
        .filter(|data| host_of(data).is_some())
        .max_by_key(|data| data.bytes)
}

pub(crate) fn host_of(data: &OtherData) -> Option<&str> {
    data.path.rsplit_once('@').map(|(_, host)| host).filter(|host| is_dns_label(host))
}

/// The change that pins the hostname, if one is needed.
pub(crate) fn change(snapshot: &Snapshot) -> Option<Change> {
    Some(Change::Pod(json!({"hostname": needed(snapshot)?})))
}

/// The change that keeps a new pod from starting empty. Going back to earlier data is a separate
/// decision, so it's never folded into another fix.
pub(super) fn precaution(snapshot: &Snapshot) -> Option<Change> {
    if left_behind(snapshot).is_some() {
        return None;
    }
    change(snapshot)
}
