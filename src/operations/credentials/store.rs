//! Steps that store secrets, for every plan that may be the first to need them.

use super::credentials_secret::CredentialsSecret;
use super::rotate::planner::change_password;
use crate::engine::{Action, LocalChange, Step, Verb};
use crate::live::credentials::{CredentialOrigin, ResolvedCredentials};
use crate::live::state::ClusterState;
use crate::system::secret::SecretKind;

/// Writes new secrets into the secrets file. `generate` lists those that no earlier step has
/// generated. Unless the file `is_only_copy`, the plan goes on if it can't be written.
pub(crate) fn write_secrets_file(
    credentials: &ResolvedCredentials,
    generate: Vec<SecretKind>,
    is_only_copy: bool,
) -> Option<Step> {
    let mut write = Vec::new();
    let mut origins = Vec::new();
    for kind in SecretKind::BOTH {
        origins.push(match credentials.origin(kind) {
            CredentialOrigin::Profile(_) | CredentialOrigin::File => continue,
            CredentialOrigin::Generated if generate.is_empty() => {
                "same as in the Secret".to_owned()
            }
            CredentialOrigin::Generated => "generated, 32 characters".to_owned(),
            CredentialOrigin::Cluster | CredentialOrigin::Backup => {
                "copied from the Secret in the cluster".to_owned()
            }
            CredentialOrigin::Variable(name) => format!("from ${name}"),
            CredentialOrigin::Values => "from your values".to_owned(),
        });
        write.push(kind);
    }

    let origin = match origins.as_slice() {
        [] => return None,
        [cookie, password] if cookie != password => format!("cookie {cookie}; password {password}"),
        [origin, ..] => format!("{}: {origin}", list(&write)),
    };

    let name = credentials.file_title.clone();
    let step = Step::changes(Verb::WRITE_NEW, name, format!("{origin}, mode 0600")).action(
        LocalChange::WriteSecretsFile {
            file: credentials.file.clone(),
            generate,
            write,
            is_only_copy,
        },
    );
    Some(step)
}

/// Gives a copy's own secrets file the credentials that it doesn't get otherwise. Without them, a
/// later rotation of the original would change what a reinstall of the copy uses. Unless the
/// file `is_only_copy`, the plan goes on if it can't be written.
pub(crate) fn keep_inherited(
    credentials: &ResolvedCredentials,
    replaced: &[SecretKind],
    is_only_copy: bool,
) -> Option<Step> {
    let mut names = credentials.inherited.as_ref()?.kinds.clone();
    names.retain(|kind| !replaced.contains(kind));
    let source = credentials.title_of_file_with(*names.first()?);

    let detail = format!("{} from {source}, mode 0600", list(&names));
    let file = credentials.file.clone();
    let write =
        LocalChange::WriteSecretsFile { file, generate: Vec::new(), write: names, is_only_copy };
    Some(Step::changes(Verb::WRITE_NEW, &credentials.file_title, detail).action(write))
}

pub(crate) fn list(kinds: &[SecretKind]) -> String {
    kinds.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

/// The steps that apply a password stored while the brokers were down, and then record that it's
/// set. They come before the wait for ready pods: if the probes log in, no pod can become ready
/// without the password.
pub(crate) fn apply_password(secret: &CredentialsSecret<'_>, state: &ClusterState) -> [Step; 2] {
    let user = &secret.release.profile.credentials.username;
    let (op, step) = change_password(&secret.release.target, state, user);

    [
        step.action(Action::RepeatWhileBooting(op)),
        secret.write("records that the brokers have the new password"),
    ]
}
