//! Runs one queue repair. A failed repair doesn't stop the others.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::{CONTINUE, Execution};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::queue_repair::{FailedRepair, Repair};
use crate::text::plurals::named;

/// How long to wait for elections and for the stream coordinator, which tries to start a member
/// every ten seconds.
pub(super) const LIMIT: Duration = Duration::from_secs(60);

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

pub(super) fn unknown_state(reason: String) -> Failure {
    Failure::new(ErrorKind::Unreachable, reason + "; the state of the queues is unknown")
        .hint(CONTINUE)
}
