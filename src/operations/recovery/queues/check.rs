//! Counts messages, and waits until every queue has a leader. The broker's list of queues is not
//! enough for that: it shows the last known leader, even if the queue has none now.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use crate::diagnosis::catalog::discarded;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Action, wait};
use crate::error::{ErrorKind, Failure};
use crate::live::logs::{BrokerLog, LogReader};
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{self, Queue, QueueName, QueueOverview};
use crate::text::numbers::format_number;
use crate::text::plurals::{count, named};
use crate::text::{Text, mqctl};

/// How long to wait for leader elections. An election takes seconds, but querying many queues takes
/// longer.
const LIMIT: Duration = Duration::from_secs(120);

/// Counts queues and messages before the plan changes anything. If the broker doesn't respond, the
/// recovery continues without the counts.
pub(crate) fn count_queue_messages(pod: String) -> Action {
    Action::call(move |run| {
        let reply = run.run(&queues::list_with_counts(&run.plan.target, &pod))?;
        let before = queues::read(&reply).ok().map(QueueOverview::from);

        let message = match &before {
            Some(QueueOverview { queues, messages, .. }) => {
                format!("{}, {}", count(queues.len(), "queue"), count(*messages, "message"))
            }
            None => format!("could not list the queues on {pod}"),
        };
        run.progress.message(&message);

        run.report.output::<CountCheck>().before = before;
        Ok(())
    })
}

/// Polls one broker until every queue has a leader. On timeout, the error lists the queues that
/// don't.
pub(crate) fn wait_for_queue_leaders(first_pod: String) -> Action {
    Action::call(move |run| {
        let absent = &run.report.absent;
        let mut pods = std::iter::once(&first_pod).chain(&run.plan.names.pods);
        let pod = pods.find(|pod| !absent.contains(pod)).unwrap_or(&first_pod);
        let needs_absent = |queue: &&Queue| {
            let present = queue.members.iter().filter(|it| !absent.contains(&pod_of(it)));
            !queue.is_majority(present.count())
        };

        let list_queues = queues::list_with_counts(&run.plan.target, pod);
        let mut down: Vec<String> = Vec::new();
        let mut overview = QueueOverview::default();
        let elections = wait::until_clear(run, run.plan.short_timeout(LIMIT), || {
            let reply = run.run(&list_queues)?;
            let answer = match queues::read(&reply) {
                Ok(answer) => answer,
                Err(why) => return Ok(Err(format!("could not list the queues on `{pod}`: {why}"))),
            };
            down = answer.queues.iter().filter(needs_absent).map(Queue::title).collect();
            overview = answer.into();
            overview.leaderless.retain(|queue| !down.contains(queue));
            Ok(require_leaders(&overview))
        })?;
        elections.map_err(|reason| {
            Failure::new(ErrorKind::Failed, reason)
                .hint("run the same command again to repair the queues that are still down")
        })?;

        // Reading from a pod whose node is gone would hang.
        let mut present = run.plan.names.pods.clone();
        present.retain(|pod| !run.report.absent.contains(pod));
        let logs = LogReader::new(&run.context.tools, &run.plan.target).read_each(&present);
        let discarded = discarded_at_startup(run, &present, &logs);

        let counts = run.report.output::<CountCheck>();
        let state = if down.is_empty() {
            "each with a leader".to_owned()
        } else {
            format!("{} down", down.len())
        };
        let mut message = format!(
            "{}, {state}, {}",
            count(overview.queues.len(), "queue"),
            count(overview.messages, "message")
        );
        if let Some(before) = &counts.before {
            message.push_str(&format!(" ({} before)", count(before.messages, "message")));
        }
        run.progress.message(&message);

        counts.is_loss_confirmed = run.plan.impact().is_destructive();
        counts.down = down;
        counts.discarded = discarded;
        counts.is_log_unread = logs.iter().any(|log| log.failed.is_some());
        counts.after = Some(overview);
        Ok(counts.require_no_unplanned_loss()?)
    })
}

