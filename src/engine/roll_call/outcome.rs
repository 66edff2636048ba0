//! The result of a roll call, in text and JSON.

use schemars::JsonSchema;
use serde::Serialize;

use crate::rabbitmq::queues::QueueName;
use crate::system::units::{count, named};
use crate::text::printable::one_line;
use crate::text::{Command, Style};
use crate::ui::page::Page;

/// Which applications have come back after brokers restarted.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Attendance {
    /// The number of applications that were connected before, and haven't ended since.
    pub(super) expected: usize,
    /// The applications that haven't come back. They make the exit code 5.
    pub(super) missing: Vec<Absence>,
    /// The applications that may only be idle, or may have finished their work.
    pub(super) unconfirmed: Vec<Absence>,
    /// Why some or all applications could not be checked.
    pub(super) unknown: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct Absence {
    /// Such as `Deployment shop/mailer`.
    pub(super) name: String,
    /// How many connections it has now.
    pub(super) connections: usize,
    /// The queues from which fewer of its pods consume than before.
    pub(super) stopped_consuming: Vec<QueueName>,
    /// The same for temporary queues, whose names may change.
    pub(super) stopped_subscribing: bool,
    pub(super) stopped_publishing: bool,
    /// Those of its queues that have no consumer at all now.
    pub(super) unattended_queues: Vec<UnattendedQueue>,
    /// Restarts the application. `None` if no controller would replace its pods.
    pub(super) fix: Option<Command>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct UnattendedQueue {
    #[serde(flatten)]
    pub(super) queue: QueueName,
    pub(super) messages: u64,
}

impl Attendance {
    pub(super) fn unknown(reason: String) -> Self {
        Self { unknown: Some(reason), ..Self::default() }
    }

    pub(crate) fn has_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    /// The line for a roll call in which nobody is missing.
    pub(super) fn summary(&self) -> Option<String> {
        match (self.back(), self.expected) {
            _ if self.has_missing() || self.unknown.is_some() => None,
            (0, _) => None,
            (1, 1) => Some("The application is back".to_owned()),
            (back, all) if back == all => Some(format!("All {all} applications are back")),
            (back, all) => Some(format!("{back} of {all} applications reconnected")),
        }
    }

    fn back(&self) -> usize {
        self.expected - self.missing.len() - self.unconfirmed.len()
    }

    /// Empty if everyone is back.
    pub(crate) fn page(&self) -> Page {
        let mut page = Page::new();
        if let Some(reason) = &self.unknown {
            let reason = one_line(reason);
            page.warning(format!("could not check whether all applications are back: {reason}"));
        }

        for absence in &self.unconfirmed {
            page.warning(format!(
                "{} {}; it may be idle, or have finished its work",
                absence.name,
                absence.symptom()
            ));
        }

        if self.has_missing() {
            let headline = match (self.missing.len(), self.expected) {
                (_, 1) => "the application did not come back".to_owned(),
                (missing, all) => format!("{missing} of {all} applications did not come back"),
            };
            page.labeled(Style::Bad, "error:", headline);
        }
        for absence in &self.missing {
            page.append(absence.page().indent(2));
        }
        page
    }
}

impl Absence {
    fn symptom(&self) -> String {
        let queues: Vec<String> = self.stopped_consuming.iter().map(ToString::to_string).collect();
        if self.connections == 0 {
            "hasn't reconnected".to_owned()
        } else if !queues.is_empty() {
            format!("has lost consumers of {}", named(&queues))
        } else if self.stopped_subscribing {
            "has lost consumers of temporary queues".to_owned()
        } else if self.stopped_publishing {
            "has publishers that haven't resumed".to_owned()
        } else {
            "has pods that haven't reconnected".to_owned()
        }
    }

    fn page(&self) -> Page {
        let mut page = Page::from(format!("{} {}", self.name, self.symptom()));
        for UnattendedQueue { queue, messages } in &self.unattended_queues {
            page.line(match messages {
                0 => format!("  {queue} has no consumer"),
                _ => format!(
                    "  {queue} has {} waiting, and no consumer",
                    count(*messages, "message")
                ),
            });
        }

        match &self.fix {
            Some(restart) => page.fact("  fix: ", restart.clone()),
            None => page.fact("  fix: ", "restart it"),
        }
        page
    }
}
