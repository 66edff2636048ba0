//! The forms in which mqctl prints a plan: in full, in brief for a pipeline, as commands and as
//! JSON.

use serde_json::{Value, json};

use super::{Impact, Overview, Plan, Step};
use crate::diagnosis::{drift, lint};
use crate::system::units::count;
use crate::text::{Style, Text, text};
use crate::ui::page::{Page, Table};

/// The width of the longest word for an impact, `DESTROYS`.
const IMPACT_WIDTH: usize = 8;
/// The column in which the title of a step begins.
const TITLE_COLUMN: usize = 15;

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
        page.lines(self.notes.forecast.iter().map(lint::LintWarning::in_one_line));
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

    pub fn to_json(&self) -> Value {
        let notes = &self.notes;
        let steps: Value =
            (1..).zip(&self.steps).map(|(number, step)| self.step_json(number, step)).collect();
        let explanations: Value = notes
            .explanations
            .iter()
            .map(|(label, text)| json!({"about": label, "text": text}))
            .collect();

        let mut json = json!({
            "apiVersion": "mqctl/v1",
            "kind": "Plan",
            "target": self.target,
            "verb": self.command,
            "steps": steps,
            "changes": self.changes(),
            "objects": self.changes,
            "warnings": self.all_warnings(),
            "explanations": explanations,
            "forecast": lint::to_json(&notes.forecast),
            "drift": drift::to_json(notes.fixed_by_steps.iter().chain(&notes.drift)),
        });
        if let Some(lost) = &notes.lost_messages {
            json["lostMessages"] = json!(lost);
        }
        json
    }

    fn step_json(&self, number: usize, step: &Step) -> Value {
        let ops = step.ops(&self.target, &self.names);
        let calls: Vec<String> = ops.iter().map(|op| op.command().with_code()).collect();

        let mut json = json!({
            "step": number,
            "title": step.title,
            "detail": step.detail,
            "danger": step.word().to_lowercase(),
            "calls": calls,
        });
        if !step.effects.is_empty() {
            json["effects"] = json!(step.effects);
        }
        if !step.hooks.is_empty() {
            json["hooks"] = json!(step.hooks);
        }
        if !step.privileges.is_empty() {
            json["privileges"] = json!(step.privileges);
        }
        if let Some(diff) = &step.diff {
            json["diff"] = json!(diff.to_string());
        }
        json
    }
}

fn impact_of(step: &Step) -> Text {
    match step.impact {
        Impact::ReadOnly | Impact::Additive => step.word().into(),
        Impact::Modifying => Style::Warning.text(step.word()),
        Impact::Destructive => Style::Bad.text(step.word()),
    }
}
