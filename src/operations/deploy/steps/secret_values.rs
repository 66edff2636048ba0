//! Stores the secret values that a profile refers to. Their Secret isn't part of the release, so
//! they survive `mqctl delete` and are available to a checkout that has no secrets file.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::chart;
use crate::engine::{Danger, LocalChange, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::credentials::ResolvedCredentials;
use crate::live::state::ClusterState;
use crate::operations::deploy::request::ChangeRequest;
use crate::profile::Release;
use crate::profile::helm::templates;
use crate::system::process::StdinPart;
use crate::system::secret::references::{SecretValues, reference};
use crate::system::secrets_file;
use crate::text::mqctl;
use crate::text::plurals;

/// Refuses a change if a secret value is neither in the secrets file nor in the cluster.
pub(crate) fn require_all(request: &ChangeRequest<'_>) -> Result<(), Failure> {
    let credentials = request.credentials;
    let mut missing = request.release.profile.secret_value_names();
    missing.retain(|name| credentials.secrets.values.reveal(name).is_none());
    if missing.is_empty() {
        return require_credentials_for_templates(request);
    }

    let message = format!(
        "the profile refers to secret values that are neither in {} nor in Secret `{}`: {}",
        credentials.file_title,
        request.release.names.secret_values,
        Vec::from_iter(missing).join(", ")
    );
    let hint = format!("add them under `values:` in {} (chmod 600)", credentials.file.display());
    Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint))
}

/// Templates in the profile get their credentials automatically, but one inside a secret value isn't
/// known when the profile is loaded.
fn require_credentials_for_templates(request: &ChangeRequest<'_>) -> Result<(), Failure> {
    let profile = &request.release.profile;
    let mut unset = profile.chart.credential_values();
    unset.retain(|(path, _)| chart::find_in(&profile.values, path).is_none());

    for name in profile.secret_value_names() {
        let text = request.credentials.secrets.values.reveal(&name).unwrap_or_default();
        let Some((path, kind)) = unset.iter().find(|(path, _)| templates::reads_value(text, path))
        else {
            continue;
        };

        let key = path.join(".");
        let message =
            format!("the secret value `{name}` reads `{key}`, so it would render an empty {kind}");
        let setting =
            path.iter().rfold(reference(kind.key()), |value, key| format!("{{{key}: {value}}}"));
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message)
            .hint(format!("add this to the profile: values: {setting}")));
    }
    Ok(())
}

/// Writes the Secret, unless it already contains all of these values.
pub(crate) fn write_secret(
    release: &Release,
    state: &ClusterState,
    values: &SecretValues,
) -> Option<Step> {
    let Release { profile, target, names } = release;
    if profile.secret_value_names().is_empty() || state.secret_values.contains_all(values) {
        return None;
    }

    // Overwriting is destructive, because the Secret may hold the only copy of a value, and the
    // secrets file may be the stale one.
    let object = format!("Secret {}", names.secret_values);
    let replaced = values.conflicts_with(&state.secret_values);
    let step = if replaced.is_empty() {
        let detail = format!("the chart's secret values; `{}` keeps them", mqctl!["delete"]);
        Step::changes(Verb::WRITE, &object, detail)
    } else {
        Step::destroys(
            Danger::OverwritesSecrets,
            Verb::WRITE,
            &object,
            format!("replaces the secret values {}", replaced.join(", ")),
        )
    };

    let mut merged = values.clone();
    merged.add_missing(&state.secret_values);
    let data: Map<String, Value> = merged
        .reveal_all()
        .map(|(name, value)| (name.to_owned(), STANDARD.encode(value).into()))
        .collect();
    let manifest = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "Opaque",
        "metadata": {"name": names.secret_values, "labels": target.own_labels()},
        "data": data,
    });

    let stdin = vec![StdinPart::hidden(&object, manifest.to_string())];
    let apply = kubectl::apply(target, &[Kind::Secret.named(&names.secret_values)], stdin);
    Some(step.run(apply))
}

/// Writes imported secret values to the secrets file, unless it already contains them. If it has
/// different ones under the same names, it's backed up first.
pub(crate) fn write_file(stored: &ResolvedCredentials, values: &SecretValues) -> Option<Step> {
    if stored.secrets.values.contains_all(values) {
        return None;
    }

    let file = &stored.file;
    let object = file.file_name().unwrap_or_default().to_string_lossy();
    let names: Vec<&str> = values.reveal_all().map(|(name, _)| name).collect();
    let detail = format!("{} from the chart", plurals::count(names.len(), "secret value"));

    let mut step = Step::changes(Verb::WRITE, &*object, detail).notes(names);
    if !values.conflicts_with(&stored.secrets.values).is_empty()
        && let Some(copy) = secrets_file::backup_path(file)
    {
        let keep_copy = LocalChange::BackUpSecretsFile { file: file.to_owned(), copy };
        step = step.action(keep_copy);
    }
    let step = step.action(LocalChange::WriteSecretValues(file.to_owned()));
    Some(step.done(format!("Moved the secret values to {object}")))
}