/// Describes the data that the brokers discarded at startup. After a full outage there is no earlier
/// count to compare with, so only their logs can show such a loss.
fn discarded_at_startup(
    run: &Execution<'_>,
    pods: &[String],
    logs: &[BrokerLog],
) -> BTreeSet<String> {
    let logs = pods.iter().zip(logs);
    let reports = logs.flat_map(|(pod, log)| discarded::reports(pod, &log.logs.current));
    let mut losses = discarded::losses(reports.collect(), run.plan.names.pods.len());

    // A broker that kept running may still have an old report in its log. Mnesia's have no time.
    let earliest = run.context.now().as_second() - discarded::REPORTED_FOR;
    losses.retain(|loss| stamp::time(&loss.problem.stamp).is_none_or(|time| time.0 > earliest));
    losses.iter().map(|loss| loss.found.cause()).collect()
}

fn require_leaders(overview: &QueueOverview) -> Result<(), String> {
    let leaderless = &overview.leaderless;
    if leaderless.is_empty() {
        return Ok(());
    }
    Err(format!("{} without a leader: {}", count(leaderless.len(), "queue"), quoted(leaderless)))
}

/// The queues and messages before and after a recovery. `before` is only known if a broker was
/// serving clients at the start.
#[derive(Default)]
pub(crate) struct CountCheck {
    pub(crate) before: Option<QueueOverview>,
    pub(crate) after: Option<QueueOverview>,
    /// The user confirmed a plan that deletes data, so unreplicated queues may be missing.
    pub(crate) is_loss_confirmed: bool,
    /// The queues that the survivors knew before they forgot the lost brokers.
    pub(crate) taken_over: Vec<QueueName>,
    /// Those that only the lost brokers had.
    pub(crate) emptied: Vec<QueueName>,
    /// Those among them that the plan's list left out.
    pub(crate) unannounced: Vec<QueueName>,
    /// The queues that need a broker that couldn't start.
    down: Vec<String>,
    /// What the brokers discarded at startup, according to their logs.
    discarded: BTreeSet<String>,
    /// At least one broker's log couldn't be read, so `discarded` may be incomplete.
    is_log_unread: bool,
}

impl CountCheck {
    /// Returns the queues that existed before the recovery and do not exist now.
    fn missing(&self) -> Vec<&String> {
        let (Some(before), Some(after)) = (&self.before, &self.after) else { return Vec::new() };
        before.queues.iter().filter(|queue| !after.queues.contains(queue)).collect()
    }

    /// Returns the queues that the survivors should have taken over, but no longer have.
    fn disappeared(&self) -> Vec<QueueName> {
        let Some(after) = &self.after else { return Vec::new() };
        let present: BTreeSet<&String> = after.queues.iter().collect();
        self.taken_over.iter().filter(|queue| !present.contains(&queue.title())).cloned().collect()
    }

    /// A recovery that leaves brokers out exits with 3 anyway, so a warning would go unnoticed.
    fn require_no_unplanned_loss(&self) -> Result<(), Failure> {
        let losses = [(&self.disappeared(), "disappeared"), (&self.unannounced, "came back empty")];
        let losses: Vec<String> = losses
            .iter()
            .filter(|(queues, _)| !queues.is_empty())
            .map(|(queues, fate)| format!("{} {fate}", list(queues)))
            .collect();
        if losses.is_empty() {
            return Ok(());
        }

        let message = format!("more was lost than the plan said: {}", losses.join("; "));
        Err(Failure::new(ErrorKind::Failed, message)
            .hint("clients are being served; keep any old volumes if you need those messages"))
    }
}

/// The queues and messages before and after a recovery.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Recovered<'a> {
    /// Null if no broker was serving clients at the start.
    before: Option<QueueTotals>,
    after: QueueTotals,
    /// The queues that no longer exist.
    missing: BTreeSet<String>,
    /// The queues that came back empty, because no surviving broker had a copy.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    emptied: &'a [QueueName],
    warnings: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct QueueTotals {
    queues: usize,
    messages: u64,
}

impl ReportSection for Recovered<'_> {
    const KEY: &'static str = "counted";
}

