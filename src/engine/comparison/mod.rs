//! Records a release's volumes, virtual hosts, durable queues and message counts before a
//! change, and checks them afterward.
//!
//! This is the backstop for failures that no guard anticipated. It's only useful if people trust
//! it, so anything that ordinary traffic can explain doesn't count as a loss.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::Plan;
use super::backlog::PlannedLosses;
use super::report::ExecutionReport;
use crate::context::Context;
use crate::live::journal::baselines::{SavedData, ShutdownStage};
use crate::rabbitmq::contents::{self, BrokerActivity, DurableQueue};
use crate::system::clock;
use crate::system::timestamp::Timestamp;
use crate::ui::progress::Progress;
use delays::Delays;
use differences::Differences;
use loss::Announced;
use reading::{Coverage, Reading};
use snapshot::{Brokers, DataSnapshot};

pub(crate) use loss::Loss;
use outcome::Comparison;

mod activity;
mod delays;
mod differences;
mod loss;
pub(super) mod outcome;
mod reading;
mod snapshot;

/// How long freshly booted brokers get to elect leaders and catch up.
const SETTLING: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_secs(1);

/// The pause between samples while queues hold messages.
const SHORT_PAUSE: Duration = Duration::from_secs(2);
/// Otherwise the samples only serve to explain queues that clients delete.
const LONG_PAUSE: Duration = Duration::from_secs(10);

/// A release's data before a plan runs.
pub(super) struct DataBaseline<'a> {
    context: &'a Context,
    plan: &'a Plan,
    announced: Announced<'a>,
    before: Reading,
    /// From before a shutdown, or a run that was interrupted.
    earlier: Option<Reading>,
    /// The brokers to ask for samples, in order.
    pods: Vec<String>,
    /// Whether the plan leaves the brokers down, so that the next start has to finish the check.
    shuts_down: bool,
}

impl<'a> DataBaseline<'a> {
    /// Returns `None` if the plan can't cause an unannounced loss.
    pub(super) fn read(
        context: &'a Context,
        plan: &'a Plan,
        saved: Option<SavedData>,
        shuts_down: bool,
    ) -> Option<Self> {
        // Non-destructive plans without a Lease only touch local files or mqctl's own objects.
        let changes_release = plan.ops().next().is_some()
            && !plan.only_reads_data
            && (plan.lease_request().is_some() || plan.impact().is_destructive());
        let announced = Announced(plan.steps.iter().flat_map(|step| &step.losses).collect());
        if !(changes_release || saved.is_some()) || announced.has(&Loss::Everything) {
            return None;
        }

        let mut before = DataSnapshot::take(context, plan, &[]);
        if plan.starts_from_outage && before.contents().is_none() {
            before.brokers = Brokers::Down;
        }
        let is_new = before.claims.as_ref().is_ok_and(Vec::is_empty) && before.is_down();
        if is_new && saved.is_none() {
            return None;
        }

        // A shutdown counts afresh, unless some of the brokers have already stopped, or the
        // last start was interrupted before it could report a loss.
        let mut earlier = saved.map(|saved| Reading::restore(saved, &before, context.now()));
        if shuts_down {
            earlier.take_if(|it| {
                let shows_loss = it.is_from_shutdown
                    && Differences::new(it, &before, &announced).find_after_shutdown().has_losses();
                !shows_loss && it.snapshot.responding_brokers() <= before.responding_brokers()
            });
        }

        let pods = before.contents().map_or(&plan.names.pods, |contents| &contents.pods).clone();
        let before =
            Reading { is_from_shutdown: shuts_down, ..Reading::new(before, context.now()) };
        let mut baseline = Self { context, plan, announced, before, earlier, pods, shuts_down };

        // It takes a second sample to learn the consumers' pace, and a broker may stop right away.
        if plan.disconnects_clients()
            && baseline.queues().any(|it| it.has_consumers && it.messages > Some(0))
        {
            clock::interruptible_sleep(PAUSE, &|| context.interrupted());
            baseline.sample();
        }
        Some(baseline)
    }

    /// What a rerun needs if this run is interrupted.
    pub(super) fn save(&self) -> Option<SavedData> {
        let now = self.context.now();
        let stage = ShutdownStage::InProgress(Timestamp(now.as_second()));
        self.reading_to_save().save(&self.announced, stage, now)
    }

    fn reading_to_save(&self) -> &Reading {
        let has_fresh_counts = self.before.snapshot.contents().is_some();
        match &self.earlier {
            // A shutdown has already dropped an earlier reading that it can do without.
            Some(earlier) if self.shuts_down => earlier,
            Some(earlier) if earlier.coverage != Coverage::Unwatched || !has_fresh_counts => {
                earlier
            }
            _ => &self.before,
        }
    }

