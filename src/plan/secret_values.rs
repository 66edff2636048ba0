//! Stores the secret values that a profile refers to. Their Secret is not part of the release, so they survive
//! `mqctl delete`, and a checkout without the secrets file finds them there. Pure.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::{Action, Step};
use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::ReleaseChange;
use crate::profile::Release;
use crate::tools::kubectl;
use crate::tools::process::StdinPart;
use crate::tools::secret::references::SecretValues;

/// Refuses a change if a secret value is neither in the secrets file nor in the cluster.
pub(crate) fn require_all(change: &ReleaseChange<'_>) -> Result<(), Failure> {
    let (Release { profile, names, .. }, found) = (change.release, change.credentials);
    let mut missing = profile.secret_value_names();
    missing.retain(|name| found.secrets.values.reveal(name).is_none());
    if missing.is_empty() {
        return Ok(());
    }

    let text = format!(
        "the profile refers to secret values that are neither in {} nor in Secret `{}`: {}",
        found.file_name(),
        names.secret_values,
        Vec::from_iter(missing).join(", ")
    );
    let hint = format!("write them under `values:` in {} (chmod 600)", found.file.display());
    Err(Failure::before_changes(ExitCode::InvalidProfile, text).hint(hint))
}

/// Returns the step that writes the Secret, unless it has all these values. A value that the step replaces may be the
/// only copy, and the secrets file may be the outdated one of the two.
pub(super) fn write_secret(release: &Release, state: &ClusterState, values: &SecretValues) -> Option<Step> {
    if release.profile.secret_value_names().is_empty() || state.secret_values.contains_all(values) {
        return None;
    }

    let title = format!("Secret {}", release.names.secret_values);
    let step = match values.conflicts_with(&state.secret_values).as_slice() {
        [] => Step::changes(&title, "secret values of the chart; `mqctl delete` keeps them"),
        replaced => Step::destroys(&title, format!("replaces the secret values {}", replaced.join(", "))),
    };

    let mut all = values.clone();
    all.add_missing(&state.secret_values);
    let encode = |(name, text): (&str, &str)| (name.to_owned(), Value::from(STANDARD.encode(text)));
    let manifest = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "Opaque",
        "metadata": {"name": release.names.secret_values, "labels": release.target.own_labels()},
        "data": all.reveal_all().map(encode).collect::<Map<_, _>>(),
    });
    let call = kubectl::apply(&release.target, vec![StdinPart::hidden(&title, manifest.to_string())]);
    Some(step.run(call).done(format!("{title} written")))
}

/// Returns the step that writes the secret values of an imported release to the secrets file.
pub(super) fn write_file(file: &Path, backup: Option<&Path>, values: &SecretValues) -> Step {
    let title = file.file_name().unwrap_or_default().to_string_lossy();
    let names: Vec<String> = values.reveal_all().map(|(name, _)| name.to_owned()).collect();

    let mut step = Step::changes(&*title, format!("{} of the chart", super::count(names.len(), "secret value")));
    if let Some(copy) = backup {
        step = step.action(Action::BackUpSecretsFile { file: file.to_owned(), copy: copy.to_owned() });
    }
    step.action(Action::WriteSecretValues(file.to_owned())).notes(names).done(format!("secret values moved to {title}"))
}
