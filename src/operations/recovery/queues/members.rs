//! Restores the queue members of brokers that have lost their data.

use std::collections::BTreeMap;

use anyhow::Result;

use super::planner::QueueCheck;
use super::repair::{LIMIT, RepairQueues};
use crate::chart::ResourceNames;
use crate::diagnosis::health::fetch::HealthQuery;
use crate::engine::execution::Execution;
use crate::engine::{ExpectedHealth, Plan, Step, Task, Verb, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::queue_repair::Repair;
use crate::rabbitmq::{membership, queues};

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

        wait::until_clear(run, (2 * LIMIT).min(*timeout), || {
            let health = query.fetch(&run.context.tools)?;
            let reply = run.run(&queues::list(target, &target.first_pod()))?;
            let mut cluster = match queues::read(&reply) {
                Ok(cluster) => cluster,
                Err(reason) => return Ok(Err(reason)),
            };

            let call = membership::sizes_to_restore();
            let reply = run.run(&call.on(target, &target.first_pod()))?;
            let sizes = match call.read(&reply) {
                Ok(sizes) => BTreeMap::from_iter(sizes),
                Err(reason) => return Ok(Err(reason)),
            };
            for queue in &mut cluster.queues {
                queue.size = sizes.get(&queue.names()).copied().unwrap_or(queue.size);
            }

            // The user has not agreed to any loss here.
            let mut repairs = self.check.repairs(&cluster, &health);
            repairs.retain(|_, subjects| subjects.losses.is_empty());
            if repairs.is_empty() {
                return Ok(Ok(()));
            }

            let mut obstacle = "some queues still lack members".to_owned();
            for ((repair, broker), subjects) in &repairs {
                let RepairQueues { call, pod, .. } =
                    subjects.task(*repair, broker, target, *timeout);
                if let Err(reason) = call.read(&run.run(&call.on(target, &pod))?) {
                    obstacle = reason;
                }
            }
            Ok(Err(obstacle))
        })
        .map(drop)
    }
}
