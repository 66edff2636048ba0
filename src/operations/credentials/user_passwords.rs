//! Stores the passwords generated for `users` before any broker or application gets them.

use std::path::Path;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::engine::{Step, Verb};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::credentials::generated_passwords::GeneratedPasswords;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::references::SecretValues;
use crate::system::secrets_file;

/// The steps that add any missing passwords to the Secret and the secrets file.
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

    let encoded = passwords.all.reveal_all().map(|(user, text)| (user, STANDARD.encode(text)));
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": names.user_passwords, "labels": target.own_labels()},
        "data": encoded.collect::<Value>(),
    });
    let manifest = vec![StdinPart::hidden("user passwords", secret.to_string())];

    // `create` fails if another mqctl process stored its own passwords in the meantime.
    let write = if state.user_passwords.is_some() {
        kubectl::apply(target, &[Kind::Secret.named(&names.user_passwords)], manifest)
    } else {
        kubectl::create(target, Kind::Secret, manifest)
    };
    let effects = passwords
        .unstored
        .iter()
        .map(|(user, origin)| format!("+ password for `{user}`: {origin}"));

    let object = format!("Secret {}", names.user_passwords);
    let step =
        Step::changes(Verb::WRITE, object, "outside the release").effects(effects).run(write);
    Some(step)
}

fn write_file(release: &Release, passwords: &GeneratedPasswords) -> Option<Step> {
    let file = passwords.file.clone()?;
    let replaces = !passwords.in_file.conflicts_with(&passwords.all).is_empty();
    if !replaces && passwords.in_file.contains_all(&passwords.all) {
        return None;
    }

    let object = secrets_file::title(&file, &release.profile.path);
    let backup = if replaces { "; backs up the old file" } else { "" };
    let detail = format!("copies the user passwords from the Secret{backup}");
    let passwords = passwords.all.clone();
    let step = Step::changes(Verb::WRITE, &object, detail).then(move |run| {
        // The profile may be in a read-only checkout.
        if let Err(error) = copy_to_file(&file, &passwords, replaces) {
            run.done_message =
                Some(format!("The passwords are only stored in the cluster's Secret: {error:#}"));
        }
        Ok(())
    });
    Some(step.done(format!("Copied the user passwords to {object}")))
}

/// `replaces` says that the file contains a different password for one of the users.
fn copy_to_file(file: &Path, passwords: &SecretValues, replaces: bool) -> Result<()> {
    if replaces && let Some(copy) = secrets_file::backup_path(file) {
        secrets_file::back_up(file, &copy)?;
    }
    secrets_file::write_users(file, passwords)
}
