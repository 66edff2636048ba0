//! Repairs for brokers that are running but not serving clients.

use crate::diagnosis::health::fetch::HealthReport;
use crate::error::code::ErrorCode;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queue_repair::Repair;

/// Returns the repair and the broker name for each problem that can be repaired.
pub(super) fn repairs(health: &HealthReport) -> Vec<(Repair, &str)> {
    let mut repairs = Vec::new();
    for problem in &health.problems {
        for broker in health.answers.iter().filter(|it| problem.is_about(&pod_of(&it.node))) {
            let repair = match problem.code {
                ErrorCode::Maintenance => Repair::EndMaintenance,
                ErrorCode::Listener => Repair::OpenListeners,
                ErrorCode::MetadataStore if broker.khepri == Some(true) => Repair::StartKhepri,
                ErrorCode::MetadataStore => Repair::ReloadMnesia,
                ErrorCode::StreamCoordinator => Repair::StartCoordinator,
                _ => continue,
            };
            repairs.push((repair, broker.node.as_str()));
        }
    }
    repairs
}
