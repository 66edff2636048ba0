//! The state of a release during a rebuild.

use std::mem::{replace, take};

use super::{ClusterState, Existence};
use crate::kube::rebuild_note::RebuildNote;

impl ClusterState {
    /// The note of an unfinished rebuild.
    pub(crate) fn rebuild(&self) -> Option<RebuildNote> {
        RebuildNote::parse(self.secret_annotations.rebuild.as_deref()?)
    }

    /// See [`crate::release::live::Live::take_release`].
    pub(in crate::release) fn take_objects(&mut self, note: &RebuildNote, tag: &str) -> Self {
        self.secret_annotations.rebuild = Some(note.to_string());
        self.secret_annotations.booted = None;
        // New volumes take any version.
        self.secret_annotations.tag.take_if(|old| old != tag);
        self.evidence = Existence::Missing;
        self.services.clear();

        Self {
            release: replace(&mut self.release, Existence::Missing),
            stateful_set: self.stateful_set.take(),
            pods: take(&mut self.pods),
            claims: take(&mut self.claims),
            ..Self::default()
        }
    }
}
