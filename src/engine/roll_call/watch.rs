//! Who was connected before the first restart, and the wait for them to come back.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Once;
use std::time::Duration;

use anyhow::Result;

use super::attendance::{Attendance, SETTLED_AFTER};
use super::outcome::{MissingApplication, Reconnections};
use super::roster;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::engine::{Plan, Step};
use crate::kube::objects::Metadata;
use crate::kube::target::Target;
use crate::live::applications::{Addresses, Applications, PodScan, Source, Wanted, Workload};
use crate::live::journal::SavedClients;
use crate::rabbitmq::traffic::{Part, QueueSelection, Traffic, TrafficQuery};
use crate::system::clock;
use crate::system::timestamp::Timestamp;
use crate::text::plurals::count;
use crate::ui::progress::Progress;

/// The limit for a client that may have no reason to reconnect yet.
const LIMIT_FOR_IDLE: Duration = Duration::from_secs(10);
const MIN_PAUSE: Duration = Duration::from_secs(1);

const QUERY: TrafficQuery<'_> = TrafficQuery {
    window: Duration::ZERO,
    queues: QueueSelection::Active,
    parts: &[Part::Connections, Part::Consumers, Part::Pending, Part::Presence],
};

pub(crate) struct RollCall {
    before: Attendance,
    /// From before a run that was interrupted.
    earlier: Option<Attendance>,
    /// Why `before` is missing a broker's clients, if it is.
    gap: Option<String>,
    /// Whether a broker has stopped since the last check.
    pub(super) is_due: bool,
    /// The result of the last check. Applications that were already missing then aren't waited for
    /// again.
    pub(super) last: Reconnections,
}

impl RollCall {
    /// Returns `None` if neither this plan nor an interrupted one disconnects any client.
    pub(crate) fn begin(
        context: &Context,
        plan: &Plan,
        saved: Option<SavedClients>,
    ) -> Option<Self> {
        let (applications, gap) = if plan.disconnects_clients() {
            ask_running(context, plan)
        } else {
            (Applications::default(), None)
        };
        let mut before = Attendance::new(applications, Timestamp(context.now().as_second()));

        // A broker that isn't ready has no clients, and isn't expected to respond.
        let expects_responses = plan.has_only_ready_pods() && !plan.starts_from_outage;
        let gap = if expects_responses { gap } else { None };
        if before.is_empty() && gap.is_none() && saved.is_none() {
            return None;
        }

        let omitted = saved.as_ref().map(|saved| saved.omitted).filter(|omitted| *omitted > 0);
        let earlier = saved.map(Attendance::restore);
        before.applications.addresses =
            find_pods(context, plan, &before.applications.traffic, &earlier);
        if before.needs_second_look() {
            let pause = Duration::from_secs(SETTLED_AFTER).min(plan.reconnect_limit(context));
            clock::interruptible_sleep(pause, &|| context.interrupted());
            if let (later, None) = ask_running(context, plan) {
                before.confirm(&later.traffic);
            }
        }

        let gap = gap.or_else(|| {
            Some(format!("the journal has no record of {}", count(omitted?, "client")))
        });
        Some(Self { before, earlier, gap, is_due: false, last: Reconnections::default() })
    }

    /// What a rerun needs if this run is interrupted.
    pub(crate) fn save(&self) -> Option<SavedClients> {
        let oldest = self.earlier.as_ref().unwrap_or(&self.before);
        (!oldest.is_empty()).then(|| oldest.save())
    }

    pub(crate) fn record_step(&mut self, plan: &Plan, step: &Step) {
        self.is_due |= step.closes_connections || plan.stops_broker_in(step);
    }

    /// The check at the end of a plan. Returns `None` if there is no broker left to reconnect to.
    pub(crate) fn finish(
        mut self,
        context: &Context,
        plan: &Plan,
        progress: &Progress,
    ) -> Option<Reconnections> {
        let began = context.now();
        progress.start_step("Waiting for applications to reconnect");

        // This is the last chance for the applications that weren't back yet.
        self.last.unconfirmed.retain(|absence| absence.delay.is_none());
        let mut reconnections = match self.wait(context, plan, progress) {
            Ok(reconnections) => reconnections?,
            Err(error) => Reconnections::unknown(format!("{error:#}")),
        };
        reconnections.unknown = reconnections.unknown.or(self.gap);

        if let Some(summary) = reconnections.summary() {
            progress.finish_step(&summary, context.now().duration_since(began).as_secs_f64());
        }
        Some(reconnections)
    }

