//! Contains the state that the steps of a running plan share, and the report of the run.

use std::fmt::{self, Display, Formatter};

use anyhow::Result;
use serde::Serialize;
use serde_json::{Value, json};

use crate::cluster::external_service::ExternalAddress;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::execute::lease::ReleaseLease;
use crate::plan::Plan;
use crate::terminal::progress::Progress;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::rabbitmq::queues::QueueOverview;
use crate::tools::secret::SecretStore;
use crate::tools::units::{named, show_messages, show_queues};
use crate::tools::{helm, kubectl};

/// The address of a release for clients outside the cluster, and whether mqctl could connect to it.
pub(crate) struct ReachableAddress {
    pub(crate) address: ExternalAddress,
    pub(crate) username: String,
    pub(crate) answers: bool,
}

impl Display for ReachableAddress {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "external address: {}", self.address.urls(&self.username).join("   "))
    }
}

/// The queues and messages before and after a recovery. `before` is only known if a broker served clients at the
/// beginning.
#[derive(Default)]
pub(crate) struct MessageCounts {
    pub(crate) before: Option<QueueOverview>,
    pub(crate) after: Option<QueueOverview>,
    /// The user confirmed a plan that deletes data, so missing queues are expected.
    pub(crate) agreed: bool,
}

impl MessageCounts {
    /// Returns `None` if nothing was counted after the recovery.
    pub(crate) fn to_json(&self) -> Option<Value> {
        let totals = |all: &QueueOverview| Totals { queues: all.queues.len(), messages: all.messages };
        let (before, after) = (self.before.as_ref().map(totals), totals(self.after.as_ref()?));
        Some(json!({"before": before, "after": after, "missing": self.missing(), "warnings": self.warnings()}))
    }

    /// Returns whether queues are missing although the user did not confirm such a loss.
    pub(crate) fn has_unconfirmed_loss(&self) -> bool {
        !self.agreed && !self.missing().is_empty()
    }

    /// Returns the queues that existed before the recovery and do not exist now.
    fn missing(&self) -> Vec<&String> {
        let (Some(before), Some(after)) = (&self.before, &self.after) else { return Vec::new() };
        before.queues.iter().filter(|queue| !after.queues.contains(queue)).collect()
    }

    /// Returns warnings about missing queues and messages. Fewer messages are not necessarily lost: a broker served
    /// clients at the beginning, and they may have consumed messages.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let (Some(before), Some(after)) = (&self.before, &self.after) else { return Vec::new() };
        let missing = self.missing();
        let mut warnings = Vec::new();
        if !missing.is_empty() {
            let agreed = if self.agreed { ", as expected for lost volumes" } else { "" };
            let (lost, all) = (missing.len(), before.queues.len());
            warnings.push(format!("{lost} of {all} queues missing{agreed}: {}", quoted(&missing)));
        }
        if after.messages < before.messages {
            let (then, now) = (show_messages(before.messages), after.messages);
            warnings.push(format!("{then} before, {now} now: clients may have consumed the others"));
        }
        warnings
    }
}

pub(crate) fn quoted(queues: &[&String]) -> String {
    named(&queues.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>())
}

/// The numbers of queues and of messages in a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Totals {
    pub(crate) queues: usize,
    pub(crate) messages: u64,
}

/// The totals of the old and of the new cluster of a migration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct BothTotals {
    pub(crate) old: Totals,
    pub(crate) new: Totals,
}

impl BothTotals {
    fn messages(self) -> u64 {
        self.old.messages + self.new.messages
    }
}

/// The queues and messages that a migration counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TransferResult {
    pub(crate) before: Option<BothTotals>,
    pub(crate) after: Option<BothTotals>,
    /// The messages in both clusters at the beginning. Messages that a shovel may be moving are left out, because they
    /// could be counted in both clusters.
    pub(crate) certain: u64,
    /// Queues of the old cluster that the new cluster does not have.
    pub(crate) missing: Vec<String>,
    /// Clients may have consumed messages during the migration.
    pub(crate) served: bool,
}

impl TransferResult {
    /// Returns whether queues are missing, or messages that no client can have consumed.
    pub(crate) fn has_losses(&self) -> bool {
        !self.missing.is_empty() || (self.fewer() && !self.served)
    }

