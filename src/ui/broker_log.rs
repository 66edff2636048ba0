//! Picks the few of a broker's states that are worth a line when there's no terminal.

use std::collections::{BTreeMap, BTreeSet};

/// The life of one pod, in order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Milestone {
    #[default]
    Absent,
    Created,
    Starting,
    WaitingForPeers,
    Ready,
    Stopping,
}

pub(crate) struct BrokerUpdate<'a> {
    pub(crate) name: &'a str,
    pub(crate) uid: &'a str,
    pub(crate) state: String,
    pub(crate) tenths: u64,
    pub(crate) milestone: Milestone,
    /// Identifies each problem that `state` describes, without details that change on a retry.
    pub(crate) problems: Vec<String>,
}

/// What a run has printed so far. It outlasts waits and steps, and a new pod starts over.
#[derive(Default)]
pub(crate) struct BrokerLog {
    /// The furthest milestone and the known problems, by pod name and UID.
    pods: BTreeMap<(String, String), (Milestone, BTreeSet<String>)>,
    /// The brokers whose last line says that they aren't ready.
    unready: BTreeSet<String>,
}

impl BrokerLog {
    /// Returns the line to print, if the update has any news.
    pub(crate) fn record(&mut self, update: &BrokerUpdate<'_>) -> Option<String> {
        let BrokerUpdate { name, uid, milestone, .. } = *update;
        let (reached, problems) = self.pods.entry((name.to_owned(), uid.to_owned())).or_default();

        let has_advanced = milestone > *reached;
        let has_new_problem = update.problems.iter().any(|problem| !problems.contains(problem));
        if milestone == Milestone::Ready {
            self.unready.take(name)?;
        } else if has_advanced || has_new_problem {
            self.unready.insert(name.to_owned());
        } else {
            return None;
        }

        *reached = milestone.max(*reached);
        problems.extend(update.problems.iter().cloned());

        // Which phase a poll happens to catch only matters if something is wrong.
        Some(match milestone {
            Milestone::Created if !has_new_problem => format!("{name} created"),
            Milestone::Starting if !has_new_problem => format!("{name} starting"),
            _ => format!("{name} {}", update.state),
        })
    }
}
