//! Rules that use a running release's objects to predict problems at the next full shutdown, under
//! load, or when it's stopped or deleted. Nothing is predicted while a broker is down, because that
//! problem comes first.

use serde_json::Value;

use crate::chart::ChartRef;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::forecast::lint::{ChartSetting, Manifests, forecast_with};
use crate::diagnosis::outage::evidence::broker_reading::MetadataStore;
use crate::error::code::ErrorCode;
use crate::text::mqctl;

/// Returns the predictions with these codes. The broker count, missing volumes and secrets have
/// their own rules, and the configuration and disruption budgets aren't linted here.
pub(super) fn forecasts(snapshot: &Snapshot, codes: &[ErrorCode]) -> Vec<Finding> {
    if snapshot.cluster.journal.recovery.is_some() || !snapshot.all_brokers_running() {
        return Vec::new();
    }

    let store = snapshot.brokers.iter().find_map(|broker| broker.evidence.store());
    let objects: Vec<Value> =
        snapshot.services.iter().chain([&snapshot.raw_set]).cloned().collect();
    let manifests = Manifests {
        objects: &objects,
        name: &snapshot.names.stateful_set,
        container: &snapshot.names.container,
        base: &snapshot.names.data_dir,
        family: snapshot.profile.chart_family(),
        secret: None,
        uses_khepri: store.map(|store| store == MetadataStore::Khepri),
    };

    let render = |setting, number| match setting {
        ChartSetting::MemoryLimit => fixes::memory::resize(snapshot),
        _ => fixes::apply(snapshot, &[Change::Chart(setting, number)]),
    };
    forecast_with(&manifests, &snapshot.target, &render)
        .into_iter()
        .filter(|warning| codes.contains(&warning.code))
        .map(|warning| adapt(snapshot, warning))
        .collect()
}

fn adapt(snapshot: &Snapshot, mut warning: Finding) -> Finding {
    if warning.code == ErrorCode::StaleStart && snapshot.profile.chart == ChartRef::Builtin {
        let upgrade = Fix::rollout(mqctl!["upgrade", snapshot.profile.name]);
        warning.fix = upgrade.note("the current built-in chart prevents this");
    } else if warning.code == ErrorCode::StaleStart && snapshot.target.has_operator {
        warning.fix = Fix::manual("move to Khepri, since the operator starts all pods together");
    } else if warning.code == ErrorCode::DistOpen && snapshot.profile.discovered.is_some() {
        warning.fix = fixes::apply(snapshot, &[Change::Chart(ChartSetting::InternalPorts, 0)]);
    }

    // The report shows a finding's evidence, but not its subjects.
    warning.evidence.clone_from(&warning.subjects);
    warning
}
