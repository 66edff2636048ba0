//! The table of recovery strategies, showing each one's risk and duration or why it was refused.

use std::collections::BTreeSet;

use super::{StrategyOption, evaluate_all, recommended};
use crate::diagnosis::evidence::{BrokerEvidence, Conclusion, Evidence};
use crate::text::{Style, Text, mqctl, text};
use crate::ui::page::{Page, Table};

const ABOUT_MNESIA: &str = "On Mnesia, only the broker that stopped last is sure to have every queue and\nuser. If \
     brokers that last saw each other running start together, and none\nrecorded that it \
     stopped last, the one whose name sorts first loads its own\ncopy. The others adopt that \
     copy even if it's stale. That's why the newest\nbrokers start first and the others join \
     them.\nA force boot makes one broker load its own copy. Any queues, users and\nmessages \
     that exist only on other brokers are lost.";

const ABOUT_KHEPRI: &str = "On Khepri, any majority of the volumes can boot, in any order.\nWithout a majority, one \
     broker has to continue alone, and anything that\nexists only on the others is lost.";

const ABOUT_REPAIR: &str = "A refused upgrade to 4.3 moved the metadata from Mnesia to Khepri.\nOnly `repair` can \
     restore it.";

/// Returns background information to help the user choose a strategy.
pub(crate) fn explanation(evidence: &Evidence) -> &'static str {
    if evidence.without_metadata().next().is_some() {
        ABOUT_REPAIR
    } else if evidence.may_involve_khepri() {
        ABOUT_KHEPRI
    } else {
        ABOUT_MNESIA
    }
}

/// Lists the allowed strategies, numbered.
pub(crate) fn allowed(options: &[StrategyOption]) -> Table {
    let best = recommended(options).map(|option| option.strategy);

    let mut rows: Vec<Vec<Text>> = Vec::new();
    for option in options.iter().filter(|option| option.details.is_ok()) {
        let mut row: Vec<Text> = vec![
            (rows.len() + 1).to_string().into(),
            option.title().into(),
            option.risk.as_str().into(),
            option.time().into(),
        ];
        if Some(option.strategy) == best {
            row.push(Style::Good.text("recommended"));
        }
        rows.push(row);
    }
    Table::new(rows).indent(2)
}

/// Gives each reason for a refusal once, with the strategies that it rules out.
pub(crate) fn refusals(options: &[StrategyOption]) -> Page {
    let mut page = Page::new();
    let mut seen = BTreeSet::new();
    for option in options {
        if let Err(why) = &option.details
            && seen.insert(why)
        {
            let alike = options.iter().filter(|other| other.details == option.details);
            let names = Text::join(alike.map(|other| other.strategy.word()), ", ");
            page.labeled(Style::Warning, "refused:", text![names, ": ", why]);
        }
    }
    page.indent(2)
}

/// Returns a fallback command and its cost if no strategy is allowed. Only suggests a rebuild if
/// every volume was read and found empty.
pub fn last_resort(name: &str, evidence: &Evidence) -> Option<Text> {
    // Ignore `--broker`, since a strategy that's refused for one broker may work for another.
    if evidence.healthy()
        || evaluate_all(evidence, None).iter().any(|option| option.details.is_ok())
    {
        return None;
    }

    if let Some(pod) = evidence.held_after_partition().first() {
        let force_boot = mqctl!["force-boot", name, "--broker", pod];
        return Some(
            force_boot.comment("keeps that side; name a running broker to keep the other"),
        );
    }

    if evidence.conclusion == Conclusion::Mixed || evidence.without_metadata().next().is_some() {
        let explain = mqctl!["explain", "METADATA-LOST"].offline();
        return Some(explain.comment("if an upgrade to 4.3 was refused; copy the volumes first"));
    }

    if evidence.damaged_files().next().is_some() {
        let explain = mqctl!["explain", "DAMAGED-DATA"].offline();
        return Some(explain.comment("your options if mqctl cannot repair the file"));
    }

    let is_all_lost = evidence.nodes.iter().all(BrokerEvidence::is_blank);
    is_all_lost.then(|| rebuild_hint(name))
}

/// Returns the command for a cluster that no strategy can start, with its cost.
pub(crate) fn rebuild_hint(name: &str) -> Text {
    mqctl!["rebuild", name].comment("last resort: loses all messages and imports the latest backup")
}
