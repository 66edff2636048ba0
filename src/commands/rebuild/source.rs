//! Selects the definitions that a rebuild imports, and checks them before anything is deleted.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::cli::Rebuild;
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::backup_folder::BackupFolder;
use crate::execute::export_first::{Exporter, no_export};
use crate::profile::Release;
use crate::profile::definitions::{Definitions, DefinitionsDiff, DefinitionsFile, Import};
use crate::tools::kubectl::rebuild_note::RebuildNote;

/// The definitions to import.
pub(super) struct Source {
    pub(super) import: Option<Import>,
    /// Says what the new cluster lacks, unless the definitions are exported right now.
    pub(super) warning: Option<String>,
    /// Names the entries for which the profile's `definitions` have other values. That file is imported last.
    pub(super) overridden: Option<String>,
}

pub(super) struct SourceInput<'a> {
    pub(super) release: &'a Release,
    pub(super) state: &'a ClusterState,
    pub(super) folder: &'a BackupFolder,
    pub(super) exporter: Option<&'a Exporter>,
}

impl SourceInput<'_> {
    /// Prefers the flags, then a new export, then the backup of the interrupted rebuild, then the last backup.
    pub(super) fn select(&self, args: &Rebuild) -> Result<Source> {
        if args.no_import {
            return Ok(nothing());
        }
        if let Some(file) = &args.file {
            return self.saved(&std::path::absolute(file)?);
        }
        if let Some(exporter) = self.exporter {
            return self.exported(exporter);
        }
        match self.state.rebuild() {
            Some(RebuildNote { backup: Some(file), .. }) => self.saved(&self.locate(file)?),
            Some(_) => Ok(nothing()),
            None => self.saved(&self.last_backup()?),
        }
    }

    fn exported(&self, exporter: &Exporter) -> Result<Source> {
        let Release { profile, .. } = self.release;
        let mut checked =
            DefinitionsFile::new(self.folder.new_file(), profile).examine_text(exporter.json(), profile)?;
        if !checked.mistakes.is_empty() {
            // The file is not written yet.
            checked.definitions.file = format!("the export of {}", exporter.pod).into();
        }
        let name = &profile.name;
        let correct =
            format!("mqctl definitions export {name} --file fixed.json   # correct it, then add --file fixed.json");
        let overridden = self.overridden(&checked.content);
        let import = checked.import().map_err(|failure| Failure { unchanged: true, ..failure }.hint(correct))?;
        Ok(Source { import: Some(import), warning: None, overridden })
    }

    fn saved(&self, file: &Path) -> Result<Source> {
        let profile = &self.release.profile;
        let checked = DefinitionsFile::new(file.to_owned(), profile).examine(profile)?;
        let overridden = self.overridden(&checked.content);
        let origin = match self.folder.backup(file) {
            Some(backup) => format!("the backup of {backup}"),
            None => file.display().to_string(),
        };
        let warning = format!("the new cluster lacks everything that was declared after {origin}");
        Ok(Source { import: Some(checked.import()?), warning: Some(warning), overridden })
    }

    /// If the profile's file cannot be read, the plan of the installation reports that.
    fn overridden(&self, backup: &Definitions) -> Option<String> {
        let declared = DefinitionsFile::from_profile(&self.release.profile)?.read().ok()?;
        let [_, changed] = DefinitionsDiff::for_restore(&declared, &backup.document).summaries();
        changed
    }

    /// Finds the backup of an interrupted rebuild, which may have begun on another computer.
    fn locate(&self, noted: PathBuf) -> Result<PathBuf, Failure> {
        let Release { profile, .. } = self.release;
        let text = format!("the backup of the interrupted rebuild was not found: `{}`", noted.display());
        let moved = self.folder.path.join(noted.file_name().unwrap_or_default());
        [noted, moved].into_iter().find(|file| file.metadata().is_ok()).ok_or_else(|| {
            Failure::before_changes(ExitCode::Mismatch, text)
                .hint("run the same command on the computer that began the rebuild")
                .hint(format!("mqctl rebuild {} --file PATH   # a copy, or another backup", profile.name))
        })
    }

    fn last_backup(&self) -> Result<PathBuf> {
        let Release { profile, target, .. } = self.release;
        let from_file = format!("mqctl rebuild {} --file PATH", profile.name);
        // A failed call must not make a rebuild replace the current definitions with old ones.
        if self.state.ready().next().is_some() {
            return Err(no_export(target, format!("{from_file}   # {}", self.folder.describe_last())).into());
        }
        let Some(backup) = self.folder.last()? else {
            let (release, folder) = (&target.release, self.folder.path.display());
            let text = format!("no broker of `{release}` exports its definitions, and `{folder}` contains no backup");
            return Err(Failure::before_changes(ExitCode::Mismatch, text)
                .hint(format!("{from_file}   # a backup in another place"))
                .hint(format!("mqctl rebuild {} --no-import   # only what the profile declares", profile.name))
                .into());
        };
        Ok(backup.file)
    }
}

fn nothing() -> Source {
    let warning = "no backup is imported: the new cluster has only the users and queues that the profile declares";
    Source { import: None, warning: Some(warning.to_owned()), overridden: None }
}
