//! The forms in which mqctl prints a plan: in full, in brief for a pipeline, as commands and as
//! JSON.

use schemars::JsonSchema;
use serde::Serialize;

use super::lost_messages::LostMessages;
use super::{Impact, Overview, Plan, Step};
use crate::diagnosis::compatibility::Compatibility;
use crate::diagnosis::drift::DriftEntry;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::lint;
use crate::helm::hooks::Hook;
use crate::helm::manifest_diff::ObjectChange;
use crate::helm::privileges::Privilege;
use crate::kube::target::Target;
use crate::system::units::count;
use crate::text::{Style, Text, text};
use crate::ui::document::Document;
use crate::ui::page::{Page, Table};

/// The width of the longest word for an impact, `DESTROYS`.
const IMPACT_WIDTH: usize = 8;
/// The column in which the title of a step begins.
const TITLE_COLUMN: usize = 15;

/// What a command would do.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Plan", rename_all = "camelCase")]
pub struct PlanDocument<'a> {
    target: &'a Target,
    /// The command that carries out the plan.
    verb: &'static str,
    steps: Vec<PlannedStep<'a>>,
    /// Whether any step changes something.
    changes: bool,
    objects: &'a [ObjectChange],
    warnings: Vec<Text>,
    explanations: Vec<PlanExplanation<'a>>,
    forecast: &'a [Finding],
    drift: Vec<DriftEntry<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost_messages: Option<&'a LostMessages>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility: Option<&'a Compatibility>,
}

impl Document for PlanDocument<'_> {}

#[derive(Serialize, JsonSchema)]
struct PlannedStep<'a> {
    /// The number of the step, starting at 1.
    step: usize,
    title: &'a str,
    detail: &'a str,
    danger: String,
    /// The commands that the step runs.
    calls: Vec<String>,
    /// How the step affects clients and permissions.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    effects: &'a [Text],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    hooks: &'a [Hook],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    privileges: &'a [Privilege],
    #[serde(skip_serializing_if = "Option::is_none")]
    diff: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct PlanExplanation<'a> {
    about: &'a str,
    text: &'a str,
}

impl Plan {
    pub fn page(&self) -> Page {
        if let Some(overview) = &self.notes.overview {
            return self.overview_page(overview);
        }

        let mut page = Page::new();
        let headline = format!("{}     ", self.target.headline());

        if self.steps.is_empty() {
            page.line(text![headline, &self.no_change_message]);
        } else {
            page.line(format!("{headline}{}", self.summary));
            if let Some(summary) = &self.notes.summary {
                page.labeled(Style::Label, "summary:", summary);
            }

            page.blank();
            page.append(self.steps_page());
            page.blank();

            for diff in self.diffs() {
                page.append(diff.clone());
                page.blank();
            }
        }

        page.append(self.notes.page());
        page.append(self.warnings_page());
        page
    }

    /// Leaves out the steps, except for what the consent must cover.
    fn overview_page(&self, overview: &Overview) -> Page {
        let mut page = Page::from(format!("{}     {}", self.target.headline(), overview.summary));
        page.blank();
        page.append(overview.page.clone());

        page.lines(
            self.notes
                .fixed_by_steps
                .iter()
                .map(|difference| text!["  reverts: ", &difference.message]),
        );
        for step in &self.steps {
            if step.impact == Impact::Destructive {
                page.line(text!["  ", impact_of(step), "   ", &step.title, ": ", &step.detail]);
                page.lines(step.notes.iter().map(|note| text!["    ", note]));
            }
            page.lines(step.consent_lines().map(|line| text!["  ", line]));
        }
        page.blank();

        for diff in self.diffs() {
            page.append(diff.clone());
        }
        let steps = count(self.steps.len(), "step");
        page.line(match overview.hidden_objects {
            0 => format!("-v shows the {steps}"),
            hidden => {
                format!("--diff shows the {}, -v the {steps}", count(hidden, "changed object"))
            }
        });
        page.append(self.notes.page());
        page.append(self.warnings_page());
        page
    }

