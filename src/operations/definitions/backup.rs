//! Saves a cluster's definitions locally before a plan changes it. They contain password hashes, so
//! only the owner can read the file.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};

use super::backup_dir::BackupDir;
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::definitions::DefinitionsDocument;
use crate::engine::execution::Execution;
use crate::engine::{Step, Task, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::definitions::{export, exported_json};
use crate::system::atomic_file::{self, Readers};
use crate::system::git_ignore;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::ui::output;

/// Returns the path for a new backup of this release.
pub(crate) fn file(context: &Context, target: &Target) -> Result<PathBuf> {
    Ok(BackupDir::of(context, target)?.new_file())
}

/// Fetches all definitions from one broker.
///
/// # Errors
/// Fails if the broker doesn't respond or its response is incomplete.
pub(crate) fn fetch(context: &Context, target: &Target, pod: &str) -> Result<DefinitionsDocument> {
    let mut reply = context.tools.run(&export().on(target, pod))?;
    context.stop_if_interrupted()?;

    // An export can run to many megabytes, so trim it in place.
    let length = exported_json(&reply)?.len();
    let prefix = reply.stdout.trim_end().len() - length;
    reply.stdout.drain(..prefix);

    DefinitionsDocument::parse(reply.stdout).map_err(|_| {
        let message = format!("`{pod}` did not return its definitions");
        Failure::new(ErrorKind::Unreachable, message).into()
    })
}

pub(crate) fn save(file: &Path, definitions: &str) -> Result<()> {
    atomic_file::write(file, definitions, Readers::OwnerOnly)
}

/// Exports the definitions to a file that only the user can read.
#[derive(Debug)]
pub(crate) struct SaveDefinitions {
    export: CommandSpec,
    file: PathBuf,
    is_precaution: bool,
}

impl SaveDefinitions {
    pub(crate) fn new(target: &Target, pod: &str, file: PathBuf) -> Self {
        Self { export: export().on(target, pod), file, is_precaution: false }
    }
}

impl Task for SaveDefinitions {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Op::in_pod(self.export.clone())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let reply = run.run(&self.export)?;
        run.context.stop_if_interrupted()?;

        // Only the complete plan shows whether the file could end up being the only copy.
        let is_optional = self.is_precaution && run.plan.steps.iter().all(is_reversible);
        let saved = save_answer(&self.file, &reply);
        match saved.and_then(|()| git_ignore::keep_out(&run.context.tools.local, &self.file)) {
            Err(error) if is_optional => {
                let warning = format!("continuing without saving the definitions: {error:#}");
                output::print_warning(warning);
                run.done_message = Some("Skipped saving the definitions".to_owned());
                Ok(())
            }
            result => result,
        }
    }

    fn backup_file(&self) -> Option<&Path> {
        Some(&self.file)
    }
}

/// Helm can roll back a revision, even one that needed the release name.
fn is_reversible(step: &Step) -> bool {
    step.losses.is_empty() && (!step.impact.is_destructive() || step.deploys())
}

/// Atomically writes the exported definitions to `file`.
///
/// # Errors
/// The export failed, or the file can't be written.
fn save_answer(file: &Path, reply: &CommandOutput) -> Result<()> {
    let json = exported_json(reply)?;
    serde_json::from_str::<serde::de::IgnoredAny>(json)
        .map_err(|_| anyhow!("the broker did not return its definitions"))?;
    save(file, &format!("{json}\n"))
}

/// Saves the definitions (users, queues, policies) to a local JSON file. That's enough to rebuild
/// the cluster, minus its messages.
pub(crate) fn backup_step(target: &Target, pod: &str, file: PathBuf) -> Step {
    step_for(SaveDefinitions::new(target, pod, file))
}

/// Like [`backup_step`], before a change that can be undone. That change may be the repair for
/// whatever makes the export fail, so a failure is only a warning, unless the plan loses data.
pub(crate) fn precautionary_step(target: &Target, pod: &str, file: PathBuf) -> Step {
    step_for(SaveDefinitions { is_precaution: true, ..SaveDefinitions::new(target, pod, file) })
        .internal()
}

fn step_for(task: SaveDefinitions) -> Step {
    let file = &task.file;
    let detail = format!("to {} (messages aren't included)", file.display());

    Step::reads(Verb::SAVE, "the definitions", detail)
        .listed()
        .done(format!("Saved the definitions to {}", file.display()))
        .action(task)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test inspects the saved file")]
    fn saves_only_definitions_and_only_for_the_owner() {
        let state = tempfile::tempdir().unwrap();
        let file = state.path().join("prodmq/backup.json");

        assert!(save_answer(&file, &reply(0, "mqctl {\"users", "")).is_err() && !file.exists());

        save_answer(&file, &reply(0, "mqctl {\"users\": []}\n", "")).unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "{\"users\": []}\n");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(file.parent().unwrap().read_dir().unwrap().count(), 1);
    }
}
