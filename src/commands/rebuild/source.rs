//! Selects the definitions that a rebuild imports, and checks them before anything is deleted.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::RebuildArgs;
use crate::definitions::{Definitions, DefinitionsDiff, DefinitionsFile, Import};
use crate::error::{ErrorKind, Failure};
use crate::live::journal::Rebuild;
use crate::live::state::ClusterState;
use crate::operations::definitions::backup_folder::BackupFolder;
use crate::operations::definitions::export_first::{Exporter, no_export};
use crate::profile::Release;
use crate::text::mqctl;

/// The definitions to import.
pub(super) struct DefinitionsSource {
    pub(super) import: Option<Import>,
    /// Says what the new cluster lacks, unless the definitions are exported right now.
    pub(super) warning: Option<String>,
    /// Names the entries for which the profile's `definitions` have other values. That file is
    /// imported last.
    pub(super) overridden: Option<String>,
}

pub(super) struct SourceInput<'a> {
    pub(super) release: &'a Release,
    pub(super) state: &'a ClusterState,
    pub(super) folder: &'a BackupFolder,
    pub(super) exporter: Option<&'a Exporter>,
}

impl SourceInput<'_> {
    /// Prefers the flags, then a new export, then the backup of the interrupted rebuild, then the
    /// last backup.
    pub(super) fn select(&self, args: &RebuildArgs) -> Result<DefinitionsSource> {
        if args.no_import {
            return Ok(no_import());
        }
        if let Some(file) = &args.file {
            return self.read_file(&std::path::absolute(file)?);
        }
        if let Some(exporter) = self.exporter {
            return self.read_export(exporter);
        }

        match self.state.journal.rebuild() {
            Some(Rebuild { backup: Some(file), .. }) => {
                self.read_file(&self.locate(Path::new(file))?)
            }
            Some(_) => Ok(no_import()),
            None => self.read_file(&self.last_backup()?),
        }
    }

    fn read_export(&self, exporter: &Exporter) -> Result<DefinitionsSource> {
        let profile = &self.release.profile;
        let mut checked = DefinitionsFile::new(self.folder.new_file(), profile)
            .examine_text(exporter.json(), profile)?;
        if !checked.mistakes.is_empty() {
            // The file is not written yet.
            checked.definitions.file = format!("the export of {}", exporter.pod).into();
        }

        let overridden = self.overridden(&checked.content);
        let import = checked.import().map_err(|failure| {
            let export = mqctl!["definitions", "export", profile.name, "--file", "fixed.json"];
            Failure { unchanged: true, ..failure }
                .hint(export.comment("correct it, then add --file fixed.json"))
        })?;
        Ok(DefinitionsSource { import: Some(import), warning: None, overridden })
    }

    fn read_file(&self, file: &Path) -> Result<DefinitionsSource> {
        let profile = &self.release.profile;
        let checked = DefinitionsFile::new(file.to_owned(), profile).examine(profile)?;
        let overridden = self.overridden(&checked.content);

        let origin = match self.folder.backup(file) {
            Some(backup) => format!("the backup of {backup}"),
            None => file.display().to_string(),
        };
        let warning = format!("the new cluster lacks everything that was declared after {origin}");
        Ok(DefinitionsSource {
            import: Some(checked.import()?),
            warning: Some(warning),
            overridden,
        })
    }

    /// If the profile's file cannot be read, the plan of the installation reports that.
    fn overridden(&self, backup: &Definitions) -> Option<String> {
        let declared = DefinitionsFile::from_profile(&self.release.profile)?.read().ok()?;
        let [_, changed] = DefinitionsDiff::for_restore(&declared, &backup.document).summaries();
        changed
    }

    /// Finds the backup of an interrupted rebuild, which may have begun on another computer.
    ///
    /// Anyone may have written the journal, so it must not select any other file on this computer,
    /// such as the definitions of another cluster.
    fn locate(&self, original: &Path) -> Result<PathBuf, Failure> {
        let own = self.folder.path.join(original.file_name().unwrap_or_default());
        if self.folder.backup(&own).is_some() && own.metadata().is_ok() {
            return Ok(own);
        }

        let message = format!(
            "the backup of the interrupted rebuild was not found in `{}`: `{}`",
            self.folder.path.display(),
            original.display()
        );
        let from_file = mqctl!["rebuild", self.release.profile.name, "--file", "PATH"];
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("run the same command on the computer that began the rebuild")
            .hint(from_file.comment("that file, a copy, or another backup")))
    }

    fn last_backup(&self) -> Result<PathBuf> {
        let Release { profile, target, .. } = self.release;
        let from_file = mqctl!["rebuild", profile.name, "--file", "PATH"];

        // A failed call must not make a rebuild replace the current definitions with old ones.
        if self.state.ready().next().is_some() {
            return Err(no_export(target, from_file.comment(self.folder.describe_last())).into());
        }
        if let Some(backup) = self.folder.last()? {
            return Ok(backup.file);
        }

        let message = format!(
            "no broker of `{}` exports its definitions, and `{}` contains no backup",
            target.release,
            self.folder.path.display()
        );
        let without_import = mqctl!["rebuild", profile.name, "--no-import"];
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(from_file.comment("a backup in another place"))
            .hint(without_import.comment("only what the profile declares"))
            .into())
    }
}

fn no_import() -> DefinitionsSource {
    let warning = "no backup is imported: the new cluster has only the users and queues that the \
                   profile declares";
    DefinitionsSource { import: None, warning: Some(warning.to_owned()), overridden: None }
}
