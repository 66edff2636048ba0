//! The actions that change only this computer: its files, and the secrets in the memory of mqctl.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::execution::Execution;
use crate::chart::{self, EmbeddedChart};
use crate::system::atomic_file::{self, Readers};
use crate::system::secret::{Secret, SecretKind};
use crate::system::secrets_file;

#[derive(Clone, Debug, PartialEq)]
pub enum LocalChange {
    /// Generates the missing secrets and writes them into the secrets file, before any other step
    /// needs them.
    WriteSecretsFile { file: PathBuf, generate: Vec<SecretKind>, write: Vec<SecretKind> },
    /// Generates a secret, such as the new password of a rotation.
    Generate(SecretKind),
    /// Uses the new secret of a rotation as the current one too, if the current one is unknown.
    UseNextIfUnset(SecretKind),
    /// Copies the secrets file. Only its owner can read the copy.
    BackUpSecretsFile { file: PathBuf, copy: PathBuf },
    /// Replaces these secrets in the secrets file.
    ReplaceSecrets { file: PathBuf, names: Vec<SecretKind> },
    /// Adds the secret values of the chart to this secrets file.
    WriteSecretValues(PathBuf),
    /// Makes the new secret of a rotation the current one, also in the secrets file if it is stored
    /// there.
    ActivateNextSecret { name: SecretKind, file: Option<PathBuf> },
    /// Writes a file that contains no secrets, either completely or not at all.
    WriteFile { path: PathBuf, text: String },
    /// Extracts one of mqctl's own charts into this folder, where Helm reads it.
    ExtractChart(EmbeddedChart, PathBuf),
}

impl LocalChange {
    /// The file beside the profile without which the plan cannot go on.
    pub(super) fn required_file(&self) -> Option<&Path> {
        match self {
            Self::ReplaceSecrets { file, .. }
            | Self::WriteSecretValues(file)
            | Self::BackUpSecretsFile { copy: file, .. }
            | Self::WriteFile { path: file, .. } => Some(file),
            Self::ActivateNextSecret { file, .. } => file.as_deref(),
            Self::WriteSecretsFile { .. }
            | Self::Generate(_)
            | Self::UseNextIfUnset(_)
            | Self::ExtractChart(..) => None,
        }
    }

    pub(super) fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        match self {
            Self::WriteSecretsFile { file, generate, write } => {
                for &kind in generate {
                    run.secrets.insert(kind, Secret::generate()?);
                }

                // The profile may be in a read-only checkout. The Secret in the cluster contains
                // all credentials.
                if let Err(error) = secrets_file::write_secrets(file, run.secrets, write) {
                    run.done_message = Some(format!(
                        "{error:#}; the credentials are only in the Secret in the cluster"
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
            Self::ExtractChart(chart, folder) => {
                chart::extract(*chart, folder).context("cannot extract the chart")?;
            }
        }
        Ok(())
    }
}
