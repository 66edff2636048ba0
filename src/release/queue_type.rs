//! The default queue type with which the built-in chart created the volumes of a release.

use serde_json::Value;

use super::state::ClusterState;
use crate::kube::objects;

/// The value of the built-in chart.
pub(crate) const INITIAL_QUEUE_TYPE: &str = "initialQueueType";

/// The annotation of the volume claims. Claims without it were created with classic queues as the
/// default.
const ANNOTATION: &str = "mqctl/initial-queue-type";

impl ClusterState {
    /// Returns `classic` or `quorum`, or `None` if the release has neither a StatefulSet nor
    /// volumes. A rebuild keeps the type of the old volumes.
    pub(crate) fn initial_queue_type(&self) -> Option<&str> {
        if !self.has_existing_data() {
            let of_old_volumes = self.rebuild()?.queue_type?;
            return ["classic", "quorum"].into_iter().find(|kind| *kind == of_old_volumes);
        }

        if let Some(set) = &self.stateful_set {
            return Some(of_stateful_set(&set.manifest));
        }
        Some(self.claims.first()?.metadata.annotation(ANNOTATION).unwrap_or("classic"))
    }
}

/// The type that a StatefulSet records on its volumes.
pub(crate) fn of_stateful_set(set: &Value) -> &str {
    let claim_template = &set["spec"]["volumeClaimTemplates"][0];
    objects::annotation(claim_template, ANNOTATION).unwrap_or("classic")
}
