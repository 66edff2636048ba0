//! The result of a roll call, in text and JSON.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use crate::rabbitmq::queues::QueueName;
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;
use crate::text::{Command, Style};
use crate::ui::page::Page;

/// Which applications reconnected after brokers restarted.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Reconnections {
    /// The number of applications that were connected before and haven't exited since.
    pub(super) expected: usize,
    /// The applications that didn't come back. If there are any, the exit code is 5, except after a
    /// backup.
    pub(super) missing: Vec<MissingApplication>,
    /// The applications that aren't back yet, may just be idle, or may have finished their work.
    pub(super) unconfirmed: Vec<MissingApplication>,
    /// Why some or all applications could not be checked.
    pub(super) unknown: Option<String>,
    #[serde(skip)]
    names: BTreeSet<String>,
    #[serde(skip)]
    pub(super) only_warns: bool,
}

/// Why an application may still come back on its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(tag = "reason", rename_all = "camelCase")]
pub(super) enum Delay {
    Starting,
    /// Kubernetes will restart it, in this many seconds if that is known.
    BackOff {
        seconds: Option<u64>,
    },
    /// It was holding an unacknowledged message.
    LongJob,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct MissingApplication {
    /// For example, `Deployment shop/mailer`.
    pub(super) name: String,
    /// How many connections it has now.
    pub(super) connections: usize,
    /// The queues that fewer of its pods are consuming from than before.
    pub(super) stopped_consuming: Vec<QueueName>,
    /// Whether fewer of its pods are consuming from temporary queues, whose names may change.
    pub(super) stopped_subscribing: bool,
    pub(super) stopped_publishing: bool,
    /// Its queues that now have no consumer at all.
    pub(super) queues_without_consumers: Vec<QueueWithoutConsumers>,
    pub(super) delay: Option<Delay>,
    /// A command that restarts the application. `None` if no controller would replace its pods,
    /// or if a restart isn't known to be safe.
    pub(super) fix: Option<Command>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct QueueWithoutConsumers {
    #[serde(flatten)]
    pub(super) queue: QueueName,
    pub(super) messages: u64,
}

impl Reconnections {
    pub(super) fn unknown(reason: String) -> Self {
        Self { unknown: Some(reason), ..Self::default() }
    }

    pub(super) fn expect(&mut self, name: String) {
        self.names.insert(name);
        self.expected = self.names.len();
    }

    /// Adds the result for the clients from before an interruption. It can't excuse anyone.
    pub(super) fn add_earlier(&mut self, earlier: Self) {
        for name in earlier.names {
            self.expect(name);
        }

        for absence in earlier.missing {
            self.unconfirmed.retain(|it| it.name != absence.name || it.delay.is_some());
            if !self.lists(&absence.name) {
                self.missing.push(absence);
            }
        }
        for absence in earlier.unconfirmed {
            if !self.lists(&absence.name) {
                self.unconfirmed.push(absence);
            }
        }
    }

    pub(super) fn lists(&self, name: &str) -> bool {
        self.missing.iter().chain(&self.unconfirmed).any(|absence| absence.name == name)
    }

    pub(crate) fn is_failure(&self) -> bool {
        self.has_missing() && !self.only_warns
    }

    fn has_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    /// The result line when nobody is missing.
    pub(super) fn summary(&self) -> Option<String> {
        match (self.back(), self.expected) {
            _ if self.has_missing() || self.unknown.is_some() => None,
            (0, _) => None,
            (1, 1) => Some("The application reconnected".to_owned()),
            (back, all) if back == all => Some(format!("All {all} applications reconnected")),
            (back, all) => Some(format!("{back} of {all} applications reconnected")),
        }
    }

    fn back(&self) -> usize {
        self.expected.saturating_sub(self.missing.len() + self.unconfirmed.len())
    }

    /// Empty if everyone is back.
    pub(crate) fn page(&self) -> Page {
        let mut page = Page::new();
        if let Some(reason) = &self.unknown {
            let reason = one_line(reason);
            page.warning(format!("could not check whether all applications reconnected: {reason}"));
        }

        for absence in &self.unconfirmed {
            let name = &absence.name;
            page.warning(match absence.delay {
                Some(delay) => format!("{name} isn't back yet; {}", delay.describe()),
                None => format!("{name} {}; it may be idle or finished", absence.symptom()),
            });
        }

        if self.has_missing() {
            let headline = match (self.missing.len(), self.expected) {
                (_, 1) => "the application did not come back".to_owned(),
                (missing, all) => format!("{missing} of {all} applications did not come back"),
            };
            if self.only_warns {
                page.warning(headline);
            } else {
                page.labeled(Style::Bad, "error:", headline);
            }
        }
        for absence in &self.missing {
            page.append(absence.page().indent(2));
        }
        page
    }
}

impl Delay {
    fn describe(self) -> String {
        match self {
            Self::Starting => "it's still starting".to_owned(),
            Self::BackOff { seconds: None } => "Kubernetes will restart it".to_owned(),
            Self::BackOff { seconds: Some(..60) } => {
                "Kubernetes will restart it within a minute".to_owned()
            }
            Self::BackOff { seconds: Some(seconds) } => {
                let minutes = count((seconds + 30) / 60, "minute");
                format!("Kubernetes will restart it in about {minutes}")
            }
            Self::LongJob => "it may still be working on a message".to_owned(),
        }
    }
}

impl MissingApplication {
    fn symptom(&self) -> String {
        let queues: Vec<String> = self.stopped_consuming.iter().map(ToString::to_string).collect();
        if self.connections == 0 {
            "hasn't reconnected".to_owned()
        } else if !queues.is_empty() {
            format!("has fewer consumers on {}", named(&queues))
        } else if self.stopped_subscribing {
            "has fewer consumers on temporary queues".to_owned()
        } else if self.stopped_publishing {
            "has publishers that haven't resumed".to_owned()
        } else {
            "has pods that haven't reconnected".to_owned()
        }
    }

    fn page(&self) -> Page {
        let mut page = Page::from(format!("{} {}", self.name, self.symptom()));
        for QueueWithoutConsumers { queue, messages } in &self.queues_without_consumers {
            page.line(match messages {
                0 => format!("  {queue} has no consumer"),
                _ => {
                    format!("  {queue} has {} waiting and no consumer", count(*messages, "message"))
                }
            });
        }

        match &self.fix {
            Some(restart) => page.fact("  fix: ", restart.clone()),
            None if self.delay == Some(Delay::LongJob) => {
                page.fact("  fix: ", "restart it once its other pods have finished their work");
            }
            None => page.fact("  fix: ", "restart it"),
        }
        page
    }
}
