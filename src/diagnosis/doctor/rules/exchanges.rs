//! The rule for exchanges that have outlived their plugin.

use std::collections::BTreeMap;

use crate::definitions::exchange_plugin;
use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::snapshot::Snapshot;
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
        let report = broker.probe.answer.as_ref().and_then(|it| it.broken_exchanges.as_ref());
        for (kind, exchanges) in report.into_iter().flatten() {
            let (_, pods) = by_type.entry(one_line(kind)).or_insert((exchanges, Vec::new()));
            pods.push(broker.name());
        }
    }

    let mut findings = Vec::new();
    for (kind, (exchanges, pods)) in by_type {
        let names: Vec<String> = exchanges.iter().map(ToString::to_string).collect();
        let exchanges = count(names.len(), "exchange");
        let title = format!("clients can't publish to {exchanges}: no plugin provides `{kind}`");
        let enable = match exchange_plugin(&kind) {
            Some(plugin) => format!("enable the plugin `{plugin}`"),
            None => "enable the plugin for this exchange type".to_owned(),
        };

        let finding = Finding::warning(ErrorCode::ExchangeType, title)
            .subjects(pods)
            .evidence(format!("exchanges: {}", named(&names)))
            .fix(fixes::by_hand(snapshot, &enable, None));
        findings.push(finding);
    }
    findings
}
