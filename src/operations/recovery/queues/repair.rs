//! Repairs queues, and reads afterwards whether they run. A failed repair does not stop the others.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use super::planner::QueueCheck;
use crate::chart::ResourceNames;
use crate::diagnosis::health::fetch::HealthQuery;
use crate::engine::execution::{CONTINUE, Execution};
use crate::engine::{ExpectedHealth, Plan, Step, Task, wait};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::queue_repair::{FailedRepair, Repair};
use crate::rabbitmq::queues;
use crate::system::units::named;

/// The time limit for elections, and for the stream coordinator, which tries to start a member
/// every ten seconds.
const LIMIT: Duration = Duration::from_secs(60);

/// Runs a repair of queues, and prints the queues for which it fails.
#[derive(Debug)]
pub(crate) struct RepairQueues {
    pub(crate) call: Call<Vec<FailedRepair>>,
    pub(crate) pod: String,
}

impl Task for RepairQueues {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.call.op(target, &self.pod)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let reply = run.require(&self.call.on(&run.plan.target, &self.pod))?;
        let failures = self.call.read(&reply).map_err(unknown_state)?;

        let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for failed in failures {
            by_reason.entry(failed.reason).or_default().push(format!("`{}`", failed.name));
        }
        for (reason, names) in by_reason {
            run.progress.message(&format!("failed for {}: {reason}", named(&names)));
        }
        Ok(())
    }
}

/// Asks a broker until no queue is left that a repair could help. Fails if queues or members still
/// do not run, or if their state is unknown.
#[derive(Debug)]
pub(crate) struct VerifyQueues(pub(crate) QueueCheck);

impl Task for VerifyQueues {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Self(check) = self;
        let pods = &run.plan.names.pods;
        let list_queues = queues::list(&run.plan.target, &pods[0]);

        let mut answer = Err(String::new());
        wait::poll(run, LIMIT.min(run.plan.timeout), || {
            let reply = run.run(&list_queues)?;
            answer = queues::read(&reply).and_then(|cluster| cluster.require_answers_of(pods));
            Ok(Some(answer.as_ref().is_ok_and(|cluster| !check.has_repairs(cluster))))
        })?;
        let cluster = answer.map_err(unknown_state)?;

        let headline = "the repairs did not cure everything";
        match check.failure(&cluster, ErrorKind::PartialFailure, headline) {
            Some(failure) => Err(failure.into()),
            None => Ok(()),
        }
    }
}

/// Gives brokers that have joined without data their members of the stream coordinator, the quorum
/// queues and the streams. Which repairs that takes is known only after they have joined.
#[derive(Debug)]
pub(crate) struct RestoreMembers {
    check: QueueCheck,
    expected: ExpectedHealth,
    /// The number of members that queues had before, by virtual host and name. All other queues
    /// get as many as they were declared with.
    sizes: BTreeMap<[String; 2], usize>,
}

impl RestoreMembers {
    pub(crate) fn step(
        release: &Release,
        state: &ClusterState,
        sizes: BTreeMap<[String; 2], usize>,
    ) -> Step {
        let check = QueueCheck::new(release, state);
        Step::changes("restore the members", "of quorum queues, streams and their coordinator")
            .action(Self { check, expected: ExpectedHealth::of(release), sizes })
            .done("members restored")
    }
}

impl Task for RestoreMembers {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Repair::Add.call("", &[]).within(LIMIT).op(target, &target.first_pod())]
    }

    /// Does not fail for what it cannot repair, because the check of the health follows.
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Plan { target, names, timeout, .. } = run.plan;
        let query = HealthQuery { expected: &self.expected, target, names, secrets: run.secrets };

        wait::poll(run, (2 * LIMIT).min(*timeout), || {
            let health = query.fetch(&run.context.tools)?;
            let reply = run.run(&queues::list(target, &target.first_pod()))?;
            let Ok(mut cluster) = queues::read(&reply) else { return Ok(Some(false)) };
            for queue in &mut cluster.queues {
                queue.size = self.sizes.get(&queue.names()).copied().unwrap_or(queue.size);
            }

            // The user has not agreed to any loss here.
            let mut repairs = self.check.repairs(&cluster, &health);
            repairs.retain(|_, subjects| subjects.losses.is_empty());
            for ((repair, broker), subjects) in &repairs {
                let RepairQueues { call, pod } = subjects.task(*repair, broker, target, *timeout);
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
