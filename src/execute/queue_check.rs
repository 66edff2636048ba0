//! Counts messages, and waits until every queue has a leader. The broker's list of queues is not enough for that: it
//! shows the last known leader, even if the queue has none now.

use std::time::Duration;

use anyhow::Result;

use super::wait;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::{Execution, quoted, timed_out};
use crate::plan::Impact;
use crate::tools::rabbitmq::queues::{self, ClusterQueues, QueueOverview};
use crate::tools::units::{show_messages, show_queues};

/// The time limit for leader elections. An election takes seconds, but asking many queues takes longer.
const LIMIT: Duration = Duration::from_secs(120);

/// Counts the queues and messages on a broker that serves clients. If the broker does not answer, the recovery
/// continues without the numbers.
pub(super) fn count(run: &mut Execution<'_>, pod: &str) -> Result<()> {
    let reply = run.run(&queues::list_with_counts(&run.plan.target, pod))?;
    run.report.counted.before = queues::read(&reply).ok().map(QueueOverview::from);
    let text = match &run.report.counted.before {
        Some(queues) => format!("{}, {}", show_queues(queues.queues.len()), show_messages(queues.messages)),
        None => format!("{pod} did not report its queues"),
    };
    run.progress.message(&text);
    Ok(())
}

/// Asks one broker until every queue has a leader.
///
/// # Errors
/// Queues still have no leader at the time limit. The error names them.
pub(super) fn wait_for_leaders(run: &mut Execution<'_>, pod: &str) -> Result<()> {
    let question = queues::list_with_counts(&run.plan.target, pod);
    let mut overview = QueueOverview::default();
    let has_leaders = wait::poll(run, LIMIT.min(run.plan.timeout), || {
        let reply = run.run(&question)?;
        let Ok(answer) = queues::read(&reply) else { return Ok(Some(false)) };
        overview = answer.into();
        Ok(Some(overview.leaderless.is_empty()))
    })?;
    if !has_leaders {
        return Err(leaderless(pod, &overview).into());
    }
    let before =
        run.report.counted.before.as_ref().map(|before| format!("; before: {}", show_messages(before.messages)));
    let (queues, messages) = (show_queues(overview.queues.len()), show_messages(overview.messages));
    run.progress.message(&format!("{queues}, each with a leader, {messages}{}", before.unwrap_or_default()));
    run.report.counted.agreed = run.plan.impact() == Impact::Destructive;
    run.report.counted.after = Some(overview);
    Ok(())
}

/// Asks a broker until it can stop without costing a queue its majority. Members of a broker that has just restarted
/// need a moment.
///
/// # Errors
/// A queue still needs the broker at the time limit, or the queues are unknown.
pub(super) fn wait_for_majorities(
    run: &Execution<'_>,
    pod: &str,
    find_obstacle: fn(&ClusterQueues, &str) -> Option<String>,
) -> Result<()> {
    let question = queues::list(&run.plan.target, pod);
    let mut obstacle = None;
    wait::poll(run, LIMIT.min(run.plan.timeout), || {
        obstacle = match queues::read(&run.run(&question)?) {
            Ok(cluster) => find_obstacle(&cluster, pod),
            Err(reason) => Some(format!("`{pod}` did not report the queues: {reason}")),
        };
        Ok(Some(obstacle.is_none()))
    })?;
    obstacle.map_or(Ok(()), |text| Err(timed_out(text).into()))
}

fn leaderless(pod: &str, overview: &QueueOverview) -> Failure {
    let leaderless: Vec<&String> = overview.leaderless.iter().collect();
    let text = if leaderless.is_empty() {
        format!("`{pod}` did not report its queues")
    } else {
        format!("{} without a leader: {}", show_queues(leaderless.len()), quoted(&leaderless))
    };
    Failure::new(ExitCode::Failed, text).hint("run the same command again: it repairs queues that still do not run")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::execution::MessageCounts;

    #[test]
    fn warns_of_missing_queues_and_messages() {
        let queues = |names: &[&str], messages: u64| {
            Some(QueueOverview {
                queues: names.iter().map(ToString::to_string).collect(),
                leaderless: Vec::new(),
                messages,
            })
        };
        let counted = |before, after| MessageCounts { before, after, agreed: false };
        let all = || queues(&["/ a", "/ b"], 9);
        let lacks = counted(all(), queues(&["/ a", "/ new"], 9));
        assert!(lacks.has_unconfirmed_loss(), "a new queue does not replace it");
        assert_eq!(lacks.warnings(), ["1 of 2 queues missing: `/ b`"]);
        assert!(!MessageCounts { agreed: true, ..lacks }.has_unconfirmed_loss());
        let taken = counted(all(), queues(&["/ a", "/ b"], 2));
        assert!(!taken.has_unconfirmed_loss() && taken.warnings().len() == 1);
        for equal in [counted(all(), all()), counted(None, all()), counted(all(), None)] {
            assert!(!equal.has_unconfirmed_loss() && equal.warnings().is_empty());
        }
    }
}
