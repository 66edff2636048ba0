//! Has the brokers work on a recreation until it's done, or puts the queues back in service.

use std::time::Duration;

use anyhow::Result;

use super::obstacles;
use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure, failure_of, kind_of};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::operations::definitions::tasks::retry;
use crate::rabbitmq::recreation::{self, Delay, Goal, Origin, Outcome, Progress, Request};
use crate::rabbitmq::{broker, pod_of};
use crate::text::mqctl;
use crate::text::plurals::count;
use crate::text::printable::one_line;

/// With the pauses between them, these take about 15 seconds. Clients are kept out meanwhile, and
/// an alarm may only end once they're back.
const MAX_ATTEMPTS: u32 = 7;

#[derive(Debug)]
pub(super) struct Recreate {
    origin: Origin,
    requests: Vec<Request>,
    goal: Goal,
    /// Any of them can continue the work.
    pods: Vec<String>,
    /// An earlier run began the work.
    is_resumed: bool,
}

/// What went wrong so far.
#[derive(Default)]
struct Setbacks {
    failed_calls: usize,
    /// The attempts in a row that got nowhere, although all brokers were running.
    futile_attempts: u32,
}

impl Recreate {
    pub(super) fn new(live: &Live, origin: Origin, requests: Vec<Request>, goal: Goal) -> Self {
        let mut pods: Vec<String> = live.running().map(str::to_owned).collect();
        if pods.is_empty() {
            pods.push(live.target().first_pod());
        }
        Self { origin, requests, goal, pods, is_resumed: false }
    }

    pub(super) fn resuming(self) -> Self {
        Self { is_resumed: true, ..self }
    }

    /// Whether it closes the virtual hosts anew if the brokers have no record of earlier work.
    pub(super) fn can_start_over(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Waits up to `patience` for a broker that is down.
    fn reach(&self, run: &Execution<'_>, goal: Goal, patience: Duration) -> Result<Progress> {
        let mut setbacks = Setbacks::default();
        loop {
            let report = |text: &str| run.progress.message(text);
            let progress = retry(run.context, patience, &report, &mut || {
                run.context.tools.require_leases()?;
                self.attempt(run, goal, &mut setbacks)
            })?;

            if !matches!(progress, Progress::Working) {
                return Ok(progress);
            }
            setbacks.futile_attempts = 0;
        }
    }

    /// An error is transient if another attempt is worth it.
    fn attempt(
        &self,
        run: &Execution<'_>,
        goal: Goal,
        setbacks: &mut Setbacks,
    ) -> Result<Progress> {
        let requests = if goal == Goal::New { &self.requests[..] } else { &[] };
        let call = recreation::advance(self.origin, requests, goal);

        // Each call also tells the other brokers that mqctl is still there.
        let pod = &self.pods[setbacks.failed_calls % self.pods.len()];
        let reply = run.run(&call.on(&run.plan.target, pod))?;
        if !reply.success() {
            run.context.stop_if_interrupted()?;
            setbacks.failed_calls += 1;
        }

        let reason = match call.read(&reply) {
            Ok(Progress::Waiting { cause: Delay::Stopped, detail }) => {
                let message = describe(Delay::Stopped, &detail);
                return Err(Failure::new(ErrorKind::TimedOut, message).into());
            }
            Ok(Progress::Waiting { cause, detail }) => describe(cause, &detail),
            Ok(progress) => return Ok(progress),
            Err(reason) => match broker::failure(pod, &reply) {
                failure if failure.kind.is_transient() => return Err(failure.into()),
                _ => reason,
            },
        };

        setbacks.futile_attempts += 1;
        let has_hope = setbacks.futile_attempts < MAX_ATTEMPTS;
        Err(Failure::new(if has_hope { ErrorKind::TimedOut } else { ErrorKind::Failed }, reason)
            .into())
    }

    /// Tries to end the closure, and says in which state the failure has left the queues.
    fn give_up(&self, run: &mut Execution<'_>, error: &anyhow::Error) -> Failure {
        let abandon = mqctl!["abandon", run.plan.profile_name()].comment("goes back");
        if kind_of(error) == ErrorKind::Interrupted {
            return Failure::new(ErrorKind::Interrupted, "interrupted")
                .hint("run the same command again to finish; otherwise clients are kept out for about another minute")
                .hint(abandon);
        }

        let settled = self.reach(run, Goal::Whole, Duration::from_secs(5)).ok();
        let state = match settled {
            Some(Progress::Done(outcome)) if !outcome.is_unfinished => {
                run.report.set(Recount::of(&outcome));
                let message = format!(
                    "{error:#}; all messages are back in their queues, and clients can connect"
                );
                return Failure::new(kind_of(error), message)
                    .hint(mqctl!["doctor", run.plan.profile_name()]);
            }
            Some(_) => "clients can connect, but some messages are still in holding queues",
            None => "the brokers will try to let clients in again within a minute",
        };

        run.report.is_half_done = true;
        let code = failure_of(error).and_then(|it| it.code).unwrap_or(ErrorCode::Unfinished);
        Failure::new(kind_of(error), format!("{error:#}; {state}"))
            .code(code)
            .hint("run the same command again to finish")
            .hint(abandon)
    }

    fn summary(&self, outcome: &Outcome) -> String {
        if outcome.queues == 0 {
            return "The brokers had nothing left to do about the queues".to_owned();
        }

        let verb = match (self.goal, self.origin) {
            (Goal::Old, _) => "Restored",
            (_, Origin::Sync) => "Recreated",
            (_, Origin::ScaleDown) => "Moved",
        };
        let seconds = Duration::from_millis(outcome.closed_milliseconds).as_secs_f64();
        format!(
            "{verb} {} with {}; clients were kept out for {seconds:.1} s",
            count(outcome.queues, "queue"),
            count(outcome.messages, "message")
        )
    }
}

impl Task for Recreate {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![recreation::advance(self.origin, &self.requests, self.goal).op(target, &self.pods[0])]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        match self.reach(run, self.goal, run.plan.timeout) {
            Ok(Progress::Done(outcome)) => {
                run.done_message = Some(self.summary(&outcome));
                run.report
                    .set(Recount { was_interrupted: self.is_resumed, ..Recount::of(&outcome) });
                Ok(())
            }
            Ok(Progress::Refused { obstacles }) => {
                let headline = "the queues are as they were, and clients can connect";
                Err(obstacles::refusal(headline, &obstacles, run.plan.profile_name()).into())
            }
            Ok(Progress::Working | Progress::Waiting { .. }) => unreachable!("`reach` goes on"),
            Err(error) => Err(self.give_up(run, &error).into()),
        }
    }
}

