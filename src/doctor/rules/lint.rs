//! Rules that predict problems of a running release from its objects: at the next full shutdown, under load, or when it
//! is stopped or deleted. If a broker is down, nothing is predicted, because that problem comes first.

use serde_json::Value;

use crate::doctor::finding::Finding;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::plan::lint::{LintWarning, Manifests, forecast, on_cluster, recreate_fix};
use crate::recovery::node_reading::MetadataStore;

/// Returns the predictions with these codes. The number of brokers, missing volumes and secrets have rules of their
/// own. The doctor does not read the configuration and the disruption budgets.
pub(super) fn forecasts(snapshot: &Snapshot, codes: &[ErrorCode]) -> Vec<Finding> {
    if snapshot.interrupted_recovery().is_some() || !snapshot.brokers.iter().all(BrokerSnapshot::runs) {
        return Vec::new();
    }
    let objects: Vec<Value> = snapshot.services.iter().chain([&snapshot.set]).cloned().collect();
    let manifests = Manifests {
        objects: &objects,
        name: &snapshot.names.stateful_set,
        container: &snapshot.names.container,
        base: &snapshot.names.data_dir,
        family: snapshot.profile.chart_family(),
        namespace: &snapshot.target.namespace,
        secret: None,
        secret_keys: &[],
    };
    let warnings = forecast(&manifests).into_iter().filter(|warning| codes.contains(&warning.code));
    warnings.map(|warning| finding(snapshot, warning)).collect()
}

fn finding(snapshot: &Snapshot, warning: LintWarning) -> Finding {
    let LintWarning { mut code, subject, message, fix } = warning;
    let (profile, target) = (&snapshot.profile, &snapshot.target);
    let fix = if matches!(code, ErrorCode::BootMnesia | ErrorCode::KhepriLeader) {
        // The brokers report their metadata store. The tag of the image may not reveal it.
        if snapshot.brokers.iter().any(|broker| broker.evidence.store() == Some(MetadataStore::Khepri)) {
            code = ErrorCode::KhepriLeader;
        }
        recreate_fix(&profile.name, &fix, profile.is_parallel())
    } else if fix.starts_with("values:") {
        snapshot.upgrade_with(profile.adapt_line(&fix))
    } else {
        on_cluster(&fix, target)
    };
    Finding::forecast(code, message).evidence(subject).fix(fix)
}
