//! The result of comparing a new profile with its installation, and the step that shows it.

use crate::engine::{Danger, Step, Verb};
use crate::helm::manifest_diff::ObjectChange;
use crate::operations::deploy::object_changes;
use crate::text::text;
use crate::ui::page::Page;

/// How the objects that the profile renders differ from the original ones.
#[derive(Default)]
pub(crate) struct RenderComparison {
    /// Whether the original is a release rather than a command.
    pub(crate) is_live: bool,
    pub(crate) deliberate: Vec<RenderDifferences>,
    pub(crate) unexplained: Vec<RenderDifferences>,
}

/// Differences with a common cause.
pub(crate) struct RenderDifferences {
    pub(crate) reason: String,
    pub(crate) objects: Vec<ObjectChange>,
}

impl RenderComparison {
    /// The step that lists all differences. If any are unexplained, the user must confirm with the
    /// release name, because the next command would apply them with just `--yes`.
    pub(crate) fn step(&self) -> Step {
        let (original, next) = if self.is_live {
            ("the release", "the first upgrade")
        } else {
            ("your values", "the install")
        };

        let object = format!("the profile with {original}");
        let step = if !self.unexplained.is_empty() {
            let detail = format!("{next} would apply the unexplained differences below");
            Step::destroys(Danger::UnexplainedDifferences, Verb::COMPARE, object, detail)
                .done("Accepted the unexplained differences")
        } else if !self.deliberate.is_empty() {
            let detail = "the profile renders the same objects, except for the differences below";
            Step::reads(Verb::COMPARE, object, detail)
                .listed()
                .done(format!("All differences from {original} have a known reason"))
        } else {
            return Step::reads(Verb::COMPARE, object, "the profile renders the same objects")
                .listed()
                .done(format!("The profile matches {original}"));
        };

        let mut diff = Page::new();
        for (label, all) in [("expected", &self.deliberate), ("UNEXPLAINED", &self.unexplained)] {
            for differences in all {
                diff.append(format!("{label}: {}", differences.reason));
                let objects = differences.objects.iter().flat_map(object_changes::object_lines);
                diff.lines(objects.map(|line| text!["  ", line]));
            }
        }
        Step { diff: Some(diff), ..step }
    }

    pub(crate) fn into_changes(self) -> Vec<ObjectChange> {
        let all = self.deliberate.into_iter().chain(self.unexplained);
        all.flat_map(|differences| differences.objects).collect()
    }
}

impl RenderDifferences {
    /// `None` if no object differs.
    pub(super) fn new(reason: impl Into<String>, objects: Vec<ObjectChange>) -> Option<Self> {
        if objects.is_empty() {
            return None;
        }
        Some(Self { reason: reason.into(), objects })
    }

    /// Counts the changed fields, and the objects that are created or removed.
    pub(crate) fn count(&self) -> usize {
        self.objects.iter().map(|change| change.fields.len().max(1)).sum()
    }
}
