//! Stores the secrets in mqctl's Secret and in the secrets file, before any other step needs them.

use crate::engine::create_secret::{self, CreateSecret};
use crate::engine::{Step, Verb};
use crate::live::state::Existence;
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::credentials::store::{keep_inherited, list, write_secrets_file};
use crate::operations::deploy::release_change::ReleaseChange;
use crate::system::secret::SecretKind;

/// The steps that store the secrets in the secrets file, and in mqctl's Secret if that exists.
pub(crate) fn store(change: &ReleaseChange<'_>) -> Vec<Step> {
    let credentials = change.credentials;
    let mut steps = Vec::new();
    if change.state.stateful_set.is_none() && change.release.profile.saves_inherited_secrets() {
        steps.extend(keep_inherited(credentials, &[], false));
    }
    if !change.state.secret_annotations.exists {
        steps.extend(write_secrets_file(credentials, Vec::new(), false));
        return steps;
    }

    // Don't write a running release's secrets into a pipeline's fresh checkout.
    if change.state.stateful_set.is_none() {
        steps.extend(write_secrets_file(credentials, credentials.to_generate(), false));
    }
    if !change.has_complete_secret() {
        let next = change.has_pending_password().then_some(SecretKind::NextPassword);
        steps.push(secret_of(change, next).write(describe_secret_change(change)));
    }
    steps
}

/// Creates mqctl's Secret if it's missing, and the namespace too. This comes before the secrets
/// file, because the API server lets only one mqctl process create the Secret.
pub(crate) fn create_secret(change: &ReleaseChange<'_>) -> Option<Step> {
    if change.state.secret_annotations.exists {
        return None;
    }

    let with_namespace = change.state.namespace == Existence::Missing;
    let generate = change.credentials.to_generate();

    let object = format!("Secret {}", change.release.names.secret);
    let mut detail = match generate.as_slice() {
        [] => change.credentials.describe_sources(&SecretKind::BOTH),
        new => format!("generated {} (32 characters)", list(new)),
    };
    if with_namespace {
        detail += &format!("; also creates namespace {}", change.release.target.namespace);
    }

    let secret = secret_of(change, None).manifest();
    let step = Step::changes(Verb::CREATE, object, detail)
        .id(create_secret::STEP)
        .action(CreateSecret { with_namespace, secret, generate });
    Some(step)
}

/// Describes what changes in an existing Secret. Says so if the credentials stay the same, because
/// giving only their source would suggest that they're new.
fn describe_secret_change(change: &ReleaseChange<'_>) -> String {
    let annotations = &change.state.secret_annotations;
    let missing: Vec<SecretKind> = SecretKind::BOTH
        .into_iter()
        .filter(|kind| annotations.keys.iter().all(|key| key != kind.secret_key()))
        .collect();
    if !missing.is_empty() {
        return change.credentials.describe_sources(&missing);
    }

    let tag = &change.release.profile.image.tag;
    if annotations.tag.as_ref() == Some(tag) {
        "adds the keys that the chart reads; cookie and password unchanged".to_owned()
    } else {
        format!("records the image tag {tag}; cookie and password unchanged")
    }
}

/// The input for the manifest of mqctl's own Secret.
pub(crate) fn secret_of<'a>(
    change: &ReleaseChange<'a>,
    next: Option<SecretKind>,
) -> CredentialsSecret<'a> {
    let release = change.release;
    CredentialsSecret { release, tag: &release.profile.image.tag, recorded: None, next }
}
