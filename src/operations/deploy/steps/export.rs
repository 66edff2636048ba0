//! Saves the definitions before a destructive deploy that has no backup for another reason.

use anyhow::Result;

use crate::context::Context;
use crate::engine::{DeferredStep, Step, Verb};
use crate::operations::definitions::backup;
use crate::operations::definitions::backup_dir::BackupDir;
use crate::operations::definitions::export_first::{self, Export};
use crate::operations::deploy::request::ChangeRequest;
use crate::profile::Release;
use crate::text::{Text, mqctl};

/// An export is too expensive to try for every deploy, so the engine looks for a broker only once a
/// plan turns out to need one. `is_recreating` says that an earlier step finishes moving queues.
pub(crate) fn step(request: &ChangeRequest<'_>, is_recreating: bool) -> Step {
    let ready = request.state.ready().map(str::to_owned).collect();
    let search = FindExporter { release: request.release.clone(), ready, is_recreating };
    Step::deferred(Verb::SAVE, "the definitions", search)
}

#[derive(Debug)]
struct FindExporter {
    release: Release,
    ready: Vec<String>,
    is_recreating: bool,
}

impl DeferredStep for FindExporter {
    fn resolve(&self, context: &Context) -> Result<Result<Step, Text>> {
        let Release { profile, target, names } = &self.release;
        let pods: Vec<&str> = self.ready.iter().map(String::as_str).collect();

        // No broker exports anything until that step is done.
        if self.is_recreating
            && let Some(pod) = pods.first()
        {
            let file = BackupDir::of(context, target)?.new_file();
            return Ok(Ok(backup::backup_step(target, pod, file)));
        }

        match export_first::if_possible(context, target, &pods)? {
            Export::Planned(step) => Ok(Ok(*step)),
            // The ready brokers may have lost quorum.
            Export::Impossible(warning) if pods.len() < names.pods.len() => Ok(Err(warning)),
            Export::Impossible(_) => {
                Err(export_first::no_export(target, mqctl!["doctor", profile.name]).into())
            }
        }
    }
}
