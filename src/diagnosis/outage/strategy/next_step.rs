//! The way forward from any outage. `doctor` and `recover` both get it from here.

use super::{Discard, Keep, Request, Strategy, StrategyOption, evaluate, recommended};
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::{Conclusion, Evidence};
use crate::live::state::ClusterState;
use crate::text::plurals::count;
use crate::text::{Command, mqctl};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextStep {
    /// mqctl may choose this strategy by itself.
    Recover(StrategyOption),
    /// The choice depends on volumes that a helper pod can read.
    ReadVolumes,
    /// This strategy trades data for availability, so only the user may choose it.
    Decide(StrategyOption),
    /// No broker can start until the cause is fixed. Failing that, a backup or a rebuild remains.
    FixCause,
}

impl NextStep {
    /// `options` must not depend on a broker that the user named. `can_read_more` is false once
    /// helper pods have had their chance.
    pub fn of(
        evidence: &Evidence,
        options: &[StrategyOption],
        can_read_more: bool,
        can_plan: impl Fn(&StrategyOption) -> bool,
    ) -> Self {
        if let Some(best) = recommended(options) {
            return Self::Recover(best.clone());
        }
        if can_read_more && !evidence.unread_volumes().is_empty() {
            return Self::ReadVolumes;
        }

        let force_boot = best_to_keep(evidence)
            .map(|pod| evaluate(Strategy::ForceBoot, evidence, Keep(&pod).into()));
        let replace = only_broken(evidence)
            .map(|pod| evaluate(Strategy::Replace, evidence, Discard(pod).into()));
        let give_up = options.iter().find(|option| option.strategy == Strategy::GiveUp).cloned();

        // After a force boot, the other brokers can still return with their messages.
        let mut candidates = [force_boot, replace, give_up].into_iter().flatten();
        candidates
            .find(|option| option.details.is_ok() && can_plan(option))
            .map_or(Self::FixCause, Self::Decide)
    }
}

/// The Mnesia broker whose metadata is most likely to be current, among those that can start.
pub(super) fn best_to_keep(evidence: &Evidence) -> Option<String> {
    let Conclusion::Mnesia(order) = &evidence.conclusion else {
        return evidence.held_after_partition().into_iter().next();
    };

    let unstartable = evidence.unstartable();
    let usable = evidence.pods_where(|node| {
        !unstartable.contains(&node.pod)
            && !node.is_unknown()
            && !node.is_blank()
            && !node.fails_by_itself()
    });
    order.rank.iter().find(|pod| usable.contains(pod)).cloned()
}

/// The only broker that is down, unless its replacement would be blocked in the same way.
fn only_broken(evidence: &Evidence) -> Option<&str> {
    let down: Vec<_> = evidence.nodes.iter().filter(|node| !node.runs).collect();
    match down[..] {
        [node] if node.absence != Some(Absence::Blocked) => Some(&node.pod),
        _ => None,
    }
}

impl StrategyOption {
    /// The broker that the user has to name in order to get this option.
    pub fn request(&self) -> Request<'_> {
        match (&self.details, self.strategy) {
            (Ok(details), Strategy::Replace) => Discard(&details.lost[0]).into(),
            (Ok(details), Strategy::ForceBoot | Strategy::GiveUp) => Keep(&details.first[0]).into(),
            _ => Request::Any,
        }
    }

    /// The command that runs this option. `name` is the profile's.
    pub fn command(&self, name: &str) -> Command {
        match self.request() {
            _ if self.can_wait => mqctl!["recover", name],
            Request::Keep(Keep(pod)) => mqctl!["force-boot", name, "--broker", pod],
            Request::Discard(Discard(pod)) => {
                mqctl!["recover", name, "--strategy", "replace", "--broker", pod]
            }
            Request::Any => mqctl!["recover", name, "--strategy", self.strategy.word()],
        }
    }
}

/// The command that brings back a release whose data is beyond reach, and what it loses.
pub(crate) fn last_resort(name: &str, state: &ClusterState) -> (Command, String) {
    let Some(backup) = &state.journal.last_backup else {
        let loss = "loses all messages, and imports the last saved definitions";
        return (mqctl!["rebuild", name], loss.to_owned());
    };

    let messages = count(backup.messages, "message");
    let loss = format!("restores {messages} from {}, and loses everything since", backup.time);
    (backup.restore_command(name), loss)
}
