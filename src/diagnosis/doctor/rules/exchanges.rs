//! Exchange types that no running plugin provides.

use std::collections::BTreeMap;

use crate::definitions::exchange_plugin;
use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::Finding;
use crate::error::code::ErrorCode;
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;

/// Symptom: publishing fails with `exchange type … not found`, although the exchange exists.
/// Cause: the plugin that provides its type was disabled.
/// Source: RabbitMQ documentation, Plugins; seen with 4.0.5.
pub(super) fn missing_type(snapshot: &Snapshot) -> Vec<Finding> {
    // All brokers have the same exchanges, but each has its own plugins.
    let mut by_type = BTreeMap::new();
    for broker in snapshot.running() {
        let report = broker.status().and_then(|it| it.broken_exchanges.as_ref());
        for (kind, exchanges) in report.into_iter().flatten() {
            let (_, brokers) = by_type.entry(one_line(kind)).or_insert((exchanges, Vec::new()));
            brokers.push(broker);
        }
    }

    let mut findings = Vec::new();
    for (kind, (exchanges, brokers)) in by_type {
        let exchanges: Vec<String> = exchanges.iter().map(ToString::to_string).collect();
        let affected = count(exchanges.len(), "exchange");
        let title = format!("clients can't publish to {affected}: no plugin provides `{kind}`");

        let finding = Finding::warning(ErrorCode::ExchangeType, title)
            .subjects(names(&brokers))
            .evidence(format!("exchanges: {}", named(&exchanges)))
            .fix(fixes::by_hand(snapshot, "enable the plugin for this exchange type", None));
        findings.push(with_plugin(snapshot, brokers[0], &kind, finding));
    }
    findings
}

/// Makes the finding's fix specific, if the plugin for this type is known.
pub(super) fn with_plugin(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    kind: &str,
    finding: Finding,
) -> Finding {
    let Some(plugin) = exchange_plugin(kind) else { return finding };
    let finding = Finding { possible_causes: Vec::new(), ..finding };
    fixes::plugins::provide(snapshot, broker, plugin, finding)
}
