//! Prints a plan: as a page for people, as commands, or as JSON.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use super::disruption::{self, Usage};
use super::lost_messages::LostMessages;
use super::{Impact, Plan, Step};
use crate::context::Context;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::compatibility::Compatibility;
use crate::diagnosis::forecast::drift::{self, DriftEntry};
use crate::diagnosis::forecast::lint;
use crate::error::code::ErrorCode;
use crate::helm::hooks::Hook;
use crate::helm::manifest_diff::ObjectChange;
use crate::helm::privileges::Privilege;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::live::journal::RecordedChange;
use crate::text::{Style, Text, text};
use crate::ui::page::{Page, Table};

/// A longer step title doesn't push the details of the other steps to the right.
const MAX_TITLE_WIDTH: usize = 44;

/// How much of a plan to show. Every level includes everything that consent has to cover.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Detail {
    Normal,
    /// `--diff` adds the changed fields of each object.
    Manifests,
    /// `-v` also adds internal steps, and the risks that the release already has.
    Steps,
}

/// What a command would do.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Plan", rename_all = "camelCase")]
pub struct PlanDocument<'a> {
    target: &'a Target,
    /// The command that carries out the plan.
    command: &'static str,
    steps: Vec<PlannedStep<'a>>,
    /// Whether any step changes something.
    changes: bool,
    objects: &'a [ObjectChange],
    warnings: Vec<Text>,
    /// What follows from the steps, such as restarts and their effect on clients and messages.
    explanations: Vec<PlanExplanation>,
    forecast: &'a [Finding],
    drift: Vec<DriftEntry<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost_messages: Option<&'a LostMessages>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility: Option<&'a Compatibility>,
}

#[derive(Serialize, JsonSchema)]
struct PlannedStep<'a> {
    /// The step number, starting at 1.
    step: usize,
    title: String,
    detail: &'a str,
    impact: &'static str,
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
struct PlanExplanation {
    about: &'static str,
    text: String,
}

impl Context {
    /// The page for a plan. It asks a broker how many clients and messages are affected.
    pub(crate) fn plan_page(&self, plan: &Plan) -> Page {
        let detail = match (self.globals.verbose, self.globals.diff) {
            (0, false) => Detail::Normal,
            (0, true) => Detail::Manifests,
            _ => Detail::Steps,
        };
        plan.page(detail, &Usage::fetch(self, plan))
    }
}

/// The plan in full detail, without asking the cluster for anything.
impl fmt::Display for Plan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.page(Detail::Steps, &Usage::default()).fmt(formatter)
    }
}

impl Plan {
    fn page(&self, detail: Detail, usage: &Usage) -> Page {
        let summary = if self.steps.is_empty() {
            self.no_change_message.clone()
        } else {
            text![&self.summary]
        };
        let mut page = Page::from(text![self.target.headline(), "     ", summary]);

        // What changes.
        let mut sections = Vec::new();
        if self.changes() {
            sections.push(table(self.notes.profile_changes.iter().flat_map(profile_rows)));
        }
        sections.push(self.steps_page(detail));
        sections.extend(self.diffs().cloned());

        // What follows from that.
        sections.push(table(self.explanations(usage).map(|it| [it.about.into(), it.text.into()])));
        sections.extend(self.notes.compatibility.as_ref().map(Compatibility::page));
        sections.push(self.warnings_page(detail));
        sections.push(self.losses_page());

        for section in sections.into_iter().filter(|section| !section.is_empty()) {
            page.blank();
            page.append(section);
        }
        page
    }

    fn explanations(&self, usage: &Usage) -> impl Iterator<Item = PlanExplanation> {
        let mut rows = disruption::rows(self, usage);
        rows.extend(self.notes.explanations.clone());
        rows.into_iter().map(|(about, text)| PlanExplanation { about, text })
    }

    /// A planner can mark a step as internal, but can't hide anything that needs consent that way.
    fn listed_steps(&self, detail: Detail) -> Vec<&Step> {
        let is_listed = |step: &&Step| {
            !step.is_internal
                || step.needs_name()
                || !step.notes.is_empty()
                || step.consent_lines().next().is_some()
                || self.stops_broker_in(step)
        };

        let listed: Vec<&Step> = self.steps.iter().filter(is_listed).collect();
        if detail == Detail::Steps || listed.is_empty() {
            return self.steps.iter().collect();
        }
        listed
    }

