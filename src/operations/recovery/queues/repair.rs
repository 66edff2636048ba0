//! Repairs queues, then checks that they're running. A failed repair doesn't stop the others.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use super::planner::QueueCheck;
use crate::chart::ResourceNames;
use crate::diagnosis::health::fetch::HealthQuery;
use crate::engine::execution::{CONTINUE, Execution};
use crate::engine::{Action, ExpectedHealth, Plan, Step, Task, Verb, wait};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::queue_repair::{FailedRepair, Repair};
use crate::rabbitmq::{membership, queues};
use crate::text::plurals::named;

/// How long to wait for elections and for the stream coordinator, which tries to start a member
/// every ten seconds.
const LIMIT: Duration = Duration::from_secs(60);

/// Runs a queue repair and prints the queues it failed on.
#[derive(Debug)]
pub(crate) struct RepairQueues {
    pub(crate) repair: Repair,
    pub(crate) call: Call<Vec<FailedRepair>>,
    pub(crate) pod: String,
    /// The step's result line, to which the number of failures is added.
    pub(crate) result: String,
}

impl Task for RepairQueues {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let op = self.call.op(target, &self.pod);
        vec![if self.repair.may_restart_broker() { op.restarting(&[&self.pod]) } else { op }]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let reply = run.require(&self.call.on(&run.plan.target, &self.pod))?;
        let failures = self.call.read(&reply).map_err(unknown_state)?;
        if !failures.is_empty() {
            run.done_message = Some(format!("{} ({} failed)", self.result, failures.len()));
        }

        let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for failed in failures {
            by_reason.entry(failed.reason).or_default().push(format!("`{}`", failed.name));
        }
        for (reason, names) in by_reason {
            run.progress.message(&format!("Failed for {}: {reason}", named(&names)));
        }
        Ok(())
    }
}

/// Polls a broker until there's nothing left to repair. Fails if queues or members are still down,
/// or if their state is unknown.
pub(super) fn verify_repairs(check: QueueCheck) -> Action {
    Action::call(move |run| {
        let pods = &run.plan.names.pods;
        let list_queues = queues::list(&run.plan.target, &pods[0]);

        let mut answer = Err(String::new());
        wait::poll(run, run.plan.short_timeout(LIMIT), || {
            let reply = run.run(&list_queues)?;
            answer = queues::read(&reply).and_then(|cluster| cluster.require_responses_from(pods));
            Ok(Some(answer.as_ref().is_ok_and(|cluster| !check.has_repairs(cluster))))
        })?;
        let cluster = answer.map_err(unknown_state)?;

        let headline = "some problems remain after the repairs";
        match check.failure(&cluster, ErrorKind::PartialFailure, headline) {
            Some(failure) => Err(failure.into()),
            None => Ok(()),
        }
    })
}

/// Adds brokers that joined without data back to the stream coordinator, quorum queues and streams.
/// The necessary repairs aren't known until they've joined.
#[derive(Debug)]
pub(crate) struct RestoreMembers {
    check: QueueCheck,
    expected: ExpectedHealth,
}

impl RestoreMembers {
    pub(crate) fn step(release: &Release, state: &ClusterState) -> Step {
        let check = QueueCheck::new(release, state);
        Step::changes(
            Verb::RESTORE,
            "queue members",
            "for quorum queues, streams and the stream coordinator",
        )
        .action(Self { check, expected: ExpectedHealth::of(release) })
        .unless_absent(&release.names.pods)
    }
}

impl Task for RestoreMembers {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let pod = &target.first_pod();
        vec![
            membership::sizes_to_restore().op(target, pod),
            Repair::Add.call("", &[]).within(LIMIT).op(target, pod),
        ]
    }

    /// Ignores anything it can't repair, because a health check follows.
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Plan { target, names, timeout, .. } = run.plan;
        let query = HealthQuery { expected: &self.expected, target, names, secrets: run.secrets };

        wait::poll(run, (2 * LIMIT).min(*timeout), || {
            let health = query.fetch(&run.context.tools)?;
            let reply = run.run(&queues::list(target, &target.first_pod()))?;
            let Ok(mut cluster) = queues::read(&reply) else { return Ok(Some(false)) };

            let call = membership::sizes_to_restore();
            let reply = run.run(&call.on(target, &target.first_pod()))?;
            let Ok(sizes) = call.read(&reply).map(BTreeMap::from_iter) else {
                return Ok(Some(false));
            };
            for queue in &mut cluster.queues {
                queue.size = sizes.get(&queue.names()).copied().unwrap_or(queue.size);
            }

            // The user has not agreed to any loss here.
            let mut repairs = self.check.repairs(&cluster, &health);
            repairs.retain(|_, subjects| subjects.losses.is_empty());
            for ((repair, broker), subjects) in &repairs {
                let RepairQueues { call, pod, .. } =
                    subjects.task(*repair, broker, target, *timeout);
                run.run(&call.on(target, &pod))?;
            }
            Ok(Some(repairs.is_empty()))
        })?;
        Ok(())
    }
}

fn unknown_state(reason: String) -> Failure {
    Failure::new(ErrorKind::Unreachable, reason + "; the state of the queues is unknown")
        .hint(CONTINUE)
}