    /// Runs the steps and adds the comparison to their report, even if one of them fails.
    pub(super) fn compare_after(
        &mut self,
        progress: &Progress,
        run_steps: impl FnOnce() -> ExecutionReport,
    ) -> ExecutionReport {
        let mut report = self.watch(run_steps);
        if self.context.interrupted() {
            return report;
        }

        let began = self.context.now();
        progress.start_step("Checking that no data is missing");
        report.comparison = self.compare(report.has_settled(), &report.planned_losses);

        // Right above an error, good news would only confuse, unless it's about a rollback. The JSON
        // report always has it.
        let shows_good_news =
            report.outcome().is_done() || (report.is_rolled_back && !report.has_losses());
        let intact = if shows_good_news { report.comparison.as_ref() } else { None };
        match intact.map(|it| (it.summary(), it.remark())) {
            Some((Some(summary), _)) => {
                let seconds = self.context.now().duration_since(began).as_secs_f64();
                progress.finish_step(&summary, seconds);
            }
            Some((None, Some(remark))) => progress.finish_unchecked(&remark),
            _ => {}
        }
        report
    }

    fn snapshots(&self) -> impl Iterator<Item = &DataSnapshot> {
        self.earlier.iter().chain([&self.before]).map(|reading| &reading.snapshot)
    }

    fn queues(&self) -> impl Iterator<Item = &DurableQueue> {
        self.snapshots().filter_map(DataSnapshot::contents).flat_map(|it| it.queues.values())
    }

    /// Records what clients do while the steps run.
    fn watch(&mut self, run_steps: impl FnOnce() -> ExecutionReport) -> ExecutionReport {
        let Some(longest) = self.queues().map(|queue| queue.messages).max() else {
            return run_steps();
        };
        let pause = if longest > Some(0) { SHORT_PAUSE } else { LONG_PAUSE };

        std::thread::scope(|scope| {
            // Dropping the sender stops the thread, even if a step panics.
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                    self.sample();
                }
            });
            run_steps()
        })
    }

    /// Any broker can report for the whole cluster. One that doesn't respond goes to the back of
    /// the line.
    fn sample(&mut self) {
        for _ in 0..self.pods.len() {
            let call = contents::sample_activity();
            let reply = self.context.tools.run(&call.on(&self.plan.target, &self.pods[0]));
            if let Ok(Ok(samples)) = reply.map(|reply| call.read(&reply)) {
                return self.add(&samples);
            }
            self.pods.rotate_left(1);
        }
    }

    fn add(&mut self, samples: &[BrokerActivity]) {
        for reading in self.earlier.iter_mut().chain([&mut self.before]) {
            reading.activity.add(samples, self.context.now());
        }
    }

    fn differences(
        &self,
        after: &DataSnapshot,
        has_succeeded: bool,
        planned: &PlannedLosses,
    ) -> Comparison {
        let since = |reading| Differences::new(reading, after, &self.announced);
        let delays = self.plan.prediction.as_ref().map(|prediction| Delays {
            targets: &prediction.delay_targets,
            at_risk: &planned.delay_queues,
        });
        let mut comparison = since(&self.before).with_delays(delays).find();
        comparison.planned = planned.clone();
        comparison.has_announced_losses = !self.announced.0.is_empty();

        let mut awaits_start = self.shuts_down;
        match &self.earlier {
            Some(_) if self.shuts_down => {}
            Some(earlier) if earlier.is_from_shutdown => {
                // After a failed start, the data may be on a broker that isn't back yet.
                let lacks_brokers =
                    after.responding_brokers() < earlier.snapshot.responding_brokers();
                if after.is_down() || (lacks_brokers && !has_succeeded) {
                    awaits_start = true;
                } else {
                    comparison.add_earlier(since(earlier).find_after_shutdown(), earlier);
                }
            }
            Some(earlier) => comparison.add_earlier(since(earlier).find(), earlier),
            None => {}
        }

        if awaits_start && !comparison.has_losses() {
            comparison.postponed = if after.is_down() {
                self.reading_to_save().save(
                    &self.announced,
                    ShutdownStage::Down,
                    self.context.now(),
                )
            } else {
                self.save()
            };
        }
        comparison
    }

    /// Rereads the release until the result is final. Returns `None` if the user presses Ctrl-C
    /// first.
    fn compare(&mut self, has_succeeded: bool, planned: &PlannedLosses) -> Option<Comparison> {
        let (context, plan) = (self.context, self.plan);
        let limit = SETTLING.min(context.timeout_or(plan.timeout));

        let read_again = || {
            let after = DataSnapshot::take(context, plan, &self.snapshots().collect::<Vec<_>>());
            context.stop_if_interrupted()?;
            if let Some(contents) = after.contents() {
                self.add(&contents.activity);
            }
            let comparison = self.differences(&after, has_succeeded, planned);

            // A queue whose broker is down won't respond, no matter how long mqctl waits.
            let may_respond_soon =
                has_succeeded && after.is_ready && comparison.has_unresponsive_queues();
            let is_final = !comparison.may_be_lagging() && !may_respond_soon;
            Ok(if is_final { Break(comparison) } else { Continue(comparison) })
        };
        clock::poll(limit, |_| PAUSE, || context.stop_if_interrupted(), read_again).ok()
    }
}
