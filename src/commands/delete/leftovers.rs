//! What a purge leaves behind, and the commands that delete it.

use anyhow::Result;

use crate::context::Context;
use crate::kube::objects::{Kind, ObjectName, SecretObject};
use crate::live::state::ClusterState;
use crate::operations::brokers::volumes;
use crate::operations::definitions::backup_dir::BackupDir;
use crate::profile::Release;
use crate::text::{Text, mqctl, text};

pub(super) struct Leftovers<'a> {
    release: &'a Release,
    objects: Vec<ObjectName>,
    exports: BackupDir,
    /// The `mqctl backup` repository, which `delete` never touches.
    backups: Option<String>,
}

impl<'a> Leftovers<'a> {
    pub(super) fn find(
        context: &Context,
        release: &'a Release,
        state: &ClusterState,
    ) -> Result<Self> {
        let Release { profile, target, names } = release;
        let wanted = [
            &names.secret_values,
            &names.user_passwords,
            &names.retired,
            &profile.authority_secret(),
        ];
        let secrets = context.tools.api(target).get_all::<SecretObject>(wanted).require()?;

        let mut objects: Vec<_> =
            secrets.iter().map(|secret| Kind::Secret.named(&secret.metadata.name)).collect();
        for claim in volumes::fetch_old_claims(context, target)? {
            objects.push(Kind::PersistentVolumeClaim.named(&claim.metadata.name));
        }

        let last_backup =
            state.journal.last_backup.as_ref().map(|last| last.repository.to_string());
        Ok(Self {
            release,
            objects,
            exports: BackupDir::of(context, target)?,
            backups: last_backup
                .or_else(|| profile.backup.repository.as_ref().map(ToString::to_string)),
        })
    }

    /// Warns if the Secret has the only copy of the credentials.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: looks for the secrets file")]
    pub(super) fn warning(&self, state: &ClusterState) -> Option<Text> {
        let profile = &self.release.profile;
        let has_file = profile.secrets_files().nearest().is_file();
        let is_only_copy = state.secret.is_some() && profile.has_secrets_file() && !has_file;
        is_only_copy.then(|| {
            text![
                "the password isn't saved in a secrets file; to save it, run: ",
                mqctl!["credentials", "adopt", profile.name]
            ]
        })
    }

    pub(super) fn summary(&self) -> String {
        let mut parts = vec!["the namespace".to_owned(), "the history".to_owned()];
        parts.extend(self.objects.iter().map(ToString::to_string));
        parts.push("the profile and its files".to_owned());
        parts.join(", ")
    }

    /// The lines to print after a purge. They never suggest deleting the namespace, the profile or
    /// its secrets files, which other releases may depend on.
    pub(super) fn describe(&self) -> Vec<Text> {
        let Release { target, names, .. } = self.release;

        let objects = target
            .kubectl(&[
                "delete",
                "--ignore-not-found",
                &Kind::ConfigMap.named(&names.journal).to_string(),
            ])
            .args(self.objects.iter().map(ToString::to_string));

        let mut lines = vec![
            "Purged. The rest is kept for a later reinstall or restore. To delete it too:".into(),
            text!["  ", objects.comment("includes the history")],
            text![
                "  ",
                self.exports.delete_command().comment("saved definitions, with password hashes")
            ],
        ];
        lines.extend(
            self.backups
                .iter()
                .map(|place| text!["Backups, including messages, are still in ", place]),
        );
        lines
    }
}