    fn fewer(&self) -> bool {
        self.after.is_some_and(|after| after.messages() < self.certain)
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.missing.is_empty() {
            let queues = show_queues(self.missing.len());
            warnings.push(format!("{queues} missing in the new cluster: {}", named(&self.missing)));
        }
        if let Some(after) = self.after.filter(|_| self.fewer()) {
            let why = if self.served { ": clients may have consumed the others" } else { "" };
            warnings.push(format!("{} before, {} now{why}", show_messages(self.certain), after.messages()));
        }
        warnings
    }

    /// Returns `None` if nothing was counted.
    pub(crate) fn to_json(&self) -> Option<Value> {
        let before = self.before?;
        Some(json!({"before": before, "after": self.after, "missing": self.missing, "warnings": self.warnings()}))
    }
}

#[derive(Serialize)]
pub(crate) struct CompletedStep {
    pub(crate) title: String,
    pub(crate) seconds: f64,
}

/// The result of a run: the steps that are done, failed or not reached, and what they found.
#[derive(Default)]
pub(crate) struct ExecutionReport {
    pub(crate) done: Vec<CompletedStep>,
    /// Titles of the steps that were not reached.
    pub(crate) not_reached: Vec<String>,
    /// The address for clients outside the cluster, if a step waited for it.
    pub(crate) exposed: Option<ReachableAddress>,
    pub(crate) counted: MessageCounts,
    pub(crate) moved: TransferResult,
    /// What each helper pod has read, or why it could not.
    pub(crate) volumes: Vec<Result<String, String>>,
    /// The step that failed, and why.
    pub(crate) failed: Option<(String, anyhow::Error)>,
}

impl ExecutionReport {
    pub(crate) fn outcome(&self) -> ExitCode {
        match &self.failed {
            Some((_, error)) => error::outcome_of(error),
            None if self.counted.has_unconfirmed_loss() || self.moved.has_losses() => ExitCode::PartialFailure,
            None => ExitCode::Success,
        }
    }

    pub(crate) fn to_json(&self, plan: &Plan) -> Value {
        let failed = self.failed.as_ref().map(|(title, error)| {
            let code = error::error_code_of(error);
            json!({"title": title, "message": format!("{error:#}"), "code": code})
        });
        let mut report = json!({
            "apiVersion": "mqctl/v1", "kind": "Report", "target": plan.target, "verb": plan.verb,
            "outcome": self.outcome().meaning(), "exitCode": self.outcome().code(),
            "done": self.done, "failed": failed, "notReached": self.not_reached,
        });
        if let Some(exposed) = &self.exposed {
            report["exposed"] = exposed.address.to_json(&exposed.username);
            report["exposed"]["answers"] = json!(exposed.answers);
        }
        if let Some(counted) = self.counted.to_json() {
            report["counted"] = counted;
        }
        if let Some(moved) = self.moved.to_json() {
            report["moved"] = moved;
        }
        report
    }
}

/// The state that the actions of a running plan share.
pub(crate) struct Execution<'a> {
    pub(crate) context: &'a Context,
    pub(crate) plan: &'a Plan,
    pub(crate) secrets: &'a mut SecretStore,
    pub(crate) progress: &'a Progress,
    pub(crate) lock: &'a ReleaseLease<'a>,
    pub(crate) report: ExecutionReport,
    /// Replaces the completion message of the current step if the step could not do everything that was planned.
    pub(crate) done_message: Option<String>,
}

impl Execution<'_> {
    /// Runs a command, and returns its output even if the command fails.
    pub(crate) fn run(&self, call: &CommandSpec) -> Result<CommandOutput> {
        self.context.tools.run(call, self.secrets)
    }

    /// Runs a command.
    ///
    /// # Errors
    /// The command fails.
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
        let verb = call.args.iter().find(|word| VERBS.contains(&word.as_str())).map_or("", String::as_str);
        Err(kubectl::from_output(&format!("{} {verb}", call.program.name()), &reply).into())
    }
}

/// The hint after a failure: every plan continues where an earlier run has stopped.
pub(crate) const CONTINUE: &str = "run the same command again to continue";

/// Returns the error for a wait that has reached its time limit.
pub(crate) fn timed_out(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::TimedOut, text).hint(CONTINUE)
}

/// The subcommands of Helm and kubectl that name a failed call in its error message.
pub(crate) const VERBS: [&str; 13] = [
    "label",
    "upgrade",
    "uninstall",
    "rollback",
    "apply",
    "patch",
    "scale",
    "annotate",
    "delete",
    "replace",
    "get",
    "exec",
    "wait",
];
