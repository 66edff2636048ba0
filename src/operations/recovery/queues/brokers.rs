//! The repairs of brokers that run, but do not serve clients.

use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::queue_repair::Repair;
use crate::rabbitmq::serving::RaftRole;

/// Returns each repair with the name of its broker.
pub(super) fn repairs(answers: &[BrokerStatus]) -> Vec<(Repair, &str)> {
    let mut repairs = Vec::new();
    for answer in answers {
        let Some(serving) = &answer.serving else { continue };
        let is_down = |role| role == Some(RaftRole::Down);

        let needs = [
            (Repair::EndMaintenance, serving.in_maintenance),
            (Repair::OpenListeners, !serving.in_maintenance && !serving.closed_ports.is_empty()),
            (Repair::StartKhepri, answer.khepri == Some(true) && is_down(serving.metadata_store)),
            (Repair::ReloadMnesia, serving.unknown_queues > 0),
            (Repair::StartCoordinator, answer.has_streams && is_down(serving.stream_coordinator)),
        ];
        let needed = needs.into_iter().filter(|(_, is_needed)| *is_needed);
        repairs.extend(needed.map(|(repair, _)| (repair, answer.node.as_str())));
    }
    repairs
}