    /// The page for the log of a pipeline. It only counts the steps, but has all that the consent
    /// must cover.
    pub(super) fn brief_page(&self) -> Page {
        let mut page = Page::new();
        page.line(format!(
            "{}: {}: {} to change, {} to destroy",
            self.target.path(),
            self.command,
            self.count(Impact::Modifying),
            self.count(Impact::Destructive)
        ));

        // Without their steps, the same effect of several steps would read like a stutter.
        let mut effects: Vec<Text> = self.steps.iter().flat_map(Step::consent_lines).collect();
        effects.dedup();
        page.lines(effects);
        for diff in self.diffs() {
            page.append(diff.clone());
        }
        page.lines(self.notes.forecast.iter().map(lint::in_one_line));
        page.append(self.warnings_page());
        page
    }

    fn steps_page(&self) -> Page {
        let titles = self.steps.iter().map(|step| step.title.chars().count());
        let title_width = titles.max().unwrap_or(0);
        let indent = " ".repeat(TITLE_COLUMN);

        // Notes stand between the steps, so each step is a table of one row with padded cells.
        let mut page = Page::new();
        for (number, step) in (1..).zip(&self.steps) {
            let mut row = vec![format!("{number:>3}").into(), impact_of(step).padded(IMPACT_WIDTH)];
            let title = Text::from(&step.title);
            match step.detail.trim_end() {
                "" => row.push(title),
                detail => row.extend([title.padded(title_width), detail.into()]),
            }
            page.table(Table::new([row]).gap(2));

            page.lines(step.notes.iter().map(|note| text![&indent, note]));
            page.lines(step.consent_lines().map(|line| text![&indent, line]));
        }
        page
    }

    /// The end of a page, which the user reads right before the prompt.
    fn warnings_page(&self) -> Page {
        let mut page = Page::new();
        if let Some(compatibility) = &self.notes.compatibility {
            page.append(compatibility.page());
        }
        for warning in self.all_warnings() {
            page.warning(warning);
        }
        if let Some(lost) = &self.notes.lost_messages {
            page.append(lost.page());
        }
        page
    }

    /// Every command by which the plan changes something, below the title of its step.
    pub(crate) fn commands_in_text(&self) -> String {
        let mut page = Page::new();
        for (number, step) in (1..).zip(&self.steps) {
            page.line(format!("# {number} {}", step.title));
            for op in step.ops(&self.target, &self.names) {
                page.lines(op.command().with_code().lines());
            }
        }
        page.to_string()
    }

    pub fn document(&self) -> PlanDocument<'_> {
        let notes = &self.notes;
        let steps = (1..).zip(&self.steps).map(|(number, step)| {
            let ops = step.ops(&self.target, &self.names);
            PlannedStep {
                step: number,
                title: &step.title,
                detail: &step.detail,
                danger: step.word().to_lowercase(),
                calls: ops.iter().map(|op| op.command().with_code()).collect(),
                effects: &step.effects,
                hooks: &step.hooks,
                privileges: &step.privileges,
                diff: step.diff.as_ref().map(Page::to_string),
            }
        });
        let explanations =
            notes.explanations.iter().map(|(about, text)| PlanExplanation { about, text });

        PlanDocument {
            target: &self.target,
            verb: self.command,
            steps: steps.collect(),
            changes: self.changes(),
            objects: &self.changes,
            warnings: self.all_warnings(),
            explanations: explanations.collect(),
            forecast: &notes.forecast,
            drift: notes.fixed_by_steps.iter().chain(&notes.drift).map(DriftEntry::from).collect(),
            lost_messages: notes.lost_messages.as_ref(),
            compatibility: notes.compatibility.as_ref(),
        }
    }
}

fn impact_of(step: &Step) -> Text {
    match step.impact {
        Impact::ReadOnly | Impact::Additive => step.word().into(),
        Impact::Modifying => Style::Warning.text(step.word()),
        Impact::Destructive => Style::Bad.text(step.word()),
    }
}
