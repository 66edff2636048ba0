//! The result of a run: which steps completed, failed or never started, and what their tasks found.

use std::any::Any;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use super::absent::AbsentBrokers;
use super::backlog::PlannedLosses;
use super::comparison::outcome::{Comparison, DataCheck};
use super::roll_call::outcome::Reconnections;
use super::{Plan, StepId};
use crate::error;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::text::{Text, text};
use crate::ui::page::Page;

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent outcome")]
pub(crate) struct ExecutionReport {
    pub(crate) done: Vec<CompletedStep>,
    /// Titles of the steps that were not reached.
    pub(crate) not_reached: Vec<String>,
    /// The title of the step that failed, and why.
    pub(crate) failed: Option<(String, anyhow::Error)>,
    /// The steps that an earlier one has made unnecessary.
    pub(crate) skipped: Vec<StepId>,
    pub(crate) absent: AbsentBrokers,
    /// Whether the run has a rollout paused.
    pub(crate) is_paused: bool,
    /// The failed step left something that only a rerun cleans up.
    pub(crate) is_half_done: bool,
    /// Publishers were already blocked when the rollout began.
    pub(crate) had_alarm: bool,
    /// The alarms that were on at the very end of a run that restarted brokers.
    pub(super) alarms: Vec<String>,
    pub(super) is_rolled_back: bool,
    /// How to go on despite the failure, if the user may want to.
    pub(crate) way_to_insist: Option<Text>,
    pub(super) outputs: Vec<Box<dyn TaskOutput>>,
    pub(super) planned_losses: PlannedLosses,
    /// The data after the plan, compared with the data before it.
    pub(super) comparison: Option<Comparison>,
    pub(super) reconnections: Option<Reconnections>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct CompletedStep {
    pub(crate) title: String,
    pub(crate) seconds: f64,
}

/// What a command did.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Report", rename_all = "camelCase")]
pub(crate) struct ReportDocument<'a> {
    target: &'a Target,
    /// The command that ran.
    command: &'static str,
    /// The name of the exit code, such as `Success` or `TimedOut`.
    outcome: String,
    exit_code: u8,
    done: &'a [CompletedStep],
    failed: Option<FailedStep<'a>>,
    /// The titles of the steps that didn't start.
    not_reached: &'a [String],
    /// The pods that a recovery went on without, with the reason for each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    absent: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    comparison: Option<DataCheck<'a>>,
    /// Only present if clients were disconnected, as by a broker's restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    applications: Option<&'a Reconnections>,
    /// What the command prints on success, such as which applications to restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    next_steps: Vec<&'a Text>,
    #[serde(flatten)]
    #[schemars(skip)]
    sections: BTreeMap<&'static str, Value>,
}

#[derive(Serialize, JsonSchema)]
struct FailedStep<'a> {
    title: &'a str,
    message: String,
    code: Option<ErrorCode>,
}

/// A field that only some commands add to the JSON report. New ones must also be listed in
/// `app::output_schema`.
pub(crate) trait ReportSection: Serialize + JsonSchema {
    const KEY: &'static str;
}