impl TaskOutput for CountCheck {
    fn section(&self) -> Option<Section> {
        let totals = |overview: &QueueOverview| QueueTotals {
            queues: overview.queues.len(),
            messages: overview.messages,
        };
        let mut missing: BTreeSet<String> = self.missing().into_iter().cloned().collect();
        missing.extend(self.disappeared().iter().map(QueueName::title));

        Some(Section::new(&Recovered {
            before: self.before.as_ref().map(totals),
            after: totals(self.after.as_ref()?),
            missing,
            emptied: &self.emptied,
            warnings: self.warnings(),
        }))
    }

    fn has_losses(&self) -> bool {
        let was_replicated =
            |queue| self.before.iter().any(|before| before.replicated.contains(queue));
        self.missing().into_iter().any(|queue| !self.is_loss_confirmed || was_replicated(queue))
    }

    fn hint(&self, profile: &str) -> Option<Text> {
        if !self.discarded.is_empty() {
            return Some(mqctl!["doctor", profile].comment("shows what RabbitMQ discarded"));
        }

        if self.has_losses() {
            let show_evidence = mqctl!["recover", profile, "--evidence-only", "-o", "json"];
            return Some(show_evidence.comment("shows the evidence from each broker"));
        }

        self.is_log_unread.then(|| mqctl!["doctor", profile].comment("checks the logs again"))
    }

    /// Warns about missing queues and messages. A lower count doesn't necessarily mean a loss,
    /// because clients may have consumed messages during the recovery.
    fn warnings(&self) -> Vec<String> {
        let mut warnings: Vec<String> = self.discarded.iter().cloned().collect();
        if self.is_log_unread {
            let warning = "could not check the logs for data that a broker discarded at startup";
            warnings.push(warning.to_owned());
        }
        if !self.down.is_empty() {
            let queues = count(self.down.len(), "queue");
            warnings.push(format!(
                "{queues} will be down until all brokers are back or given up: {}",
                quoted(&self.down)
            ));
        }
        if !self.emptied.is_empty() {
            let queues = count(self.emptied.len(), "queue");
            warnings.push(format!("{queues} came back empty: {}", list(&self.emptied)));
        }

        let (Some(before), Some(after)) = (&self.before, &self.after) else { return warnings };
        let missing = self.missing();
        if !missing.is_empty() {
            let expected = if self.has_losses() { "" } else { ", as expected for lost volumes" };
            warnings.push(format!(
                "{} of {} queues missing{expected}: {}",
                missing.len(),
                before.queues.len(),
                quoted(missing)
            ));
        }

        if after.messages < before.messages {
            let reason = if self.is_loss_confirmed {
                "the rest were in the discarded data or were consumed by clients"
            } else {
                "clients may have consumed the rest"
            };
            warnings.push(format!(
                "{} before, {} now: {reason}",
                count(before.messages, "message"),
                format_number(after.messages)
            ));
        }
        warnings
    }
}

fn quoted<'a>(queues: impl IntoIterator<Item = &'a String>) -> String {
    named(&queues.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>())
}

pub(crate) fn list(queues: &[QueueName]) -> String {
    named(&queues.iter().map(QueueName::to_string).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_of_missing_queues_and_messages() {
        let queues = |names: &[&str], messages: u64| {
            Some(QueueOverview {
                queues: names.iter().map(ToString::to_string).collect(),
                replicated: vec!["/ a".to_owned()],
                leaderless: Vec::new(),
                messages,
            })
        };
        let counted = |before, after| CountCheck { before, after, ..CountCheck::default() };
        let all = || queues(&["/ a", "/ b"], 9);

        let lacks = counted(all(), queues(&["/ a", "/ new"], 9));
        assert!(lacks.has_losses(), "a new queue does not replace it");
        assert_eq!(lacks.warnings(), ["1 of 2 queues missing: `/ b`"]);
        assert!(!CountCheck { is_loss_confirmed: true, ..lacks }.has_losses());

        let lacks_replicated = counted(all(), queues(&["/ b"], 9));
        assert!(CountCheck { is_loss_confirmed: true, ..lacks_replicated }.has_losses());

        let taken = counted(all(), queues(&["/ a", "/ b"], 2));
        assert!(!taken.has_losses() && taken.warnings().len() == 1);

        for equal in [counted(all(), all()), counted(None, all()), counted(all(), None)] {
            assert!(!equal.has_losses() && equal.warnings().is_empty());
        }
    }
}
