//! State shared by the actions of a running plan.

use anyhow::Result;

use super::Plan;
use super::journal::Journals;
use super::lease::ReleaseLease;
use super::report::ExecutionReport;
use super::roll_call::watch::RollCall;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::kubectl;
use crate::kube::read::{Objects, Query};
use crate::live::journal::Journal;
use crate::rabbitmq::BrokerStatus;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::secret::SecretStore;
use crate::ui::progress::Progress;

/// The usual hint after a failure. Every plan picks up where an earlier run left off.
pub(crate) const CONTINUE: &str = "run the same command again to continue";

pub(crate) struct Execution<'a> {
    pub(crate) context: &'a Context,
    pub(crate) plan: &'a Plan,
    pub(crate) secrets: &'a mut SecretStore,
    pub(crate) progress: &'a Progress,
    pub(crate) lock: &'a ReleaseLease<'a>,
    pub(crate) journals: Journals<'a>,
    pub(crate) report: ExecutionReport,
    pub(super) roll_call: Option<RollCall>,
    /// Replaces the current step's result line if the step couldn't do everything that was planned.
    pub(crate) done_message: Option<String>,
    /// What the health check prefetched, in pod order. Any change discards it.
    pub(crate) statuses: Option<Vec<BrokerStatus>>,
}

impl Execution<'_> {
    /// The journal of the plan's own release, as this run last wrote it.
    pub(crate) fn journal(&self) -> Journal {
        self.journals.own()
    }

    /// Edits this release's journal.
    pub(crate) fn record(&mut self, release: &str, edit: &dyn Fn(&mut Journal)) -> Result<()> {
        let lock = self.lock;
        self.journals.edit(release, edit, &|| lock.confirm())
    }

    pub(crate) fn read(&self, query: &Query) -> Objects {
        self.context.tools.read(query)
    }

    /// Runs a command, and returns its output even if the command fails.
    pub(crate) fn run(&self, call: &CommandSpec) -> Result<CommandOutput> {
        self.context.tools.run_with_secrets(call, self.secrets)
    }

    /// Runs a command that must succeed. If an older Helm rejects it, retries with that version's
    /// syntax.
    pub(crate) fn require(&self, call: &CommandSpec) -> Result<CommandOutput> {
        let reply = self.run(call)?;
        if reply.success() {
            return Ok(reply);
        }
        self.context.stop_if_interrupted()?;

        if let Some(again) = helm::for_helm_3(call, &reply) {
            return self.require(&again);
        }
        if let Some(failure) = call.stdin.explain(&reply) {
            return Err(failure.into());
        }
        Err(kubectl::from_output(&call.name(), &reply).into())
    }
}

pub(crate) fn timed_out(text: impl Into<String>) -> Failure {
    Failure::new(ErrorKind::TimedOut, text).hint(CONTINUE)
}
