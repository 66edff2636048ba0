//! The table of recovery strategies, each with its risk and duration, or with the reason for its
//! refusal.

use super::{StrategyOption, evaluate_all, recommended};
use crate::diagnosis::evidence::{BrokerEvidence, Conclusion, Evidence};
use crate::text::{Style, Text, mqctl, text};
use crate::ui::page::{Page, Table};

const ABOUT_MNESIA: &str = "\
    On Mnesia, only the broker that stopped last is sure to have all queues and users. \
    If brokers that saw each other run\n\
    start together, and none of them recorded that it stopped last, the one with the lowest name \
    loads its own copy. This\n\
    copy may be old, and the others take it over. \
    That is why the newest brokers start first, and the others join them.\n\
    A force boot makes one broker load its own copy. \
    Queues, users and messages that only others had are lost.";

const ABOUT_KHEPRI: &str = "\
    On Khepri, a majority of the volumes boots by itself. The order does not matter.\n\
    Without a majority, one broker must continue alone. What only the others had is lost.";

const ABOUT_REPAIR: &str = "\
    A refused upgrade to 4.3 has moved the metadata from Mnesia to Khepri. \
    Only `repair` restores it.";

/// Returns the background that the user can read before choosing a strategy.
pub(crate) fn explanation(evidence: &Evidence) -> &'static str {
    if evidence.without_metadata().next().is_some() {
        ABOUT_REPAIR
    } else if evidence.may_involve_khepri() {
        ABOUT_KHEPRI
    } else {
        ABOUT_MNESIA
    }
}

/// The allowed strategies with numbers, then the refused ones. With `folds_refused`, these are only
/// counted, unless no strategy is recommended.
pub(crate) fn page(options: &[StrategyOption], folds_refused: bool) -> Page {
    let best = recommended(options).map(|option| option.strategy);

    let mut allowed: Vec<Vec<Text>> = Vec::new();
    let mut refused: Vec<Vec<Text>> = Vec::new();
    for option in options {
        if let Err(why) = &option.details {
            let refusal = text![Style::Warning.text("refused:"), " ", why];
            refused.push(vec!["-".into(), option.title().into(), refusal]);
            continue;
        }

        let mut row: Vec<Text> = vec![
            (allowed.len() + 1).to_string().into(),
            option.title().into(),
            option.risk.as_str().into(),
            option.time().into(),
        ];
        if Some(option.strategy) == best {
            row.push(Style::Good.text("recommended"));
        }
        allowed.push(row);
    }

    let mut page = Page::new();
    page.line("recovery strategies");
    page.table(Table::new(allowed).indent(2));
    if folds_refused && best.is_some() && !refused.is_empty() {
        page.line(format!("  {} more refused; choose `explain` to see why", refused.len()));
    } else {
        page.table(Table::new(refused).indent(2));
    }
    page
}

/// Returns a command, with its cost, if no strategy is allowed. It suggests a rebuild only if every
/// volume was read and is empty.
pub fn last_resort(name: &str, evidence: &Evidence) -> Option<Text> {
    // `--broker` is ignored: the refusal of one broker does not rule out a strategy.
    if evidence.healthy()
        || evaluate_all(evidence, None).iter().any(|option| option.details.is_ok())
    {
        return None;
    }

    if evidence.conclusion == Conclusion::Mixed || evidence.without_metadata().next().is_some() {
        let explain = mqctl!["explain", "METADATA-LOST"].offline();
        return Some(explain.comment("if an upgrade to 4.3 was refused; copy the volumes first"));
    }

    if evidence.damaged_files().next().is_some() {
        let explain = mqctl!["explain", "DAMAGED-DATA"].offline();
        return Some(explain.comment("what is left if mqctl cannot repair the file"));
    }

    let is_all_lost = evidence.nodes.iter().all(BrokerEvidence::is_blank);
    is_all_lost.then(|| rebuild_hint(name))
}

/// Returns the command for a cluster that no strategy can start, with its cost.
pub(crate) fn rebuild_hint(name: &str) -> Text {
    mqctl!["rebuild", name].comment("the last resort: loses all messages; imports the last backup")
}
