//! Built-in chart values that can't change once a release has data. They're recorded as annotations
//! on its volume claims.

use std::collections::BTreeMap;

use serde_json::Value;

use super::ClusterState;
use crate::profile::Profile;

pub(crate) const INITIAL_QUEUE_TYPE: &str = "initialQueueType";
const NODE_NAMES: &str = "nodeNames";

type Annotations = BTreeMap<String, String>;

impl ClusterState {
    /// `None` if the release has no StatefulSet, no volumes, and no backup being restored.
    pub(crate) fn volume_annotations(&self) -> Option<Annotations> {
        let mut annotations = match (&self.stateful_set, self.claims.first()) {
            (Some(set), _) => claim_template_annotations(&set.manifest),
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
        let old_type = self.journal.rebuild()?.queue_type.clone()?;
        ["classic", "quorum"].into_iter().find(|kind| *kind == old_type)
    }

    /// The chart values that the release's data requires.
    pub(crate) fn volume_settings(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let queue_type = self.initial_queue_type().map(|kind| (INITIAL_QUEUE_TYPE, kind));
        let node_names = self.volume_annotations().map(|all| (NODE_NAMES, node_names(&all)));
        queue_type.into_iter().chain(node_names)
    }
}

impl Profile {
    /// What the chart would record on new volumes.
    pub(crate) fn claim_annotations(&self) -> Annotations {
        let value = |key: &str| self.builtin_text(&[key]);

        let mut annotations = Annotations::new();
        if value(INITIAL_QUEUE_TYPE).or(value("defaultQueueType")) == Some("quorum") {
            annotations.insert("mqctl/initial-queue-type".to_owned(), "quorum".to_owned());
        }
        if self.uses_embedded_chart() && !self.uses_operator() && value(NODE_NAMES) != Some("full")
        {
            annotations.insert("mqctl/node-names".to_owned(), "portable".to_owned());
        }
        annotations
    }
}

/// The chart values that a StatefulSet records on its volumes.
pub(crate) fn of_stateful_set(set: &Value) -> [(&'static str, &'static str); 2] {
    let annotations = claim_template_annotations(set);
    [(INITIAL_QUEUE_TYPE, queue_type(&annotations)), (NODE_NAMES, node_names(&annotations))]
}

fn claim_template_annotations(set: &Value) -> Annotations {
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