    fn steps_page(&self, detail: Detail) -> Page {
        let steps = self.listed_steps(detail);
        let widths = steps.iter().map(|step| step.title().chars().count());
        let title_width = widths.filter(|width| *width <= MAX_TITLE_WIDTH).max().unwrap_or(0);

        let mut page = Page::new();
        for step in steps {
            let title = Text::from(step.title());
            let remark = match (step.impact, step.detail.as_str()) {
                (Impact::Destructive(_), "") => Style::Bad.text("DESTRUCTIVE"),
                (Impact::Destructive(_), rest) => text![Style::Bad.text("DESTRUCTIVE:"), " ", rest],
                (_, rest) => rest.into(),
            };

            // Notes go between the steps, so each step is a one-row table with a padded title.
            let title = if remark.is_empty() { title } else { title.padded(title_width) };
            page.step(sign_of(step), title, remark);

            let notes = if detail == Detail::Normal { &step.notes } else { step.all_notes() };
            let lines =
                notes.iter().cloned().chain(step.consent_lines().filter(|_| !step.needs_name()));
            page.lines(lines.map(|line| text!["       ", line]));
        }
        page
    }

    /// The release's risks after the plan. Unless Helm replaces it, they're the ones it has now.
    fn risks(&self) -> &[Finding] {
        let replaces =
            |op: Op| matches!(op.effect(), Effect::Deploys { .. } | Effect::Uninstalls { .. });
        if self.live_risks.is_empty() || !self.notes.forecast.is_empty() || self.ops().any(replaces)
        {
            return &self.notes.forecast;
        }
        &self.live_risks
    }

    /// Whether the plan adds this risk or runs into it. The others are left to `doctor`.
    fn is_concerned_with(&self, risk: &Finding) -> bool {
        let is_new =
            !self.notes.forecast.is_empty() && !self.notes.standing_risks.contains(&risk.code);

        // A withdrawn image can strand the very next pod, however old the risk is.
        let needs_pods = self.stops_running_broker()
            || self.running_pods.is_empty()
            || !self.has_only_ready_pods();
        is_new || (risk.code == ErrorCode::Img && needs_pods)
    }

    fn warnings_page(&self, detail: Detail) -> Page {
        let mut risks = self.risks().to_vec();
        risks.retain(|risk| detail == Detail::Steps || self.is_concerned_with(risk));

        let mut page = drift::page(&self.notes.drift);
        page.append(lint::page(&risks));
        for warning in self.all_warnings() {
            page.warning(warning);
        }
        page
    }

    /// What needs the release name. It comes last, because that's what people read before they
    /// answer.
    fn losses_page(&self) -> Page {
        let mut page = Page::new();
        let steps = self.steps.iter().filter(|step| step.needs_name());
        page.lines(steps.flat_map(Step::consent_lines));
        if let Some(lost) = &self.notes.lost_messages {
            page.append(lost.page());
        }
        page
    }

    /// Every command in the plan that changes something, grouped under its step's title.
    pub(crate) fn commands_in_text(&self) -> String {
        let mut page = Page::new();
        for (number, step) in (1..).zip(&self.steps) {
            page.line(format!("# {number} {}", step.title()));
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
                title: step.title(),
                detail: &step.detail,
                impact: step.word(),
                calls: ops.iter().map(|op| op.command().with_code()).collect(),
                effects: &step.effects,
                hooks: &step.hooks,
                privileges: &step.privileges,
                diff: step.diff.as_ref().map(Page::to_string),
            }
        });

        PlanDocument {
            target: &self.target,
            command: self.command,
            steps: steps.collect(),
            changes: self.changes(),
            objects: &self.changes,
            warnings: self.all_warnings(),
            explanations: self.explanations(&Usage::default()).collect(),
            forecast: self.risks(),
            drift: notes.fixed_by_steps.iter().chain(&notes.drift).map(DriftEntry::from).collect(),
            lost_messages: notes.lost_messages.as_ref(),
            compatibility: notes.compatibility.as_ref(),
        }
    }
}

fn sign_of(step: &Step) -> Text {
    match (step.impact, step.verb.sign) {
        (Impact::ReadOnly, _) => "·".into(),
        (Impact::Destructive(_), _) => Style::Bad.text("!"),
        (_, '+') => Style::Added.text("+"),
        (_, '-') => Style::Removed.text("-"),
        _ => Style::Changed.text("~"),
    }
}

fn profile_rows(RecordedChange { field, old, new }: &RecordedChange) -> Vec<[Text; 2]> {
    let row = |style: Style, sign: char, value: &str| {
        [style.text(format!("{sign}  {field}")), value.into()]
    };

    match (old.as_slice(), new.as_slice()) {
        ([], []) => vec![row(Style::Changed, '~', "reordered")],
        ([old], [new]) => vec![row(Style::Changed, '~', &format!("{old} -> {new}"))],
        _ => {
            let removed = old.iter().map(|entry| row(Style::Removed, '-', entry));
            removed.chain(new.iter().map(|entry| row(Style::Added, '+', entry))).collect()
        }
    }
}

/// An indented table, or an empty page if there are no rows.
fn table(rows: impl Iterator<Item = [Text; 2]>) -> Page {
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() { Page::new() } else { Table::new(rows).indent(2).into() }
}
