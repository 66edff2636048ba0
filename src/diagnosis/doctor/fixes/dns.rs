//! Makes a waiting broker's hostname resolve.

use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Fix;
use crate::diagnosis::forecast::lint::publishing;

/// The fix for a broker whose own hostname doesn't resolve.
pub(crate) fn publish_hostname(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Fix {
    if broker.runs() || !hides_waiting_pods(snapshot) {
        return Fix::inspect(snapshot.kubectl(&["get", "services,endpointslices"]));
    }

    let service = snapshot.names.headless_service();
    Fix::in_place(snapshot.kubectl(&publishing(service)))
        .note("the headless Service currently publishes only ready pods")
}

pub(crate) fn hides_waiting_pods(snapshot: &Snapshot) -> bool {
    snapshot.headless.as_ref().is_some_and(|service| !service.spec.publish_not_ready_addresses)
}