/// Any [`ReportSection`] with its key.
pub(crate) struct Section(&'static str, pub(crate) Value);

impl Section {
    pub(crate) fn new<S: ReportSection>(section: &S) -> Self {
        Self(S::KEY, json!(section))
    }
}

/// What a task found, for later tasks and for the user. A report holds at most one of each type.
pub(crate) trait TaskOutput: Any + Send {
    /// The output's part of the JSON report, if it has one.
    fn section(&self) -> Option<Section> {
        None
    }

    /// Printed to stdout after all steps succeed.
    fn result(&self) -> Option<Page> {
        None
    }

    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// A command that helps with the warnings.
    fn hint(&self, _profile: &str) -> Option<Text> {
        None
    }

    /// Whether messages or queues were lost without the user's consent, which makes the run a
    /// partial failure.
    fn has_losses(&self) -> bool {
        false
    }

    /// Whether the run left out a part of what it was asked to do, without losing anything.
    fn is_partial(&self) -> bool {
        false
    }
}

impl ExecutionReport {
    /// The output of this type, which is empty until a task fills it.
    pub(crate) fn output<T: TaskOutput + Default>(&mut self) -> &mut T {
        if !self.outputs.iter().any(|output| is::<T>(&**output)) {
            self.outputs.push(Box::new(T::default()));
        }

        let mut outputs = self.outputs.iter_mut().map(|output| &mut **output as &mut dyn Any);
        outputs
            .find_map(|output| output.downcast_mut())
            .unwrap_or_else(|| unreachable!("added above"))
    }

    pub(crate) fn set<T: TaskOutput>(&mut self, output: T) {
        self.outputs.retain(|other| !is::<T>(&**other));
        self.outputs.push(Box::new(output));
    }

    /// Whether the steps either all ran, or were rolled back.
    pub(super) fn has_settled(&self) -> bool {
        self.failed.is_none() || self.is_rolled_back
    }

    pub(super) fn has_losses(&self) -> bool {
        self.has_unannounced_losses() || self.outputs.iter().any(|output| output.has_losses())
    }

    fn has_unannounced_losses(&self) -> bool {
        self.comparison.as_ref().is_some_and(Comparison::has_losses)
    }

    pub(crate) fn outcome(&self) -> ExitCode {
        match &self.failed {
            // Other exit codes invite a second run, which would no longer notice the loss.
            Some(_) if self.has_unannounced_losses() => ExitCode::PartialFailure,
            Some((_, error)) => error::kind_of(error).exit_code(),
            None if self.has_losses() || !self.absent.is_empty() => ExitCode::PartialFailure,
            None if self.reconnections.as_ref().is_some_and(Reconnections::is_failure) => {
                ExitCode::ApplicationsMissing
            }
            None if self.outputs.iter().any(|it| it.is_partial()) => ExitCode::PartialFailure,
            None => ExitCode::Success,
        }
    }

    /// The plan's closing lines, except for those that this run has proven wrong.
    pub(super) fn next_steps<'a>(&self, plan: &'a Plan) -> Vec<&'a Text> {
        // They would suggest success even though messages or queues are missing.
        if self.failed.is_some() || self.has_losses() {
            return Vec::new();
        }

        // During an alarm, or if an application is missing, the instructions still apply.
        let is_all_clear = self.outcome() == ExitCode::Success && self.alarms.is_empty();
        plan.next_steps.iter().filter(|line| is_all_clear || !line.is_all_clear()).collect()
    }

    pub(crate) fn document<'a>(&'a self, plan: &'a Plan) -> ReportDocument<'a> {
        let failed = self.failed.as_ref().map(|(title, error)| FailedStep {
            title,
            message: format!("{error:#}"),
            code: error::error_code_of(error),
        });
        let sections = self.outputs.iter().filter_map(|output| output.section());

        let absent = self.absent.reasons().clone();

        ReportDocument {
            target: &plan.target,
            command: plan.command,
            outcome: self.outcome().to_string(),
            exit_code: self.outcome().code(),
            done: &self.done,
            failed,
            not_reached: &self.not_reached,
            absent,
            comparison: self.comparison.as_ref().map(Comparison::data_check),
            applications: self.reconnections.as_ref(),
            next_steps: self.next_steps(plan),
            sections: sections.map(|Section(key, value)| (key, value)).collect(),
        }
    }
}

/// The first line after a plan that leaves all brokers running.
pub(crate) fn ready_line(target: &Target) -> Text {
    if target.has_given_up() {
        let absent = target.given_up.join(", ");
        return Text::all_clear(text![
            &target.release,
            " is ready, but still without ",
            absent,
            "."
        ]);
    }
    Text::all_clear(text![&target.release, " is ready."])
}

/// Takes the place of [`ready_line`] after a recovery.
pub(crate) fn recovered_line(profile: &str) -> Text {
    Text::all_clear(text![profile, " is back up."])
}

fn is<T: TaskOutput>(output: &dyn Any) -> bool {
    output.is::<T>()
}
