//! Renders the upgrade forecast as text.

use std::collections::BTreeSet;

use super::{Change, Compatibility};
use crate::rabbitmq::habits::Effect;
use crate::rabbitmq::queues::QueueName;
use crate::text::numbers::format_number;
use crate::text::printable::one_line;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// How many queues a line lists without `-v`.
const LISTED: usize = 8;

impl Compatibility {
    pub(crate) fn page(&self) -> Page {
        let mut page = Page::new();
        page.labeled(Style::Label, "Path:", one_line(&self.path.join(" → ")));
        if let Some(offer) = &self.direct_way {
            page.fact("Or, ", offer);
        }

        if !self.blockers.is_empty() {
            page.blank();
            page.line(Style::Bad.text("Blockers"));
            for blocker in &self.blockers {
                page.line(text!["  ", &blocker.message]);
                page.fact("    fix: ", &blocker.fix);
            }
        }

        page.blank();
        if self.changes.iter().all(|change| change.effect != Effect::Refused) {
            page.line("No application is known to break.");
        }
        page.append(self.section(&Style::Bad.text("What will break"), Effect::Refused));
        page.append(self.section(&Style::Warning.text("What will change"), Effect::Changed));

        page.line(Style::Label.text("Not checked"));
        page.lines(self.unchecked.iter().map(|line| text!["  ", line]));
        page.indent(2)
    }

    fn section(&self, heading: &Text, effect: Effect) -> Page {
        let mut page = Page::new();
        for change in self.changes.iter().filter(|change| change.effect == effect) {
            if page.is_empty() {
                page.line(heading);
            }
            page.line(text!["  ", &change.message]);
            page.append(self.details(change).indent(4));
            page.blank();
        }
        page
    }

    fn details(&self, change: &Change) -> Page {
        let mut page = Page::new();
        let mut unattributed = change.queues.clone();

        for application in &change.applications {
            let mut line = format!("{}, user `{}`", application.name, one_line(&application.user));
            if !application.queues.is_empty() {
                line += &format!(": {}", self.list(&application.queues));
            }
            page.line(line);
            unattributed.retain(|queue| !application.queues.contains(queue));
        }

        if !unattributed.is_empty() {
            page.line(format!("queues not currently in use: {}", self.list(&unattributed)));
        }
        if !change.policies.is_empty() {
            page.line(format!("policies: {}", self.list(&change.policies)));
        }
        if page.is_empty() {
            page.line("an unknown client has done this since the brokers started");
        }
        page.fact("fix: ", &change.fix);
        page
    }

    fn list(&self, names: &BTreeSet<QueueName>) -> String {
        let shown = if self.is_verbose { names.len() } else { LISTED.min(names.len()) };
        let first: Vec<String> = names.iter().take(shown).map(ToString::to_string).collect();

        match names.len() - shown {
            0 => first.join(", "),
            more => format!("{} and {} more (see -v)", first.join(", "), format_number(more)),
        }
    }
}
