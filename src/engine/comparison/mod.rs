//! Records a release's volumes, virtual hosts, durable queues and unconsumed messages before a
//! change, and checks them afterward.
//!
//! This is the backstop for failures that no guard anticipated. It's only useful if people trust
//! it, so anything that ordinary traffic can explain doesn't count as a loss.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::mpsc;
use std::time::Duration;

use super::report::ExecutionReport;
use super::{Impact, Plan};
use crate::context::Context;
use crate::system::clock;
use crate::ui::progress::Progress;
use activity::ClientActivity;
use differences::Differences;
use loss::Announced;
use snapshot::{Brokers, DataSnapshot};

pub(crate) use loss::Loss;
pub(super) use outcome::{Comparison, DataCheck};

mod activity;
mod differences;
mod loss;
mod outcome;
mod snapshot;

/// How long freshly booted brokers get to elect leaders and catch up.
const SETTLING: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_secs(1);

/// A release's data before a plan runs.
pub(super) struct DataBaseline<'a> {
    context: &'a Context,
    plan: &'a Plan,
    announced: Announced<'a>,
    before: DataSnapshot,
}

impl<'a> DataBaseline<'a> {
    /// Returns `None` if the plan can't cause an unannounced loss.
    pub(super) fn read(context: &'a Context, plan: &'a Plan) -> Option<Self> {
        // Non-destructive plans without a Lease only touch local files or mqctl's own objects.
        let changes_release = plan.ops().next().is_some()
            && (plan.lease_request().is_some() || plan.impact() == Impact::Destructive);
        let announced = Announced(plan.steps.iter().flat_map(|step| &step.losses).collect());
        if !changes_release || announced.has(&Loss::Everything) {
            return None;
        }

        let before = DataSnapshot::take(context, plan, None);
        let is_new = before.claims.as_ref().is_ok_and(Vec::is_empty)
            && matches!(before.brokers, Brokers::Down);
        (!is_new).then_some(Self { context, plan, announced, before })
    }

    /// Runs the steps and adds the comparison to their report, even if one of them fails.
    pub(super) fn compare_after(
        &self,
        progress: &Progress,
        run_steps: impl FnOnce() -> ExecutionReport,
    ) -> ExecutionReport {
        let (mut report, activity) = self.watch(run_steps);
        if self.context.interrupted() {
            return report;
        }

        let began = self.context.now();
        progress.start_step("Checking that no data is missing");
        report.comparison = self.compare(activity, report.failed.is_none());

        let intact = report.comparison.as_ref().filter(|comparison| !comparison.has_losses());
        if let Some(summary) = intact.and_then(Comparison::summary) {
            progress.finish_step(&summary, self.context.now().duration_since(began).as_secs_f64());
        }
        report
    }

    /// Records what clients do while the steps run.
    fn watch(
        &self,
        run_steps: impl FnOnce() -> ExecutionReport,
    ) -> (ExecutionReport, ClientActivity) {
        let Some(before) = self.before.contents().filter(|before| !before.queues.is_empty()) else {
            return (run_steps(), ClientActivity::default());
        };

        let (context, target) = (self.context, &self.plan.target);
        let mut activity = ClientActivity::starting_at(&before.activity);
        let report = std::thread::scope(|scope| {
            // Dropping the sender stops the thread, even if a step panics.
            let (_running, ended) = mpsc::channel::<()>();
            let activity = &mut activity;
            scope.spawn(move || activity.watch(context, target, before, &ended));
            run_steps()
        });
        (report, activity)
    }

    /// Rereads the release until the result is final. Returns `None` if the user presses Ctrl-C
    /// first.
    fn compare(&self, mut activity: ClientActivity, has_succeeded: bool) -> Option<Comparison> {
        let Self { context, plan, announced, before } = self;
        let limit = SETTLING.min(context.timeout_or(plan.timeout));

        let read_again = || {
            let after = DataSnapshot::take(context, plan, Some(before));
            context.stop_if_interrupted()?;
            if let Some(contents) = after.contents() {
                activity.add(&contents.activity);
            }
            let comparison =
                Differences { before, after: &after, announced, activity: &activity }.find();

            // A queue whose broker is down won't respond, no matter how long mqctl waits.
            let may_respond_soon =
                has_succeeded && after.is_ready && comparison.has_unresponsive_queues();
            let is_final = !comparison.may_be_lagging() && !may_respond_soon;
            Ok(if is_final { Break(comparison) } else { Continue(comparison) })
        };
        clock::poll(limit, |_| PAUSE, || context.stop_if_interrupted(), read_again).ok()
    }
}
