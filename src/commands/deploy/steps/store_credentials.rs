//! Stores the secrets in mqctl's Secret and in the secrets file, before any other step needs them.

use crate::commands::credentials::credentials_secret::CredentialsSecret;
use crate::commands::credentials::rotate;
use crate::commands::deploy::release_change::ReleaseChange;
use crate::engine::create_secret::{self, CreateSecret};
use crate::engine::{Action, LocalChange, Step};
use crate::release::credentials::ResolvedCredentials;
use crate::release::state::{ClusterState, Existence};
use crate::system::secret::SecretKind;

/// The steps that store the secrets in mqctl's Secret and in the secrets file.
pub(crate) fn store(change: &ReleaseChange<'_>) -> Vec<Step> {
    let credentials = change.credentials;
    let mut steps = Vec::new();

    // A new Secret comes first, because the API server lets only one mqctl process create it.
    if !change.state.secret_annotations.exists {
        steps.push(create_secret(change));
        steps.extend(write_secrets_file(credentials, Vec::new()));
        return steps;
    }

    // The fresh checkout of a pipeline gets no secret of a running release.
    if change.state.stateful_set.is_none() {
        steps.extend(write_secrets_file(credentials, credentials.to_generate()));
    }
    if !change.has_complete_secret() {
        let next = change.has_pending_password().then_some(SecretKind::NextPassword);
        steps.push(secret_of(change, next).write(describe_secret_change(change)));
    }
    steps
}

/// Writes new secrets into the secrets file. `generate` lists those that no earlier step has
/// generated.
pub(crate) fn write_secrets_file(
    credentials: &ResolvedCredentials,
    generate: Vec<SecretKind>,
) -> Option<Step> {
    let new = credentials.to_generate();
    let copied = credentials.missing_in_file();
    let origin = match (new.as_slice(), copied.as_slice()) {
        ([], []) => return None,
        (new, []) if generate.is_empty() => format!("{}: same as in the Secret", list(new)),
        (new, []) => format!("{}: generated, 32 characters", list(new)),
        ([], copied) => format!("{}: copied from the Secret in the cluster", list(copied)),
        (new, copied) => format!("{} generated, {} from the cluster", list(new), list(copied)),
    };

    let name = credentials.file_name();
    let write = [new, copied].concat();
    let step = Step::changes(&name, format!("{origin}, mode 0600"))
        .action(LocalChange::WriteSecretsFile { file: credentials.file.clone(), generate, write })
        .done(format!("{name} written"));
    Some(step)
}

/// Creates mqctl's Secret, and the namespace if it is missing.
fn create_secret(change: &ReleaseChange<'_>) -> Step {
    let with_namespace = change.state.namespace == Existence::Missing;
    let generate = change.credentials.to_generate();

    let title = format!("Secret {}", change.release.names.secret);
    let mut detail = match generate.as_slice() {
        [] => change.credentials.describe_sources(&SecretKind::BOTH),
        new => format!("{}: generated, 32 characters", list(new)),
    };
    if with_namespace {
        detail += &format!("; also creates namespace {}", change.release.target.namespace);
    }

    let secret = secret_of(change, None).manifest();
    Step::changes(&title, detail)
        .id(create_secret::STEP)
        .action(CreateSecret { with_namespace, secret, generate })
        .done(format!("{title} written"))
}

/// What changes in an existing Secret. If the credentials stay the same, the text says so: their
/// source alone would read as if they were new.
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

fn list(kinds: &[SecretKind]) -> String {
    kinds.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

/// The input for the manifest of mqctl's own Secret.
pub(crate) fn secret_of<'a>(
    change: &ReleaseChange<'a>,
    next: Option<SecretKind>,
) -> CredentialsSecret<'a> {
    let release = change.release;
    CredentialsSecret {
        release,
        tag: &release.profile.image.tag,
        recorded: None,
        next,
        is_next_in_use: false,
    }
}

/// The steps that give the brokers a password that was stored while none of them ran, and then
/// record that they have it. They come before the wait for ready pods: if the probes log in, no pod
/// becomes ready without the password.
pub(crate) fn apply_password(secret: &CredentialsSecret<'_>, state: &ClusterState) -> [Step; 2] {
    let user = &secret.release.profile.credentials.username;
    let (op, step) = rotate::planner::change_password(&secret.release.target, state, user);

    [
        step.action(Action::RepeatWhileBooting(op)),
        secret.write("records that the brokers have the new password"),
    ]
}
