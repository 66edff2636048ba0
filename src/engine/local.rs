//! Actions that only affect this machine: local files, and the secrets that mqctl holds in memory.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::execution::Execution;
use crate::chart::{self, EmbeddedChart};
use crate::system::atomic_file::{self, Readers};
use crate::system::secret::{Secret, SecretKind};
use crate::system::secrets_file;

#[derive(Clone, Debug, PartialEq)]
pub enum LocalChange {
    /// Generates any missing secrets and writes them to the secrets file before another step needs
    /// them.
    WriteSecretsFile {
        file: PathBuf,
        generate: Vec<SecretKind>,
        write: Vec<SecretKind>,
        is_only_copy: bool,
    },
    /// Generates a secret, such as the new password for a rotation.
    Generate(SecretKind),
    /// Falls back to a rotation's new secret if the current one is unknown.
    UseNextIfUnset(SecretKind),
    /// Copies the secrets file. Only its owner can read the copy.
    BackUpSecretsFile { file: PathBuf, copy: PathBuf },
    /// Replaces these secrets in the secrets file.
    ReplaceSecrets { file: PathBuf, names: Vec<SecretKind> },
    /// Adds the chart's secret values to this secrets file.
    WriteSecretValues(PathBuf),
    /// Makes a rotation's new secret the current one, and updates the secrets file if it's stored
    /// there.
    ActivateNextSecret { name: SecretKind, file: Option<PathBuf> },
    /// Atomically writes a file that contains no secrets.
    WriteFile { path: PathBuf, text: String },
    /// Deletes a file if it exists.
    RemoveFile(PathBuf),
    /// Extracts one of mqctl's own charts into this directory for Helm to read.
    ExtractChart(EmbeddedChart, PathBuf),
}

impl LocalChange {
    /// The file that must be writable for the plan to continue.
    pub(super) fn required_file(&self) -> Option<&Path> {
        match self {
            Self::WriteSecretsFile { file, is_only_copy: true, .. }
            | Self::ReplaceSecrets { file, .. }
            | Self::WriteSecretValues(file)
            | Self::BackUpSecretsFile { copy: file, .. }
            | Self::WriteFile { path: file, .. } => Some(file),
            Self::ActivateNextSecret { file, .. } => file.as_deref(),
            Self::WriteSecretsFile { .. }
            | Self::RemoveFile(_)
            | Self::Generate(_)
            | Self::UseNextIfUnset(_)
            | Self::ExtractChart(..) => None,
        }
    }

    pub(super) fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        match self {
            Self::WriteSecretsFile { file, generate, write, is_only_copy } => {
                for &kind in generate {
                    run.secrets.insert(kind, Secret::generate()?);
                }

                // The profile may be in a read-only checkout. The Secret in the cluster contains
                // all credentials.
                if let Err(error) = secrets_file::write_secrets(file, run.secrets, write) {
                    if *is_only_copy {
                        return Err(error);
                    }
                    run.done_message = Some(format!(
                        "The credentials are stored only in the cluster's Secret: {error:#}"
                    ));
                }
            }
            Self::Generate(kind) => run.secrets.insert(*kind, Secret::generate()?),
            Self::UseNextIfUnset(kind) => run.secrets.use_next_if_unset(*kind),
            Self::BackUpSecretsFile { file, copy } => secrets_file::back_up(file, copy)?,
            Self::ReplaceSecrets { file, names } => {
                secrets_file::write_secrets(file, run.secrets, names)?;
            }
            Self::WriteSecretValues(file) => secrets_file::write_values(file, &run.secrets.values)?,
            Self::ActivateNextSecret { name, file } => {
                run.secrets.activate_next(*name);
                if let Some(file) = file {
                    secrets_file::write_secrets(file, run.secrets, &[*name])?;
                }
            }
            Self::WriteFile { path, text } => atomic_file::write(path, text, Readers::Umask)?,
            Self::RemoveFile(path) => atomic_file::remove(path)?,
            Self::ExtractChart(chart, dir) => {
                chart::extract(*chart, dir).context("cannot extract the chart")?;
            }
        }
        Ok(())
    }
}
