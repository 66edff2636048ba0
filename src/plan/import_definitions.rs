//! The step that imports definitions. Pure.

use super::install::note_boot;
use super::{Action, Step};
use crate::plan::release_change::ReleaseChange;
use crate::profile::definitions::{DefinitionsDiff, Import};
use crate::tools::{kubectl, rabbitmq};

/// The time limit for an import, in seconds. Importing ten thousand quorum queues takes 261.
pub(super) const IMPORT_LIMIT: u32 = 600;

impl Import {
    /// Returns the step that imports the definitions. It runs when all brokers are ready, so that quorum queues get a
    /// member on each. The boot is noted only afterwards: if the run is interrupted before that, the next one imports
    /// again, which is harmless.
    pub(super) fn step(&self, change: &ReleaseChange<'_>) -> Step {
        let (definitions, pod) = (self.definitions.clone(), format!("{}-0", change.release.target.stateful_set));
        let file = definitions.file.file_name().unwrap_or_default().to_string_lossy();
        let when = if self.diff.is_some() { "nothing is deleted" } else { "after the first boot" };
        let detail = format!("{file}: {}; {when}", self.summary);
        let import = rabbitmq::import(definitions.clone());
        let left_out = self.left_out.summary().map_or_else(String::new, |words| format!("; {words}"));
        let step = Step::changes("import definitions", detail)
            .notes(self.diff.iter().flat_map(DefinitionsDiff::lines).chain(self.left_out.lines()).collect())
            .run(kubectl::eval_erlang_with_timeout(IMPORT_LIMIT, &change.release.target, &pod, import))
            .action(Action::VerifyDefinitions { definitions, pod });
        let step = if self.diff.is_some() { step } else { step.action(note_boot(change)) };
        step.done(format!("definitions imported and verified: {}{left_out}", self.summary))
    }
}
