//! A plan is a list of steps that mqctl can print, count, refuse, compare in a test, and run. Planning is pure: the
//! module `execute` runs the steps.

use std::time::Duration;

use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::cluster::ClusterState;
use crate::profile::Release;
use crate::terminal::command_name::{localize, localize_json};
use crate::terminal::printable;
use crate::tools::helm::manifest_diff::ObjectChange;
use crate::tools::process::CommandSpec;
use crate::tools::target::Target;

pub use crate::plan::step::{Action, Condition, Impact, Step};
pub use claim::{AdditionalLease, LeaseRequest};
pub use expected_health::ExpectedHealth;
pub use notes::PlanNotes;

pub mod adopt_credentials;
pub(crate) mod adopt_objects;
pub mod certificate;
mod claim;
mod credentials_secret;
mod default_queue_type;
pub mod delete;
mod distribution;
pub mod drift;
pub(crate) mod expected_health;
pub mod expose;
pub(crate) mod import_definitions;
pub mod import_release;
pub mod init;
pub mod install;
pub mod lint;
pub mod migrate;
mod notes;
mod object_changes;
pub(crate) mod operator;
pub(crate) mod pending_release;
pub(crate) mod preconditions;
mod protection;
pub(crate) mod prune_definitions;
pub(crate) mod read_back;
pub mod rebuild;
mod reconfigure;
pub mod recover;
pub(crate) mod recreate_statefulset;
pub mod release_change;
pub(crate) mod repair_record;
pub(crate) mod replaced_secrets;
pub(crate) mod restart;
mod retire_secrets;
mod rollout;
pub mod rotate;
pub(crate) mod save_evidence;
pub(crate) mod scale;
pub(crate) mod secret_values;
pub mod step;
pub(crate) mod stop;
mod store_credentials;
mod summary;
pub mod transfer;
pub(crate) mod unlock;
pub(crate) mod upgrade;
pub(crate) mod upgrade_path;
mod users;
pub(crate) mod version_check;

/// Returns a number with its noun: `1 volume`, `3 volumes`.
fn count(number: usize, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

/// The steps of a command, and what mqctl prints about them.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub verb: &'static str,
    pub target: Target,
    pub names: ResourceNames,
    /// The text after the target in the first line, such as chart, version and size.
    pub summary: String,
    pub steps: Vec<Step>,
    pub warnings: Vec<String>,
    /// Explanations, drift and lint warnings, which are printed below the steps.
    pub notes: PlanNotes,
    /// The objects of the release that the plan creates, changes or removes.
    pub changes: Vec<ObjectChange>,
    /// The text that is printed if there are no steps.
    pub no_change_message: String,
    /// The lines that are printed after all steps have succeeded.
    pub next_steps: Vec<String>,
    /// The time limit for each wait that has no limit of its own.
    pub timeout: Duration,
    /// Whether the profile has `protected: true`, or the cluster records that another one had. Destructive steps then
    /// need a confirmation at a terminal: `--confirm` is not enough.
    pub protected: bool,
    /// The Lease that locks the release. `None` if the plan needs no lock.
    pub lease: Option<LeaseRequest>,
}

impl Plan {
    /// Returns a plan with these steps, and those that they need if an operator runs the release. Each planner adds the
    /// texts and warnings that it needs.
    fn new(verb: &'static str, release: &Release, state: &ClusterState, steps: Vec<Step>) -> Self {
        let Release { profile, target, names } = release;
        Self {
            verb,
            target: target.clone(),
            names: names.clone(),
            summary: String::new(),
            steps: operator::add_steps(release, state, steps),
            warnings: Vec::new(),
            notes: PlanNotes::default(),
            changes: Vec::new(),
            no_change_message: String::new(),
            next_steps: Vec::new(),
            timeout: profile.timeouts.boot,
            protected: profile.protected || state.secret_annotations.is_protected,
            lease: Some(LeaseRequest::on(profile, state)),
        }
    }

    /// Returns the highest impact of all steps, or `ReadOnly` if there are no steps.
    pub fn impact(&self) -> Impact {
        self.steps.iter().map(|s| s.impact).max().unwrap_or(Impact::ReadOnly)
    }

    /// Returns the commands of all steps, without those that only read.
    pub(crate) fn calls(&self) -> impl Iterator<Item = CommandSpec> {
        self.steps.iter().flat_map(|step| step.calls(&self.target, &self.names))
    }

    /// Returns the warnings of the planner, and a remark if the protection of the release applies to this plan.
    pub(crate) fn all_warnings(&self) -> Vec<String> {
        let mut warnings = self.warnings.clone();
        if self.protected && self.impact() == Impact::Destructive {
            let release = &self.target.release;
            warnings.push(format!("`{release}` is protected: this plan runs only if you type its name at a terminal"));
        }
        warnings
    }

