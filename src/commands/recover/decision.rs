//! Asks what mqctl can't know: whether a machine is off, or a broker will come back.

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::strategy::{Strategy, StrategyOption};
use crate::operations::recovery::fence::nodes_of;
use crate::operations::recovery::give_up::IF_ONLY_CUT_OFF;
use crate::operations::recovery::outage::Outage;
use crate::operations::recovery::selected_strategy::SelectedStrategy;
use crate::operations::recovery::selection::select_if_allowed;
use crate::operations::recovery::take_over::consequences;
use crate::operations::recovery::way_forward::find_cause;
use crate::text::{mqctl, text};
use crate::ui::page::{Page, Table};
use crate::ui::{output, prompt};

/// Offers the choice between waiting and this lossy option. Returns `None` if the user waits.
pub(super) fn ask(
    context: &Context,
    outage: &Outage,
    option: &StrategyOption,
) -> Result<Option<SelectedStrategy>> {
    let selected = select_if_allowed(context, outage, option)?;
    let lost = &selected.details.lost;
    let missing = outage.evidence().pods_where(|node| {
        (node.absence.is_some() || lost.contains(&node.pod)) && !node.is_given_up()
    });

    let mut outcomes = vec![
        ["If you wait".to_owned(), if_waiting(outage)],
        ["If you continue".to_owned(), if_continuing(outage, option, lost)],
    ];

    let cut_off = outage.cut_off_brokers(&selected);
    let nodes = nodes_of(cut_off.iter().filter(|broker| !broker.is_gone))
        .filter(|_| option.strategy == Strategy::GiveUp && outage.evidence().has_lost_node());

    let without = format!("continue without {}", missing.join(" and "));
    let (question, answers) = if let Some(nodes) = &nodes {
        outcomes
            .push(["If they're running".to_owned(), format!("The same, but {IF_ONLY_CUT_OFF}.")]);

        let answers = vec![
            "I don't know, so wait".to_owned(),
            format!("Yes, {without}"),
            "I don't know, but continue".to_owned(),
        ];
        (format!("Is the power off on {nodes}?"), answers)
    } else if missing.is_empty() {
        ("Can this wait?".to_owned(), vec!["Yes".to_owned(), format!("No, {}", option.title())])
    } else {
        let answers = vec!["Yes, or I'm not sure".to_owned(), format!("No, {without}")];
        (format!("Will {} come back?", missing.join(" or ")), answers)
    };

    let mut page = Page::new();
    page.table(Table::new(outcomes).indent(2));
    page.blank();
    output::print_status_always(page);

    let answer = prompt::select(&question, &answers)?;
    if answer == 0 {
        output::print_result(how_to_wait(context, outage));
        return Ok(None);
    }
    Ok(Some(SelectedStrategy { is_powered_off: nodes.is_some() && answer == 1, ..selected }))
}

fn if_waiting(outage: &Outage) -> String {
    let mut text = "Nothing changes and nothing is lost. mqctl shows what to fix.".to_owned();
    if outage.evidence().nodes.iter().any(|node| node.absence == Some(Absence::SilentNode)) {
        text += " Choose this if the volumes can move to other nodes.";
    }
    text
}

fn if_continuing(outage: &Outage, option: &StrategyOption, lost: &[String]) -> String {
    if option.strategy != Strategy::GiveUp {
        return format!("mqctl will {}. That {}.", option.title(), option.risk);
    }

    let mut sentences = consequences(outage.queues.as_ref(), lost);
    sentences.push("The newest queues and users may be lost".to_owned());
    sentences.push("No volume is deleted.".to_owned());
    sentences.join(". ")
}

fn how_to_wait(context: &Context, outage: &Outage) -> Page {
    let mut page = Page::from("Nothing was changed.");
    if let Some(cause) = find_cause(context, outage) {
        page.line(cause.title.as_str());
        page.append(cause.fix.page(&cause.risk).indent(2));
    }

    let recover = mqctl!["recover", outage.release.profile.name];
    page.line(text!["If the brokers don't come back, or you change your mind: ", recover]);
    page
}