    /// # Errors
    /// The user presses Ctrl-C.
    pub(super) fn wait(
        &mut self,
        context: &Context,
        plan: &Plan,
        progress: &Progress,
    ) -> Result<Option<Reconnections>> {
        let began = context.now();
        let limit = plan.reconnect_limit(context);
        let announcement = Once::new();

        let check = || {
            let mut reconnections = self.check(context, plan);
            context.stop_if_interrupted()?;

            // A scheduler would repeat a failed backup, and restart the brokers once more.
            if let Some(reconnections) = &mut reconnections {
                reconnections.only_warns = context.operation == Some(OperationKind::Backup);
            }

            let awaits_idle = context.now().duration_since(began).unsigned_abs() < LIMIT_FOR_IDLE;
            let is_awaited = reconnections.as_ref().is_some_and(|now| {
                has_new(&now.missing, &self.last.missing)
                    || now
                        .unconfirmed
                        .iter()
                        .any(|it| it.delay.is_some() && !self.last.lists(&it.name))
                    || (awaits_idle && has_new(&now.unconfirmed, &self.last.unconfirmed))
                    || (now.unknown.is_some()
                        && (!self.before.is_empty() || self.earlier.is_some()))
            });

            // Most applications are back within seconds, which isn't worth a line.
            if is_awaited && !awaits_idle {
                let message =
                    format!("Waiting up to {} s for applications to reconnect", limit.as_secs());
                announcement.call_once(|| progress.message(&message));
            }
            Ok(if is_awaited { Continue(reconnections) } else { Break(reconnections) })
        };

        // Listing all pods takes a while in a large cluster, so the pause scales with it.
        clock::poll(limit, |took| MIN_PAUSE.max(took), || context.stop_if_interrupted(), check)
    }

    fn check(&mut self, context: &Context, plan: &Plan) -> Option<Reconnections> {
        let Plan { target, names, .. } = plan;

        // Idle queues are included, to tell them apart from deleted ones.
        let query = TrafficQuery { queues: QueueSelection::All, ..QUERY };
        let (mut now, gap) =
            with_gap(Applications::ask_members(context, target, &names.pods, &query));
        self.note_work(&now);

        // As long as the same clients are there, it doesn't matter which pods have come or gone.
        let before = &self.before.applications;
        now.addresses = before.addresses.clone();
        let reconnections = self.compare(context, &now, target);
        let is_complete = reconnections.missing.is_empty() && reconnections.unconfirmed.is_empty();
        let are_known = Wanted::clients(&before.traffic).includes(&Wanted::clients(&now.traffic));
        if is_complete && are_known && !now.brokers.is_empty() {
            return Some(reconnections);
        }

        now.addresses =
            find_pods(context, plan, &now.traffic, self.earlier.iter().chain([&self.before]));
        if now.addresses.sees_less_than(&before.addresses) && !now.brokers.is_empty() {
            return Some(Reconnections::unknown("their pods could not be listed".to_owned()));
        }
        let exists = |pod| now.addresses.expects(&format!("{}/{pod}", target.namespace));
        if now.brokers.is_empty() && !names.pods.iter().any(exists) {
            return None;
        }

        // The missing applications may be connected to a broker that didn't respond.
        Some(gap.map_or_else(|| self.compare(context, &now, target), Reconnections::unknown))
    }

    fn compare(&self, context: &Context, now: &Applications, target: &Target) -> Reconnections {
        let time = Timestamp(context.now().as_second());
        let mut reconnections = roster::compare(&self.before, now, time, target);
        if let Some(earlier) = &self.earlier {
            reconnections.add_earlier(roster::compare(earlier, now, time, target));
        }
        reconnections
    }

    /// A worker that was idle at first may have taken a job by the time its broker stops.
    pub(super) fn note_work(&mut self, now: &Applications) {
        for attendance in self.earlier.iter_mut().chain([&mut self.before]) {
            attendance.note_work(&now.traffic);
        }
    }
}

/// Finds the brokers' pods, the clients' pods, and all pods of the workloads that attended earlier.
fn find_pods<'a>(
    context: &Context,
    plan: &Plan,
    traffic: &Traffic,
    attendances: impl IntoIterator<Item = &'a Attendance>,
) -> Addresses {
    let mut workloads = BTreeSet::new();
    for Attendance { applications, .. } in attendances {
        for id in applications.traffic.clients.keys() {
            if let Source::Pod { workload, .. } = applications.addresses.source(&id.address) {
                workloads.insert(workload);
            }
        }
    }

    let clients = Wanted::clients(traffic);
    let is_broker = |pod: &Metadata| {
        pod.namespace == plan.target.namespace && plan.names.pods.contains(&pod.name)
    };
    let found = PodScan::begin(&context.tools, &plan.target).find(&context.tools, |pod| {
        clients.matches(pod)
            || is_broker(&pod.metadata)
            || workloads.contains(&Workload::of_pod(&pod.metadata))
    });
    Addresses::new(&found)
}

pub(super) fn ask_running(context: &Context, plan: &Plan) -> (Applications, Option<String>) {
    let pods: Vec<String> = plan.running_pods.iter().map(|(pod, _)| pod.clone()).collect();
    with_gap(Applications::ask(context, &plan.target, &pods, &QUERY))
}

/// Returns the brokers' responses and, if they're incomplete, the reason.
fn with_gap(answers: Result<Applications>) -> (Applications, Option<String>) {
    match answers {
        Ok(applications) => {
            let failed = applications.failed.iter().find(|failed| failed.is_essential());
            let gap = failed.map(|failed| format!("`{}`: {}", failed.read, failed.reason));
            (applications, gap)
        }
        Err(error) => (Applications::default(), Some(format!("{error:#}"))),
    }
}

pub(super) fn has_new(absent: &[MissingApplication], known: &[MissingApplication]) -> bool {
    absent.iter().any(|absence| known.iter().all(|other| other.name != absence.name))
}
