//! `mqctl backup …`: copies of the brokers' files, with their messages.
//!
//! tar reads the files of a stopped broker, and a folder or restic stores them. The brokers are
//! copied from the highest ordinal down, so the first pod always has the newest data, and a restore
//! gets the right order by scaling the StatefulSet up.

use std::path;

use anyhow::Result;
use clap::{Args, Subcommand};

use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::discovery;
use crate::operations::backup::repository::Repository;
use crate::profile::backup::Location;
use crate::profile::{self, Release, draft};
use crate::text::Text;

pub(crate) mod create;
pub(crate) mod list;
pub(crate) mod restore;
pub(crate) mod verify;

/// Back up and restore the brokers with their messages
///
/// A backup is a copy of each broker's files. It's stored in a directory or a restic repository.
/// restic reads its password and the keys of S3 from its usual environment variables.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl backup create prodmq --repository backups      copy each broker
  mqctl backup verify prodmq --repository backups      boot and check the copy
  mqctl backup restore prodmq --repository backups     restore the newest copy")]
pub struct BackupArgs {
    #[command(subcommand)]
    pub command: BackupCommand,
}

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    Create(create::CreateArgs),
    List(list::BackupListArgs),
    Verify(verify::VerifyArgs),
    Restore(restore::RestoreArgs),
}

// A doc comment would replace the help of the commands that flatten these arguments.
#[derive(Debug, Args)]
pub struct RepositoryArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Use this folder or restic repository (default: `backup.repository`)
    #[arg(long, value_name = "LOCATION")]
    pub repository: Option<String>,
}

pub(crate) fn run(args: &BackupArgs, context: &Context) -> Result<ExitCode> {
    match &args.command {
        BackupCommand::Create(args) => create::run(args, context),
        BackupCommand::List(args) => list::run(args, context),
        BackupCommand::Verify(args) => verify::run(args, context),
        BackupCommand::Restore(args) => restore::run(args, context),
    }
}

impl BackupArgs {
    pub(crate) fn operation(&self) -> Option<OperationKind> {
        match self.command {
            BackupCommand::Create(_) => Some(OperationKind::Backup),
            BackupCommand::Restore(_) => Some(OperationKind::Restore),
            BackupCommand::List(_) | BackupCommand::Verify(_) => None,
        }
    }
}

impl RepositoryArgs {
    /// # Errors
    /// Neither the flag nor the profile names a repository, or restic is missing.
    fn open(&self, context: &Context, release: &Release) -> Result<Repository> {
        let location = match (&self.repository, &release.profile.backup.repository) {
            // clap would quote the value, which may contain a password.
            (Some(flag), _) => flag.parse().map_err(|expected| {
                Failure::new(ErrorKind::Usage, format!("--repository: {expected}"))
            })?,
            (None, Some(location)) => location.clone(),
            (None, None) => {
                let setting = Text::setting("backup: {repository: ../backups}");
                return Err(Failure::new(ErrorKind::Usage, "no repository for backups given")
                    .hint("pass --repository with a folder, or with s3:HOST/BUCKET")
                    .hint(setting.comment("or this in the profile"))
                    .into());
            }
        };

        match location {
            Location::Folder(folder) => Ok(Repository::folder(context, path::absolute(folder)?)),
            Location::Restic(repository) => Repository::restic(context, repository),
        }
    }

    /// The NAME, if it is no profile. The release may then exist only in the repository.
    fn without_profile(&self, context: &Context) -> Option<&str> {
        let name = self.name.as_deref().filter(|_| context.globals.profile.is_none())?;
        let is_missing = profile::find(name, None, &context.search_path()).is_err();
        (is_missing && !name.contains('/')).then_some(name)
    }

    /// For the commands that need no running release. Without a profile, it has only its name.
    fn load(&self, context: &Context) -> Result<Release> {
        let Some(name) = self.without_profile(context) else {
            return discovery::load(context, self.name.as_deref());
        };

        let mut profile = draft::default_profile()?;
        profile.release = name
            .parse()
            .map_err(|expected| Failure::new(ErrorKind::Usage, format!("NAME: {expected}")))?;
        name.clone_into(&mut profile.name);
        context.set_target_flags(context.globals.namespace.as_deref());
        context.release(profile)
    }

    /// The flag for hints.
    pub(crate) fn flag(&self) -> Vec<&str> {
        self.repository.iter().flat_map(|location| ["--repository", location]).collect()
    }
}
