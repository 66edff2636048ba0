//! The state of a release during a rebuild.

use std::mem::take;

use super::ClusterState;
use crate::kube::rebuild_note::RebuildNote;

impl ClusterState {
    /// The note of an unfinished rebuild.
    pub(crate) fn rebuild(&self) -> Option<RebuildNote> {
        RebuildNote::parse(self.secret_annotations.rebuild.as_deref()?)
    }

    /// Takes out the objects that a rebuild deletes. What remains is the state that its
    /// installation will find.
    pub(crate) fn take_release(&mut self, note: &RebuildNote, tag: &str) -> Self {
        self.secret_annotations.rebuild = Some(note.to_string());
        self.secret_annotations.booted = None;
        // New volumes take any version.
        self.secret_annotations.tag.take_if(|old| old != tag);
        self.evidence = None;
        self.services.clear();

        Self {
            release: self.release.take(),
            stateful_set: self.stateful_set.take(),
            pods: take(&mut self.pods),
            claims: take(&mut self.claims),
            ..Self::default()
        }
    }
}
