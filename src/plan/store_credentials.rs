//! Stores the secrets in mqctl's Secret and in the secrets file, before any other step needs them. Pure.

use super::{Action, Condition, Step, rotate};
use crate::cluster::{ClusterState, Existence};
use crate::credentials::ResolvedCredentials;
use crate::plan::credentials_secret::CredentialsSecret;
use crate::plan::release_change::ReleaseChange;
use crate::tools::secret::SecretKind;

/// Returns the step that writes new secrets into the secrets file. `generate` lists those that no earlier step has
/// generated.
pub(super) fn write_secrets_file(found: &ResolvedCredentials, generate: Vec<SecretKind>) -> Option<Step> {
    let (new, from_cluster) = (found.to_generate(), found.missing_in_file());
    let write = [new.clone(), from_cluster.clone()].concat();
    if write.is_empty() {
        return None;
    }
    let detail = match (new.is_empty(), from_cluster.is_empty()) {
        (false, true) if generate.is_empty() => format!("{}: same as in the Secret, mode 0600", list(&new)),
        (false, true) => format!("{}: generated, 32 characters, mode 0600", list(&new)),
        (true, false) => format!("{}: copied from the Secret in the cluster, mode 0600", list(&from_cluster)),
        _ => format!("{} generated, {} from the cluster, mode 0600", list(&new), list(&from_cluster)),
    };
    let action = Action::WriteSecretsFile { file: found.file.clone(), generate, write };
    let name = found.file_name();
    Some(Step::changes(&name, detail).action(action).done(format!("{name} written")))
}

fn list(names: &[SecretKind]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

/// Returns the steps that store the secrets in mqctl's Secret and in the secrets file. If the Secret does not exist
/// yet, it comes first, because the API server lets only one mqctl process create it.
pub(super) fn store(change: &ReleaseChange<'_>) -> Vec<Step> {
    if !change.state.secret_annotations.exists {
        let file = write_secrets_file(change.credentials, Vec::new());
        return std::iter::once(create_secret(change)).chain(file).collect();
    }
    let mut steps: Vec<Step> =
        write_secrets_file(change.credentials, change.credentials.to_generate()).into_iter().collect();
    if !change.has_complete_secret() {
        let next = change.has_pending_password().then_some(SecretKind::NextPassword);
        steps.push(secret_of(change, next).write(difference(change)));
    }
    steps
}

/// Returns the step that creates mqctl's Secret, and the namespace if it is missing.
fn create_secret(change: &ReleaseChange<'_>) -> Step {
    let with_namespace = change.state.namespace == Existence::Missing;
    let generate = change.credentials.to_generate();
    let mut detail = match generate.as_slice() {
        [] => change.credentials.describe_sources(&SecretKind::BOTH),
        new => format!("{}: generated, 32 characters", list(new)),
    };
    if with_namespace {
        detail += &format!("; also creates namespace {}", change.release.target.namespace);
    }
    let title = format!("Secret {}", change.release.names.secret);
    let action = Action::CreateSecret { with_namespace, secret: secret_of(change, None).manifest(), generate };
    Step::changes(&title, detail).action(action).done(format!("{title} written"))
}

/// Returns what changes in an existing Secret. If the credentials stay the same, the text says so: their source alone
/// would read as if they were new.
fn difference(change: &ReleaseChange<'_>) -> String {
    let (noted, tag) = (&change.state.secret_annotations, &change.release.profile.image.tag);
    let is_missing = |name: &SecretKind| !noted.keys.iter().any(|key| key == name.secret_key());
    let missing: Vec<SecretKind> = SecretKind::BOTH.into_iter().filter(is_missing).collect();
    if !missing.is_empty() {
        return change.credentials.describe_sources(&missing);
    }
    let what = if noted.tag.as_ref() == Some(tag) {
        "adds the keys that the chart reads".to_owned()
    } else {
        format!("records the image tag {tag}")
    };
    format!("{what}; cookie and password unchanged")
}

/// Returns the input for the manifest of mqctl's own Secret.
pub(super) fn secret_of<'a>(change: &ReleaseChange<'a>, next: Option<SecretKind>) -> CredentialsSecret<'a> {
    let ReleaseChange { release, .. } = *change;
    CredentialsSecret { release, tag: &release.profile.image.tag, next, ahead: None }
}

/// Returns the steps that give the brokers a password that was stored while none of them ran, and then note that they
/// have it. They come before the wait for ready pods: if the probes log in, no pod becomes ready without the password.
pub(super) fn apply_password(secret: &CredentialsSecret<'_>, state: &ClusterState) -> [Step; 2] {
    let user = &secret.release.profile.credentials.username;
    let (call, step) = rotate::change_password_call(&secret.release.target, state, user);
    [step.wait(Condition::AcceptedByBootingNode(call)), secret.write("records that the brokers have the new password")]
}
