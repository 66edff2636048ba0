//! Selects the definitions that a rebuild imports, and checks them before anything is deleted.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::RebuildArgs;
use crate::context::Context;
use crate::definitions::harm::{Harm, OnPermissionChange, PermissionChanges};
use crate::definitions::{
    Definitions, DefinitionsDiff, DefinitionsDocument, DefinitionsFile, Import,
};
use crate::error::{ErrorKind, Failure};
use crate::live::journal::Rebuild;
use crate::live::state::ClusterState;
use crate::operations::definitions::backup;
use crate::operations::definitions::backup_dir::BackupDir;
use crate::operations::definitions::compare::{Broker, fetch_cut_offs};
use crate::operations::definitions::export_first::{Exporter, no_export};
use crate::profile::Release;
use crate::text::mqctl;

pub(super) struct DefinitionsSource {
    pub(super) import: Option<Import>,
    /// What the new cluster will be missing. `None` for a fresh export.
    pub(super) warning: Option<String>,
    /// The entries overridden by the profile's `definitions` file, which is imported last.
    pub(super) overridden: Option<String>,
}

impl DefinitionsSource {
    /// For a rebuild that was interrupted after the new brokers started, since clients may have
    /// connected to them in the meantime.
    pub(super) fn consider_clients(
        &mut self,
        context: &Context,
        release: &Release,
        pod: &str,
    ) -> Result<()> {
        let Release { profile, target, .. } = release;
        let Some(import) = &mut self.import else { return Ok(()) };

        // Without an export, every permission in the backup counts as a possible change.
        let exported = backup::fetch(context, target, pod).ok();
        context.stop_if_interrupted()?;
        let changes = PermissionChanges::of(&import.definitions.read()?, exported.as_ref());

        let version = exported.as_ref().and_then(DefinitionsDocument::version);
        let on_permission_change = OnPermissionChange::of(version.or(Some(&profile.image.tag)));
        let broker = Broker { target, pod, on_permission_change };
        let cut_offs = fetch_cut_offs(context, broker, &changes)?;

        import.harm = Harm::of(false, &cut_offs);
        import.warnings.extend(cut_offs.into_iter().map(|cut_off| cut_off.warning));
        Ok(())
    }
}

pub(super) struct SourceInput<'a> {
    pub(super) release: &'a Release,
    pub(super) state: &'a ClusterState,
    pub(super) dir: &'a BackupDir,
    pub(super) exporter: Option<&'a Exporter>,
}

impl SourceInput<'_> {
    /// In order of preference: the flags, a fresh export, the interrupted rebuild's backup, and the
    /// latest backup.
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
        let mut checked = DefinitionsFile::new(self.dir.new_file(), profile)
            .examine_text(exporter.json(), profile)?;
        checked.accept_as_before();
        if checked.failure().is_some() {
            // The file doesn't exist yet, so errors shouldn't point to it.
            checked.definitions.file = format!("the export from {}", exporter.pod).into();
        }

        let overridden = self.overridden(&checked.content);
        let import = checked.import().map_err(|failure| {
            let export = mqctl!["definitions", "export", profile.name, "--file", "fixed.json"];
            Failure { unchanged: true, ..failure }
                .hint(export.comment("fix it, then rerun with --file fixed.json"))
        })?;
        Ok(DefinitionsSource { import: Some(import), warning: None, overridden })
    }

    fn read_file(&self, file: &Path) -> Result<DefinitionsSource> {
        let profile = &self.release.profile;
        let mut checked = DefinitionsFile::new(file.to_owned(), profile).examine(profile)?;
        checked.accept_as_before();
        let overridden = self.overridden(&checked.content);

        let origin = match self.dir.backup(file) {
            Some(backup) => format!("the backup from {backup}"),
            None => file.display().to_string(),
        };
        let warning = format!("the new cluster will be missing anything declared after {origin}");
        Ok(DefinitionsSource {
            import: Some(checked.import()?),
            warning: Some(warning),
            overridden,
        })
    }

    /// Ignores an unreadable `definitions` file, since the install planner reports that.
    fn overridden(&self, backup: &Definitions) -> Option<String> {
        let declared = DefinitionsFile::from_profile(&self.release.profile)?.read().ok()?;
        let [_, changed] = DefinitionsDiff::for_restore(&declared, &backup.document).summaries();
        changed
    }

    /// Finds the backup for an interrupted rebuild, which may have started on another machine.
    ///
    /// The journal is untrusted, so it must not be able to select an arbitrary local file, such as
    /// another cluster's definitions.
    fn locate(&self, original: &Path) -> Result<PathBuf, Failure> {
        let own = self.dir.path.join(original.file_name().unwrap_or_default());
        if self.dir.backup(&own).is_some() && own.metadata().is_ok() {
            return Ok(own);
        }

        let message = format!(
            "could not find the interrupted rebuild's backup in `{}` (it was saved as `{}`)",
            self.dir.path.display(),
            original.display()
        );
        let from_file = mqctl!["rebuild", self.release.profile.name, "--file", "PATH"];
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("rerun the command on the machine that started the rebuild")
            .hint(from_file.comment("use that file, a copy, or another backup")))
    }

    fn last_backup(&self) -> Result<PathBuf> {
        let Release { profile, target, .. } = self.release;
        let from_file = mqctl!["rebuild", profile.name, "--file", "PATH"];

        // A ready broker has the current definitions. Don't fall back to stale ones just because
        // one call failed.
        if self.state.ready().next().is_some() {
            return Err(no_export(target, from_file.comment(self.dir.describe_last())).into());
        }
        if let Some(backup) = self.dir.last()? {
            return Ok(backup.file);
        }

        let message = format!(
            "could not export definitions from any broker in `{}`, and `{}` contains no backup",
            target.release,
            self.dir.path.display()
        );
        let without_import = mqctl!["rebuild", profile.name, "--no-import"];
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(from_file.comment("use a backup stored elsewhere"))
            .hint(without_import.comment("recreate only what the profile declares"))
            .into())
    }
}

fn no_import() -> DefinitionsSource {
    let warning = "no backup will be imported, so the new cluster will have only the users and queues \
         that the profile declares";
    DefinitionsSource { import: None, warning: Some(warning.to_owned()), overridden: None }
}