fn describe(cause: Delay, detail: &str) -> String {
    let name = one_line(detail);
    match cause {
        Delay::Stopped => format!("`{}` is not running", pod_of(&name)),
        Delay::Alarm => "a memory or disk alarm is blocking all publishers".to_owned(),
        Delay::Full => format!("`{name}` has reached its length limit"),
        Delay::Withheld => format!("`{name}` has messages that it doesn't deliver"),
        Delay::Unconfirmed => format!("`{name}` did not confirm all messages"),
        Delay::Silent => format!("`{name}` is not responding"),
    }
}

/// How the queues' messages compare with their count from just after the clients left.
struct Recount {
    was_interrupted: bool,
    duplicates: u64,
    shortfalls: Vec<String>,
}

impl Recount {
    fn of(outcome: &Outcome) -> Self {
        let shortfalls = outcome.shortfalls.iter().map(|it| {
            format!(
                "{} has lost {} that expired, or that were transient when a broker restarted",
                it.queue,
                count(it.missing, "message")
            )
        });
        Self {
            was_interrupted: false,
            duplicates: outcome.duplicates,
            shortfalls: shortfalls.collect(),
        }
    }
}

impl TaskOutput for Recount {
    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.shortfalls.clone();
        if self.duplicates > 0 {
            let duplicates = count(self.duplicates, "message");
            warnings.push(format!("an interruption has duplicated {duplicates}"));
        } else if self.was_interrupted {
            let warning = "the interruption may have duplicated one batch of up to 1,000 messages";
            warnings.push(warning.to_owned());
        }
        warnings
    }

    fn has_losses(&self) -> bool {
        !self.shortfalls.is_empty()
    }
}
