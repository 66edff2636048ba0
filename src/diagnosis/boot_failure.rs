//! Finds in the two logs of a broker why it does not run.

use regex::Regex;

use super::snapshot::BrokerSnapshot;
use crate::rabbitmq::log::events;

/// Returns why the last start of this broker failed, or else why the one before it failed.
pub(crate) fn last_reasons(broker: &BrokerSnapshot) -> Vec<String> {
    let reasons = events::reasons(&broker.log);
    if reasons.is_empty() { events::reasons(&broker.previous_log) } else { reasons }
}

/// Returns the first event that matches the pattern, from the log of the current container or of
/// the one before it. Returns `None` if the broker serves clients.
pub(crate) fn event_of_stopped_broker(broker: &BrokerSnapshot, pattern: &Regex) -> Option<String> {
    if broker.runs() {
        return None;
    }

    [&broker.log, &broker.previous_log]
        .into_iter()
        .flat_map(|log| events::all(log))
        .find(|event| pattern.is_match(event))
}
