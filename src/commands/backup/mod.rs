//! `mqctl backup …`: file-level backups that include messages.
//!
//! A stopped broker's files are archived with tar and stored in a directory or with restic. Brokers
//! are copied from the highest ordinal down, so the first pod always has the newest data, and a
//! restore gets the right boot order just by scaling up the StatefulSet.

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

/// Back up and restore a cluster, including its messages
///
/// A backup is a copy of each broker's files, stored in a directory or a restic repository. restic
/// reads its password and S3 keys from its usual environment variables.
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
    /// Profile or release name
    pub name: Option<String>,
    /// Directory or restic repository to use (default: `backup.repository`)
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
    /// Neither the flag nor the profile specifies a repository, or restic isn't installed.
    fn open(&self, context: &Context, release: &Release) -> Result<Repository> {
        let location = match (&self.repository, &release.profile.backup.repository) {
            // Parsed here because clap's error would echo the value, which may contain a password.
            (Some(flag), _) => flag.parse().map_err(|expected| {
                Failure::new(ErrorKind::Usage, format!("--repository: {expected}"))
            })?,
            (None, Some(location)) => location.clone(),
            (None, None) => {
                let setting = Text::setting("backup: {repository: ../backups}");
                return Err(Failure::new(ErrorKind::Usage, "no backup repository specified")
                    .hint("pass --repository with a directory or s3:HOST/BUCKET")
                    .hint(setting.comment("or add this to the profile"))
                    .into());
            }
        };

        match location {
            Location::Directory(dir) => Ok(Repository::dir(context, path::absolute(dir)?)),
            Location::Restic(repository) => Repository::restic(context, repository),
        }
    }

    /// Returns NAME if there's no such profile, in which case the release may exist only in the
    /// repository.
    fn without_profile(&self, context: &Context) -> Option<&str> {
        if context.globals.profile.is_some() {
            return None;
        }

        let name = self.name.as_deref()?;
        let is_missing = profile::find(name, None, &context.search_path()).is_err();
        (is_missing && !name.contains('/')).then_some(name)
    }

    /// Loads the release for commands that don't need it to be running. Without a profile, only its
    /// name is known.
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

    /// The `--repository` arguments to repeat in suggested commands.
    pub(crate) fn flag(&self) -> Vec<&str> {
        self.repository.iter().flat_map(|location| ["--repository", location]).collect()
    }
}
