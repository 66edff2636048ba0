//! The table of recovery strategies, each with its risk and duration, or with the reason for its refusal. Pure.

use super::evidence::{Evidence, NodeEvidence, Verdict};
use super::strategy::{StrategyOption, evaluate_all, recommended};
use crate::terminal::output::table;

/// Renders the allowed strategies with numbers, then the refused ones. With `folds`, the refused ones are only counted,
/// unless no strategy is allowed.
pub(crate) fn render(options: &[StrategyOption], folds: bool) -> Vec<String> {
    let best = recommended(options).map(|option| option.strategy);
    let (mut allowed, mut refused) = (Vec::new(), Vec::new());
    for option in options {
        if let Err(why) = &option.details {
            refused.push(vec!["-".to_owned(), option.title(), format!("refused: {why}")]);
        } else {
            let number = (allowed.len() + 1).to_string();
            let mark = if Some(option.strategy) == best { "recommended" } else { "" };
            allowed.push(vec![number, option.title(), option.risk.clone(), option.time(), mark.to_owned()]);
        }
    }
    if folds && best.is_some() && !refused.is_empty() {
        refused = vec![vec![format!("{} more refused; choose `explain` to see why", refused.len())]];
    }
    let mut lines = vec!["recovery strategies".to_owned()];
    lines.extend([table(&allowed), table(&refused)].concat().iter().map(|line| format!("  {line}")));
    lines
}

/// Returns a command, with its cost, if no strategy is allowed. It suggests a rebuild only if every volume was read and
/// is empty.
pub fn last_resort(name: &str, evidence: &Evidence) -> Option<String> {
    // `--node` is ignored: the refusal of one broker does not rule out a strategy.
    if evidence.healthy() || evaluate_all(evidence, None).iter().any(|option| option.details.is_ok()) {
        return None;
    }
    if evidence.verdict == Verdict::Mixed || evidence.without_metadata().next().is_some() {
        return Some(
            "mqctl explain METADATA-LOST   # if an upgrade to 4.3 was refused; copy the volumes first".to_owned(),
        );
    }
    let is_all_lost = evidence.nodes.iter().all(NodeEvidence::is_blank);
    is_all_lost.then(|| rebuild_hint(name))
}

/// Returns the command for a cluster that no strategy can start, with its cost.
pub(crate) fn rebuild_hint(name: &str) -> String {
    format!("mqctl rebuild {name}   # the last resort: loses all messages; imports the last backup")
}

/// The background that the user can read before choosing a strategy.
pub(crate) const EXPLANATION: &str = "\
On Mnesia, only the broker that stopped last is sure to have all queues and users. If brokers that saw each other run
start together, and none of them recorded that it stopped last, the one with the lowest name loads its own copy. This
copy may be old, and the others take it over. That is why the newest brokers start first, and the others join them.
On Khepri, a majority of the volumes boots by itself. The order does not matter.
A refused upgrade to 4.3 may have moved the metadata to Khepri already. Only `repair` restores it.
A force boot makes one broker load its own copy. Queues, users and messages that only others had are lost.";
