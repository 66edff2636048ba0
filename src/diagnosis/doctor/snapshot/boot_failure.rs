//! Searches a broker's current and previous logs for the reason it isn't running.

use super::BrokerSnapshot;
use crate::diagnosis::catalog::Name;
use crate::rabbitmq::log::events;

/// Returns why the broker's latest start failed, falling back to the previous start.
pub(crate) fn last_reasons(broker: &BrokerSnapshot) -> Vec<String> {
    events::latest_reasons(&broker.logs)
}

/// Returns the first matching event in the current or previous container log, or `None` if the
/// broker is serving clients.
pub(crate) fn stopped_broker_event(broker: &BrokerSnapshot, message: Name) -> Option<String> {
    if broker.runs() {
        return None;
    }

    broker
        .logs
        .iter()
        .flat_map(|log| events::all(log))
        .find(|event| message.pattern().is_match(event))
}
