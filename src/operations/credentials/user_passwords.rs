//! Stores the generated passwords of `users`, before a broker or an application gets them.

use std::path::PathBuf;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Step, Task};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::credentials::generated_passwords::GeneratedPasswords;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::references::SecretValues;
use crate::system::secrets_file;

/// The steps for the Secret and for the secrets file, if they lack a password.
pub(crate) fn store(
    release: &Release,
    state: &ClusterState,
    passwords: &GeneratedPasswords,
) -> Vec<Step> {
    let mut steps = Vec::from_iter(write_secret(release, state, passwords));
    steps.extend(write_file(release, passwords));
    steps
}

fn write_secret(
    release: &Release,
    state: &ClusterState,
    passwords: &GeneratedPasswords,
) -> Option<Step> {
    if passwords.unstored.is_empty() {
        return None;
    }
    let Release { target, names, .. } = release;

    let mut secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": names.user_passwords, "labels": target.own_labels()},
    });
    for (user, password) in passwords.all.reveal_all() {
        secret["data"][user] = STANDARD.encode(password).into();
    }
    let manifest = vec![StdinPart::hidden("passwords of the users", secret.to_string())];

    // `create` fails if another mqctl process has stored its own passwords meanwhile.
    let write = if state.user_passwords.is_some() {
        kubectl::apply(target, &[Kind::Secret.named(&names.user_passwords)], manifest)
    } else {
        kubectl::create(target, Kind::Secret, manifest)
    };
    let effects =
        passwords.unstored.iter().map(|(user, origin)| format!("+ password of `{user}`: {origin}"));

    let title = format!("Secret {}", names.user_passwords);
    let step = Step::changes(&title, "outside the release")
        .effects(effects)
        .run(write)
        .done(format!("{title} written"));
    Some(step)
}

fn write_file(release: &Release, passwords: &GeneratedPasswords) -> Option<Step> {
    let file = passwords.file.clone()?;
    let replaces = !passwords.in_file.conflicts_with(&passwords.all).is_empty();
    if !replaces && passwords.in_file.contains_all(&passwords.all) {
        return None;
    }

    let title = secrets_file::title(&file, &release.profile.path);
    let backup = if replaces { "; keeps a copy of the old file" } else { "" };
    let step = Step::changes(&title, format!("passwords of `users`, as in the Secret{backup}"))
        .action(CopyToFile { file, passwords: passwords.all.clone(), replaces })
        .done(format!("passwords of `users` copied to {title}"));
    Some(step)
}

#[derive(Debug)]
struct CopyToFile {
    file: PathBuf,
    passwords: SecretValues,
    /// Whether the file has another password for one of the users.
    replaces: bool,
}

impl CopyToFile {
    fn write(&self) -> Result<()> {
        if self.replaces
            && let Some(copy) = secrets_file::backup_path(&self.file)
        {
            secrets_file::back_up(&self.file, &copy)?;
        }
        secrets_file::write_users(&self.file, &self.passwords)
    }
}

impl Task for CopyToFile {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        // The profile may be in a read-only checkout.
        if let Err(error) = self.write() {
            run.done_message =
                Some(format!("{error:#}; the passwords are only in the Secret in the cluster"));
        }
        Ok(())
    }
}