    /// Returns whether the plan changes anything.
    pub fn changes(&self) -> bool {
        self.impact() > Impact::ReadOnly
    }

    /// Returns whether the first action creates mqctl's Secret. The same kubectl call can then create the Lease.
    pub(crate) fn creates_secret_first(&self) -> bool {
        let first = self.steps.first().and_then(|step| step.actions.first());
        matches!(first, Some(Action::CreateSecret { .. }))
    }

    pub fn count(&self, impact: Impact) -> usize {
        self.steps.iter().filter(|s| s.impact == impact).count()
    }

    pub fn to_json(&self) -> Value {
        let mut steps = Vec::new();
        for (n, step) in self.steps.iter().enumerate() {
            let calls: Vec<String> = step.calls(&self.target, &self.names).iter().map(CommandSpec::with_code).collect();
            let mut json = json!({
                "step": n + 1, "title": step.title, "detail": localize(&step.detail),
                "danger": step.word().to_lowercase(), "calls": calls,
            });
            if !step.effects.is_empty() {
                json["effects"] = json!(step.effects);
            }
            if !step.hooks.is_empty() {
                json["hooks"] = json!(step.hooks);
            }
            if let Some(diff) = &step.diff {
                json["diff"] = diff.as_str().into();
            }
            steps.push(json);
        }
        let notes = &self.notes;
        let explanations: Value =
            notes.explanations.iter().map(|(label, text)| json!({"about": label, "text": text})).collect();
        let mut json = json!({
            "apiVersion": "mqctl/v1", "kind": "Plan", "target": self.target, "verb": self.verb, "steps": steps,
            "changes": self.changes(), "objects": self.changes, "warnings": self.all_warnings(),
            "told": explanations, "forecast": lint::to_json(&notes.forecast),
            "drift": drift::to_json(notes.fixed_by_steps.iter().chain(&notes.drift)),
        });
        if let Some(lost) = &notes.lost_messages {
            json["lostMessages"] = json!(lost);
        }
        for key in ["warnings", "told", "forecast", "drift"] {
            localize_json(&mut json[key]);
        }
        json
    }

    /// Returns the plan as text, without a line break at the end.
    pub fn to_text(&self) -> String {
        let summary = if self.steps.is_empty() { &self.no_change_message } else { &self.summary };
        let mut lines = vec![format!("{}     {}", self.target.headline(), localize(summary))];
        if !self.steps.is_empty() {
            lines.extend(self.notes.summary.iter().map(|summary| format!("summary: {summary}")));
            lines.extend(self.steps_in_text());
        }
        let warnings = self.all_warnings().into_iter().map(|warning| format!("warning: {warning}"));
        lines.extend(self.notes.lines().into_iter().chain(warnings).map(|line| localize(&line).into_owned()));
        lines.extend(self.notes.lost_messages.iter().flat_map(rebuild::LostMessages::lines));
        printable::page(lines)
    }

    /// Returns one line for each step, with its notes, and then the diffs of replaced files.
    fn steps_in_text(&self) -> Vec<String> {
        let mut lines = vec![String::new()];
        let width = self.steps.iter().map(|s| s.title.chars().count()).max().unwrap_or(0);
        for (n, step) in self.steps.iter().enumerate() {
            let line = format!("{:>3}  {:<8}  {:<width$}  {}", n + 1, step.word(), step.title, step.detail);
            lines.push(localize(line.trim_end()).into_owned());
            let below = step.notes.iter().cloned().chain(step.consent_lines());
            lines.extend(below.map(|line| format!("               {}", localize(&line))));
        }
        lines.push(String::new());
        lines.extend(self.diffs().flat_map(|diff| diff.split('\n').chain([""])).map(str::to_owned));
        lines
    }

    /// Every command by which the plan changes something, below the title of its step.
    pub(crate) fn commands_in_text(&self) -> String {
        let mut lines = Vec::new();
        for (position, step) in self.steps.iter().enumerate() {
            lines.push(format!("# {} {}", position + 1, step.title));
            for call in step.calls(&self.target, &self.names) {
                lines.extend(call.with_code().lines().map(str::to_owned));
            }
        }
        printable::page(lines)
    }

    pub fn diffs(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| step.diff.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_impacts_and_shows_waits() {
        assert!([Impact::ReadOnly, Impact::Additive, Impact::Modifying, Impact::Destructive].is_sorted());
        let step = Step::reads("a", "b").wait(Condition::AllReady);
        assert_eq!(step.word(), "waits");
    }
}
