//! Reports the queues and exchanges that an install or upgrade leaves different from the
//! definitions file.

use crate::definitions::conflict::Conflict;
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::engine::{Step, StepId, Verb};
use crate::text::plurals::named;
use crate::text::{Command, Text, mqctl, text};

pub(crate) const STEP: StepId = StepId("keep conflicts");

pub(crate) fn sync_command(profile: &str, release: &str) -> Command {
    mqctl!["definitions", "sync", profile, "--confirm", release]
}

pub(crate) fn names(conflicts: &[Conflict]) -> Vec<String> {
    conflicts.iter().map(|conflict| conflict.change.object.clone()).collect()
}

/// A line for each of the first conflicts that not even `definitions sync` resolves.
pub(crate) fn lasting(conflicts: &[Conflict]) -> impl Iterator<Item = String> {
    let line = |conflict: &Conflict| {
        let reason = conflict.request.as_ref().err()?;
        Some(format!("{}: {reason}, so correct the file or delete it", conflict.change.object))
    };
    conflicts.iter().filter_map(line).take(5)
}

pub(crate) fn step(conflicts: Vec<Conflict>, profile: &str, release: &str) -> Option<Step> {
    if conflicts.is_empty() {
        return None;
    }

    let mut notes: Vec<Text> =
        conflicts.iter().take(5).map(|it| it.change.to_string().into()).collect();
    if conflicts.iter().any(|conflict| conflict.request.is_ok()) {
        notes
            .push(text!["To recreate a queue with its messages: ", sync_command(profile, release)]);
    }

    let step =
        Step::reads(Verb::KEEP, named(&names(&conflicts)), "differs from the definitions file");
    Some(step.id(STEP).listed().notes(notes).then(move |run| {
        report(run, conflicts.clone());
        Ok(())
    }))
}

pub(crate) fn report(run: &mut Execution<'_>, conflicts: Vec<Conflict>) {
    if !conflicts.is_empty() {
        run.report.set(KeptConflicts { conflicts, release: run.plan.target.release.clone() });
    }
}

struct KeptConflicts {
    conflicts: Vec<Conflict>,
    release: String,
}

impl TaskOutput for KeptConflicts {
    fn warnings(&self) -> Vec<String> {
        let differing = named(&names(&self.conflicts));
        let mut warnings =
            vec![format!("the brokers differ from the definitions file in {differing}")];
        warnings.extend(lasting(&self.conflicts));
        warnings
    }

    fn hint(&self, profile: &str) -> Option<Text> {
        let can_recreate = self.conflicts.iter().any(|conflict| conflict.request.is_ok());
        can_recreate.then(|| {
            sync_command(profile, &self.release).comment("recreates queues with their messages")
        })
    }

    fn is_partial(&self) -> bool {
        true
    }
}
