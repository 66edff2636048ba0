//! The state of a release during a rebuild.

use std::mem::{replace, take};

use super::{ClusterState, Existence};
use crate::live::journal::{Journal, Operation, Rebuild};

impl ClusterState {
    /// See [`crate::live::Live::take_release`].
    pub(crate) fn take_objects(&mut self, rebuild: &Rebuild, tag: &str) -> Self {
        // The plan that removes the old brokers has to name those that may be running elsewhere.
        let journal = Journal { recovery: self.journal.recovery.take(), ..Journal::default() };

        self.journal.operation = Some(Operation::Rebuild(rebuild.clone()));
        self.journal.forget_volumes();

        self.secret_annotations.booted = None;
        // New volumes work with any version.
        self.secret_annotations.tag.take_if(|old| old != tag);
        self.evidence = Existence::Missing;
        self.services.clear();

        Self {
            release: replace(&mut self.release, Existence::Missing),
            stateful_set: self.stateful_set.take(),
            pods: take(&mut self.pods),
            claims: take(&mut self.claims),
            journal,
            ..Self::default()
        }
    }
}
