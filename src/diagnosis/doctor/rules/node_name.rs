//! The rule for a broker in a Deployment, whose node name changes with its pod.

use crate::diagnosis::doctor::fixes::{self, hostname};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::profile::discovered::NodeName;
use crate::ui::output::format_bytes;

/// Symptom: the broker starts empty after each rollout or eviction, although it has a volume.
/// Cause: RabbitMQ names its data directory after the node, and the node after the pod.
/// Source: RabbitMQ documentation, Clustering Guide, "Node Names"; seen with 4.0.5.
pub(super) fn changing(snapshot: &Snapshot) -> Option<Finding> {
    const TITLE: &str = "the broker is named after its pod, so it starts empty in every new pod";

    let live = snapshot.profile.unmanaged()?;
    let pod = live.pod_of_deployment.as_deref()?;
    if live.node_name == NodeName::Variable {
        let migrate = snapshot.profile.side_by_side();
        let finding = Finding::warning(ErrorCode::NodeName, TITLE)
            .subjects([pod])
            .evidence("RABBITMQ_NODENAME contains the pod's name or IP address")
            .fix(Fix::operation(migrate).note("moves its messages to a broker with a stable name"));
        return Some(finding);
    }

    let remedy = fixes::apply(snapshot, &[hostname::change(snapshot)?]);
    let finding = match hostname::left_behind(snapshot) {
        Some(data) => {
            let title = format!(
                "{pod} is ignoring {} of queues and messages because the broker is named \
                 after its pod",
                format_bytes(data.bytes)
            );
            let earlier = hostname::host_of(data)?;
            Finding::error(ErrorCode::NodeName, title)
                .evidence(format!("the data on its volume belongs to an earlier pod, {earlier}"))
        }
        None => Finding::warning(ErrorCode::NodeName, TITLE)
            .evidence("RabbitMQ locates its data by hostname, and the Deployment doesn't set one"),
    };
    Some(finding.subjects([pod]).fix(remedy))
}
