//! Notes which applications use a release before brokers restart, and waits for them to come back.
//!
//! Ready brokers are only half of a restart. A client that doesn't reconnect leaves its queues
//! unattended, and nothing else will notice until they fill up.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Once;
use std::time::Duration;

use anyhow::Result;

use super::execution::{CONTINUE, Execution};
use super::{Plan, Step, Task};
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::applications::{Addresses, Applications};
use crate::rabbitmq::traffic::{Part, QueueSelection, TrafficQuery};
use crate::system::clock;
use crate::ui::progress::Progress;
use crate::ui::{output, prompt};
use outcome::Absence;

pub(crate) use outcome::Attendance;

mod outcome;
mod roster;

/// How long applications get to reconnect.
const LIMIT: Duration = Duration::from_secs(60);
/// The same for a client that may have no reason to reconnect yet.
const LIMIT_FOR_IDLE: Duration = Duration::from_secs(10);
const MIN_PAUSE: Duration = Duration::from_secs(1);

const QUERY: TrafficQuery<'_> = TrafficQuery {
    window: Duration::ZERO,
    queues: QueueSelection::Active,
    parts: &[Part::Connections, Part::Consumers, Part::Presence],
};

pub(crate) struct RollCall {
    before: Applications,
    /// Why `before` lacks the clients of a broker, if it does.
    gap: Option<String>,
    /// Whether a broker has stopped since the last check.
    is_due: bool,
    /// The result of the last check. Whoever was absent then has had their time already.
    last: Attendance,
}

impl RollCall {
    /// Returns `None` if the plan stops no broker, or no client is connected.
    pub(super) fn begin(context: &Context, plan: &Plan) -> Option<Self> {
        if !plan.stops_running_broker() {
            return None;
        }

        // A broker that isn't ready is expected not to answer, and has no clients.
        let pods: Vec<String> = plan.running_pods.iter().map(|(pod, _)| pod.clone()).collect();
        let (mut before, gap) = with_gap(Applications::ask(context, &plan.target, &pods, &QUERY));
        let gap = gap.filter(|_| plan.has_only_ready_pods());
        if before.traffic.clients.is_empty() && gap.is_none() {
            return None;
        }

        before.addresses = Addresses::fetch(context, &plan.target);
        Some(Self { before, gap, is_due: false, last: Attendance::default() })
    }

    pub(super) fn note_step(&mut self, plan: &Plan, step: &Step) {
        let ops = step.ops(&plan.target, &plan.names);
        self.is_due |= ops.iter().any(|op| plan.running_pods.iter().any(|(pod, _)| op.stops(pod)));
    }

    /// The check at the end of a plan. Returns `None` if the plan has left no broker to come back
    /// to.
    pub(super) fn finish(
        self,
        context: &Context,
        plan: &Plan,
        progress: &Progress,
    ) -> Option<Attendance> {
        let began = context.now();
        progress.start_step("Waiting for the applications to reconnect");
        let mut attendance = match self.wait(context, plan, progress) {
            Ok(attendance) => attendance?,
            Err(error) => Attendance::unknown(format!("{error:#}")),
        };
        attendance.unknown = attendance.unknown.or(self.gap);

        if let Some(summary) = attendance.summary() {
            progress.finish_step(&summary, context.now().duration_since(began).as_secs_f64());
        }
        Some(attendance)
    }

    /// # Errors
    /// The user presses Ctrl-C.
    fn wait(
        &self,
        context: &Context,
        plan: &Plan,
        progress: &Progress,
    ) -> Result<Option<Attendance>> {
        let began = context.now();
        let limit = LIMIT.min(context.timeout_or(LIMIT));
        let announcement = Once::new();

        let check = || {
            let attendance = self.check(context, plan);
            context.stop_if_interrupted()?;

            let awaits_idle = context.now().duration_since(began).unsigned_abs() < LIMIT_FOR_IDLE;
            let is_awaited = attendance.as_ref().is_some_and(|now| {
                has_new(&now.missing, &self.last.missing)
                    || (awaits_idle && has_new(&now.unconfirmed, &self.last.unconfirmed))
                    || (now.unknown.is_some() && !self.before.traffic.clients.is_empty())
            });

            // Most applications are back within seconds, which isn't worth a line.
            if is_awaited && !awaits_idle {
                let message = format!("waiting up to {} s for the applications", limit.as_secs());
                announcement.call_once(|| progress.message(&message));
            }
            Ok(if is_awaited { Continue(attendance) } else { Break(attendance) })
        };

        // In a large cluster it takes a while to list all pods, so the pause grows with that.
        clock::poll(limit, |took| MIN_PAUSE.max(took), || context.stop_if_interrupted(), check)
    }

    fn check(&self, context: &Context, plan: &Plan) -> Option<Attendance> {
        let (Plan { target, names, .. }, before) = (plan, &self.before);
        let (mut now, gap) =
            with_gap(Applications::ask_members(context, target, &names.pods, &QUERY));

        // As long as everyone is there, it doesn't matter which pods have come or gone.
        now.addresses = before.addresses.clone();
        let attendance = roster::compare(before, &now, target);
        let is_complete = attendance.missing.is_empty() && attendance.unconfirmed.is_empty();
        if is_complete && !now.brokers.is_empty() {
            return Some(attendance);
        }

        now.addresses = Addresses::fetch(context, target);
        if now.addresses.sees_less_than(&before.addresses) && !now.brokers.is_empty() {
            return Some(Attendance::unknown("their pods could not be listed".to_owned()));
        }
        let exists = |pod| now.addresses.expects(&format!("{}/{pod}", target.namespace));
        if now.brokers.is_empty() && !names.pods.iter().any(exists) {
            return None;
        }

        // The absent applications may be connected to a broker that hasn't answered.
        Some(gap.map_or_else(|| roster::compare(before, &now, target), Attendance::unknown))
    }
}

/// Returns what the brokers have answered, and why that is incomplete if it is.
fn with_gap(answers: Result<Applications>) -> (Applications, Option<String>) {
    match answers {
        Ok(applications) => {
            let failed = applications.failed.first();
            let gap = failed.map(|failed| format!("`{}`: {}", failed.read, failed.reason));
            (applications, gap)
        }
        Err(error) => (Applications::default(), Some(format!("{error:#}"))),
    }
}

fn has_new(absent: &[Absence], known: &[Absence]) -> bool {
    absent.iter().any(|absence| known.iter().all(|other| other.name != absence.name))
}

/// Checks the applications between two restarts, and asks a person at a terminal before it lets
/// the next broker stop. It does nothing before the first restart.
#[derive(Debug)]
pub(crate) struct CheckApplications;

impl Task for CheckApplications {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Some(roll_call) = run.roll_call.as_mut().filter(|roll_call| roll_call.is_due) else {
            return Ok(());
        };
        roll_call.is_due = false;
        let Some(attendance) = roll_call.wait(run.context, run.plan, run.progress)? else {
            return Ok(());
        };

        let has_news = has_new(&attendance.missing, &roll_call.last.missing);
        let page = attendance.page();
        roll_call.last = attendance;
        if !has_news {
            return Ok(());
        }

        run.progress.suspend(|| {
            output::print_status(page);
            if run.context.may_ask() && !prompt::agrees_midway("Go on with the next broker? [y/N]")
            {
                let message = "stopped, because not all applications have come back";
                return Err(Failure::new(ErrorKind::Declined, message).hint(CONTINUE).into());
            }
            Ok(())
        })
    }
}
