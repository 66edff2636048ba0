//! Searches a broker's current and previous logs for the reason it isn't running.

use super::BrokerSnapshot;
use crate::diagnosis::catalog::Name;
use crate::rabbitmq::log::events;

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
