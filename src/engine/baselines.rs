//! Decides when the baselines for the data check and the roll call pass from one run to the next.

use super::Plan;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::live::journal::{Journal, SavedClients, SavedData};
use crate::system::timestamp::Timestamp;
use crate::ui::output;

/// After this many seconds, a difference says more about everyday work than about the change.
const MAX_AGE: u64 = 6 * 3600;

pub(super) fn is_outdated(time: Timestamp, now: jiff::Timestamp) -> bool {
    now.as_second().abs_diff(time.0) > MAX_AGE
}

#[derive(Default)]
pub(super) struct Baselines {
    pub(super) data: Option<SavedData>,
    pub(super) clients: Option<SavedClients>,
}

impl Baselines {
    /// Whether this operation should leave the same data and clients behind that it found.
    pub(super) fn apply_to(operation: Option<&OperationKind>) -> bool {
        use OperationKind::{Backup, Restart, RotateCookie, RotatePassword, SwitchChart};
        operation.is_some_and(|kind| {
            kind.deploys()
                || matches!(kind, Backup | Restart | RotateCookie | RotatePassword | SwitchChart)
        })
    }

    /// What an earlier run left for this plan to check, or to pass on.
    pub(super) fn left_for(plan: &Plan, operation: Option<&OperationKind>) -> Self {
        use OperationKind::{Delete, Recover, Start, Stop};
        let Some(journal) = journal_of(plan) else { return Self::default() };

        if Self::apply_to(operation) {
            Self { data: journal.data_before.clone(), clients: journal.clients_before.clone() }
        } else if matches!(operation, Some(Stop | Delete | Start | Recover)) {
            Self::from_shutdown(journal)
        } else {
            Self::default()
        }
    }

    /// What is still worth checking after an operation that doesn't check anything itself.
    pub(super) fn outlasting(plan: &Plan, operation: Option<&OperationKind>) -> Self {
        use OperationKind::{Migrate, Purge, Rebuild, Restore};
        let replaces_data = matches!(operation, Some(Migrate | Purge | Rebuild | Restore));

        match journal_of(plan) {
            Some(journal) if plan.running_pods.is_empty() && !replaces_data => {
                Self::from_shutdown(journal)
            }
            _ => Self::default(),
        }
    }

    fn from_shutdown(journal: &Journal) -> Self {
        Self { data: journal.data_at_shutdown().cloned(), clients: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.data.is_none() && self.clients.is_none()
    }

    pub(super) fn without_outdated(mut self, context: &Context) -> Self {
        // Nothing happens to the data of stopped brokers, however long they're down.
        let now = context.now();
        let outdated = Self {
            data: self
                .data
                .take_if(|saved| !saved.is_from_shutdown() && is_outdated(saved.time, now)),
            clients: self.clients.take_if(|saved| is_outdated(saved.time, now)),
        };

        if !outdated.is_empty() {
            output::print_warning(
                "an earlier change ended before its checks did, and it's too late to repeat them",
            );
        }
        self
    }
}

fn journal_of(plan: &Plan) -> Option<&Journal> {
    plan.lease.as_ref()?.journal.content()
}
