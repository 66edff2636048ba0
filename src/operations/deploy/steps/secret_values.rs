//! Stores the secret values that a profile refers to. Their Secret isn't part of the release, so
//! they survive `mqctl delete` and are available to a checkout that has no secrets file.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::engine::{LocalChange, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::state::ClusterState;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::references::SecretValues;
use crate::system::units;
use crate::text::mqctl;

/// Refuses a change if a secret value is neither in the secrets file nor in the cluster.
pub(crate) fn require_all(change: &ReleaseChange<'_>) -> Result<(), Failure> {
    let credentials = change.credentials;
    let mut missing = change.release.profile.secret_value_names();
    missing.retain(|name| credentials.secrets.values.reveal(name).is_none());
    if missing.is_empty() {
        return Ok(());
    }

    let message = format!(
        "the profile refers to secret values that are neither in {} nor in Secret `{}`: {}",
        credentials.file_name(),
        change.release.names.secret_values,
        Vec::from_iter(missing).join(", ")
    );
    let hint = format!("add them under `values:` in {} (chmod 600)", credentials.file.display());
    Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint))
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
            Verb::WRITE,
            &object,
            format!("replaces the secret values {}", replaced.join(", ")),
        )
        .because("this overwrites secret values")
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

/// Writes an imported release's secret values to the secrets file.
pub(crate) fn write_file(file: &Path, backup: Option<&Path>, values: &SecretValues) -> Step {
    let object = file.file_name().unwrap_or_default().to_string_lossy();
    let names: Vec<&str> = values.reveal_all().map(|(name, _)| name).collect();
    let detail = format!("{} from the chart", units::count(names.len(), "secret value"));

    let mut step = Step::changes(Verb::WRITE, &*object, detail).notes(names);
    if let Some(copy) = backup {
        let keep_copy =
            LocalChange::BackUpSecretsFile { file: file.to_owned(), copy: copy.to_owned() };
        step = step.action(keep_copy);
    }
    step.action(LocalChange::WriteSecretValues(file.to_owned()))
        .done(format!("Moved the secret values to {object}"))
}
