//! Rules that predict problems of a running release from its objects: at the next full shutdown,
//! under load, or when it is stopped or deleted. If a broker is down, nothing is predicted, because
//! that problem comes first.

use serde_json::Value;

use crate::diagnosis::evidence::broker_reading::MetadataStore;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::lint::{Manifests, forecast, recreate_fix, values_line};
use crate::diagnosis::snapshot::Snapshot;
use crate::error::code::ErrorCode;
use crate::text::Text;

/// Returns the predictions with these codes. The number of brokers, missing volumes and secrets
/// have rules of their own. The doctor does not read the configuration and the disruption budgets.
pub(super) fn forecasts(snapshot: &Snapshot, codes: &[ErrorCode]) -> Vec<Finding> {
    if snapshot.interrupted_recovery().is_some() || !snapshot.all_brokers_run() {
        return Vec::new();
    }

    let objects: Vec<Value> = snapshot.services.iter().chain([&snapshot.set]).cloned().collect();
    let manifests = Manifests {
        objects: &objects,
        name: &snapshot.names.stateful_set,
        container: &snapshot.names.container,
        base: &snapshot.names.data_dir,
        family: snapshot.profile.chart_family(),
        secret: None,
    };

    forecast(&manifests, &snapshot.target)
        .into_iter()
        .filter(|warning| codes.contains(&warning.code))
        .map(|warning| adapt(snapshot, warning))
        .collect()
}

fn adapt(snapshot: &Snapshot, mut warning: Finding) -> Finding {
    let profile = &snapshot.profile;
    if matches!(warning.code, ErrorCode::BootMnesia | ErrorCode::KhepriLeader) {
        // The brokers report their metadata store. The tag of the image may not reveal it.
        let mut stores = snapshot.brokers.iter().map(|broker| broker.evidence.store());
        if stores.any(|store| store == Some(MetadataStore::Khepri)) {
            warning.code = ErrorCode::KhepriLeader;
        }
        if profile.unmanaged().is_none() {
            warning.fix = recreate_fix(&profile.name, &warning.fix, profile.is_parallel());
        }
    } else if let Some(line) = values_line(&warning.fix) {
        warning.fix = snapshot.upgrade_with(Text::setting(profile.adapt_line(line)));
    }

    // The page shows the evidence of a finding, but not its subjects.
    warning.evidence.clone_from(&warning.subjects);
    warning
}
