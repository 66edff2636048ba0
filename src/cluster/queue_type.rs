//! The default queue type with which the built-in chart created the volumes of a release.

use super::ClusterState;

/// The annotation of the volume claims. Claims without it were created with classic queues as the default.
const ANNOTATION: &str = "mqctl/initial-queue-type";

impl ClusterState {
    /// Returns `classic` or `quorum`, or `None` if the release has neither a StatefulSet nor volumes. A rebuild
    /// keeps the type of the old volumes.
    pub(crate) fn initial_queue_type(&self) -> Option<&str> {
        if !self.has_existing_data() {
            let noted = self.rebuild()?.queue_type?;
            return ["classic", "quorum"].into_iter().find(|kind| *kind == noted);
        }
        let recorded = match &self.stateful_set {
            Some(set) => {
                set.manifest["spec"]["volumeClaimTemplates"][0]["metadata"]["annotations"][ANNOTATION].as_str()
            }
            None => self.claims.first()?.metadata.annotations.get(ANNOTATION).map(String::as_str),
        };
        Some(recorded.unwrap_or("classic"))
    }
}
