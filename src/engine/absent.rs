//! Lets a plan finish without the brokers that can't start, as long as enough others are ready.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::Plan;
use crate::text::printable::one_line;
use crate::text::{mqctl, text};
use crate::ui::page::Page;

/// When a plan may stop waiting for a broker.
#[derive(Clone, Debug)]
pub(crate) struct Tolerance {
    /// How many ready brokers it takes to serve clients.
    pub(crate) enough: usize,
    /// The pods that aren't worth waiting for in the first place, with the reason for each.
    pub(crate) known: BTreeMap<String, String>,
}

/// The pods that a run has stopped waiting for, with the reason for each.
#[derive(Default)]
pub(crate) struct AbsentBrokers(Mutex<BTreeMap<String, String>>);

impl AbsentBrokers {
    pub(super) fn known_to(plan: &Plan) -> Self {
        Self(Mutex::new(plan.tolerance.iter().flat_map(|it| it.known.clone()).collect()))
    }

    pub(super) fn reasons(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn contains(&self, pod: &str) -> bool {
        self.reasons().contains_key(pod)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.reasons().is_empty()
    }

    pub(super) fn page(&self, profile: &str) -> Page {
        let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (pod, reason) in self.reasons().clone() {
            by_reason.entry(one_line(&reason)).or_default().push(pod);
        }

        let mut page =
            Page::from(format!("{profile} is serving clients, but not with all brokers:"));
        for (reason, pods) in by_reason {
            page.fact(format!("  {}: ", pods.join(", ")), reason);
        }
        page.line(text!["To restore full redundancy later: ", mqctl!["recover", profile]]);
        page
    }
}
