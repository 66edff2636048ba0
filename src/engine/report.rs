//! The result of a run: the steps that are done, failed or not reached, and what their tasks have
//! found.

use std::any::Any;

use serde::Serialize;
use serde_json::{Value, json};

use super::Plan;
use super::comparison::Comparison;
use crate::error;
use crate::error::exit_code::ExitCode;
use crate::text::Text;
use crate::ui::page::Page;

#[derive(Default)]
pub(crate) struct ExecutionReport {
    pub(crate) done: Vec<CompletedStep>,
    /// Titles of the steps that were not reached.
    pub(crate) not_reached: Vec<String>,
    /// The title of the step that failed, and why.
    pub(crate) failed: Option<(String, anyhow::Error)>,
    pub(super) outputs: Vec<Box<dyn TaskOutput>>,
    /// The data after the plan, compared with the data before it.
    pub(super) comparison: Option<Comparison>,
}

#[derive(Serialize)]
pub(crate) struct CompletedStep {
    pub(crate) title: String,
    pub(crate) seconds: f64,
}

/// What tasks have found out, for later tasks of the plan and for the user. A report has at most
/// one of each type.
pub(crate) trait TaskOutput: Any + Send {
    /// The key and the value in the JSON report. `None` if there is nothing to report.
    fn to_json(&self) -> Option<(&'static str, Value)>;

    /// For standard output, after all steps have succeeded.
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

    /// Whether messages or queues are missing without the user's consent. The plan then counts as
    /// partly done.
    fn has_losses(&self) -> bool {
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
            None if self.has_losses() => ExitCode::PartialFailure,
            None => ExitCode::Success,
        }
    }

    pub(crate) fn to_json(&self, plan: &Plan) -> Value {
        let failed = self.failed.as_ref().map(|(title, error)| {
            let code = error::error_code_of(error);
            json!({"title": title, "message": format!("{error:#}"), "code": code})
        });

        let mut report = json!({
            "apiVersion": "mqctl/v1",
            "kind": "Report",
            "target": plan.target,
            "verb": plan.command,
            "outcome": self.outcome().to_string(),
            "exitCode": self.outcome().code(),
            "done": self.done,
            "failed": failed,
            "notReached": self.not_reached,
        });
        if let Some(comparison) = &self.comparison {
            report["comparison"] = comparison.to_json();
        }
        for (key, value) in self.outputs.iter().filter_map(|output| output.to_json()) {
            report[key] = value;
        }
        report
    }
}

fn is<T: TaskOutput>(output: &dyn Any) -> bool {
    output.is::<T>()
}
