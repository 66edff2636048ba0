//! The rule for environment variables that Kubernetes doesn't expand.

use serde_json::json;

use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::lint::{first_forward_reference, forward_reference};
use crate::error::code::ErrorCode;
use crate::kube::objects::container::EnvVar;

/// Symptom: the broker's name or a setting contains a literal `$(POD_IP)`.
/// Cause: Kubernetes expands only the variables that come earlier in the list.
/// Source: Kubernetes documentation, Define Dependent Environment Variables; rancher issue 15178.
pub(super) fn unexpanded(snapshot: &Snapshot) -> Option<Finding> {
    let has_failed = |broker: &BrokerSnapshot| !broker.runs() && broker.pod.restarts > 0;
    let failed = snapshot.brokers_where(has_failed);
    if failed.is_empty() {
        return None;
    }

    let container = snapshot.template_container()?;
    let title = forward_reference(container)?;

    // Circular references have no valid order, hence the limit.
    let mut order: Vec<&EnvVar> = container.env.iter().collect();
    for _ in 0..order.len().pow(2) {
        let Some((user, needed)) = first_forward_reference(&order) else { break };
        order[user..=needed].rotate_right(1);
    }
    let names: Vec<_> = order.iter().map(|variable| json!({"name": variable.name})).collect();
    let pod = json!({"containers": [{"name": container.name, "$setElementOrder/env": names}]});

    let fix = if snapshot.target.has_operator {
        fixes::by_hand(snapshot, "define each variable before the ones that use it", None)
    } else {
        fixes::apply(snapshot, &[Change::Pod(pod)])
    };

    let finding = Finding::error(ErrorCode::NotReady, title)
        .subjects(failed.iter().map(|broker| broker.name()))
        .fix(fix);
    Some(finding)
}
