//! The values of the built-in chart that cannot change once a release has data. The annotations of
//! its volume claims record them.

use std::collections::BTreeMap;

use serde_json::Value;

use super::ClusterState;

pub(crate) const INITIAL_QUEUE_TYPE: &str = "initialQueueType";
const NODE_NAMES: &str = "nodeNames";

type Annotations = BTreeMap<String, String>;

impl ClusterState {
    /// `None` if the release has neither a StatefulSet nor volumes, and gets none from a backup.
    pub(crate) fn volume_annotations(&self) -> Option<Annotations> {
        let mut annotations = match (&self.stateful_set, self.claims.first()) {
            (Some(set), _) => of_claim_template(&set.manifest),
            (None, Some(claim)) => claim.metadata.annotations.clone(),
            (None, None) => self.restored_annotations.clone()?,
        };
        annotations.retain(|key, _| key.starts_with("mqctl/"));
        Some(annotations)
    }

    /// Returns `classic` or `quorum`, or `None` for new volumes. A rebuild keeps the type of the
    /// old ones.
    pub(crate) fn initial_queue_type(&self) -> Option<&'static str> {
        if let Some(annotations) = self.volume_annotations() {
            return Some(queue_type(&annotations));
        }
        let of_old_volumes = self.journal.rebuild()?.queue_type.clone()?;
        ["classic", "quorum"].into_iter().find(|kind| *kind == of_old_volumes)
    }

    /// The keys and the values that the data of the release needs.
    pub(crate) fn volume_settings(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let queue_type = self.initial_queue_type().map(|kind| (INITIAL_QUEUE_TYPE, kind));
        let node_names = self.volume_annotations().map(|all| (NODE_NAMES, node_names(&all)));
        queue_type.into_iter().chain(node_names)
    }
}

/// The keys and the values that a StatefulSet records on its volumes.
pub(crate) fn of_stateful_set(set: &Value) -> [(&'static str, &'static str); 2] {
    let annotations = of_claim_template(set);
    [(INITIAL_QUEUE_TYPE, queue_type(&annotations)), (NODE_NAMES, node_names(&annotations))]
}

fn of_claim_template(set: &Value) -> Annotations {
    let annotations = &set["spec"]["volumeClaimTemplates"][0]["metadata"]["annotations"];
    serde_json::from_value(annotations.clone()).unwrap_or_default()
}

fn queue_type(annotations: &Annotations) -> &'static str {
    let recorded = annotations.get("mqctl/initial-queue-type");
    if recorded.is_some_and(|kind| kind == "quorum") { "quorum" } else { "classic" }
}

fn node_names(annotations: &Annotations) -> &'static str {
    if annotations.contains_key("mqctl/node-names") { "portable" } else { "full" }
}
