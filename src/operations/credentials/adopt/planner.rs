//! Stores the secrets that the cluster actually uses in the secrets file and in mqctl's Secret. A
//! lost password is replaced with a new one.

use std::path::{Path, PathBuf};

use super::adoption::{Adoption, ChosenSecret};
use crate::engine::{LocalChange, Plan, Step, Verb, health};
use crate::error::Failure;
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::credentials::broker_check::Holder;
use crate::live::state::PodState;
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::credentials::retire_secrets::retire;
use crate::operations::credentials::rotate;
use crate::operations::credentials::rotate::planner::RotationInput;
use crate::operations::credentials::rotate::rotation::NewSecretSource;
use crate::profile::Release;
use crate::system::secret::SecretKind;
use crate::system::secrets_file;
use crate::text::{Text, mqctl, text};

pub struct AdoptionInput<'a> {
    pub release: &'a Release,
    pub state: &'a Live,
    pub adoption: &'a Adoption,
    /// The secrets file.
    pub file: &'a Path,
    /// The path for a backup of the secrets file, if the plan replaces secrets in it.
    pub backup: Option<PathBuf>,
}

impl AdoptionInput<'_> {
    fn sets_new_password(&self) -> bool {
        self.adoption.password == ChosenSecret::New
    }
}

/// Plans an adoption, or the rest of an interrupted one.
///
/// # Errors
/// A new password is needed, but the probes log in with the old one.
pub fn adopt(input: &AdoptionInput<'_>) -> Result<Plan, Failure> {
    let mut steps = Vec::new();
    steps.extend(retire_superseded(input));
    steps.extend(write_file(input));
    if input.sets_new_password() {
        steps.extend(new_password(input)?);
    } else if !input.adoption.write_to_secret.is_empty() {
        steps.push(write_secret(input));
    }

    let summary = "Adopt the cluster's credentials";
    let no_change = "nothing to adopt: the secrets file, Secret and brokers already match";
    Ok(Plan {
        summary: summary.to_owned(),
        warnings: warnings(input, !steps.is_empty()),
        no_change_message: no_change.into(),
        next_steps: next_steps(input),
        ..Plan::new("credentials adopt", input.release, input.state, steps)
    })
}

fn retire_superseded(input: &AdoptionInput<'_>) -> Option<Step> {
    let mut old = input.adoption.superseded.clone();
    if input.adoption.new_password_source == NewSecretSource::Resumed {
        // The interrupted rotation recorded the old password, and the Secret may already contain
        // the new one.
        old.retain(|(kind, _)| *kind != SecretKind::Password);
    }
    retire(input.release, input.state, &old)
}

fn write_file(input: &AdoptionInput<'_>) -> Option<Step> {
    let kinds = &input.adoption.write_to_file;
    if kinds.is_empty() {
        return None;
    }

    let mut detail = describe_sources(input.adoption, kinds);
    if let Some(copy) = input.backup.as_ref().and_then(|copy| copy.file_name()) {
        detail += &format!("; backup: {}", copy.to_string_lossy());
    }
    let object = secrets_file::title(input.file, &input.release.profile.path);
    let verb = if input.adoption.replaces_in_file { Verb::WRITE } else { Verb::WRITE_NEW };
    let mut step = Step::changes(verb, object, detail);

    let file = input.file.to_owned();
    if input.adoption.cookie == ChosenSecret::New {
        step = step.action(LocalChange::Generate(SecretKind::ErlangCookie));
    }
    if let Some(copy) = input.backup.clone() {
        step = step.action(LocalChange::BackUpSecretsFile { file: file.clone(), copy });
    }
    Some(step.action(LocalChange::ReplaceSecrets { file, names: kinds.clone() }))
}

fn write_secret(input: &AdoptionInput<'_>) -> Step {
    let detail = describe_sources(input.adoption, &input.adoption.write_to_secret);
    record_boot(input, CredentialsSecret::new(input.release, input.state).write(detail))
}

fn new_password(input: &AdoptionInput<'_>) -> Result<Vec<Step>, Failure> {
    let rotation = RotationInput {
        release: input.state.release(),
        state: input.state,
        kind: SecretKind::Password,
        retires: &[],
        source: input.adoption.new_password_source,
        file: Some(input.file.to_owned()),
        backup: input.backup.clone(),
    };
    if !input.adoption.booted {
        return Ok(rotate::planner::store_pending_password(&rotation));
    }

    Ok(rotate::planner::new_password(&rotation)?
        .into_iter()
        .map(|step| if step.is(health::STEP) { record_boot(input, step) } else { step })
        .collect())
}

/// Records on mqctl's Secret which image has booted on the volumes. If the Secret was lost, so was
/// this record, and a ready pod is proof of the boot.
fn record_boot(input: &AdoptionInput<'_>, step: Step) -> Step {
    let mut ready = input.state.pods.iter().filter(|pod| pod.state == PodState::Ready);
    match ready.find_map(|pod| pod.tag()) {
        Some(tag) if input.state.secret_annotations.booted.is_none() => {
            step.run(kubectl::record_boot(&input.release.target, &input.release.names.secret, tag))
        }
        _ => step,
    }
}

fn next_steps(input: &AdoptionInput<'_>) -> Vec<Text> {
    let name = &input.release.profile.name;
    let next = if input.adoption.booted {
        mqctl!["credentials", "show", name].into()
    } else if input.sets_new_password() {
        mqctl!["install", name].comment("starts the brokers and sets the new password")
    } else {
        mqctl!["install", name].comment("starts the brokers")
    };

    vec!["Adopted the credentials.".into(), text!["Next: ", next]]
}

/// Warns about replaced secrets, manual steps, and anything that couldn't be verified.
fn warnings(input: &AdoptionInput<'_>, has_steps: bool) -> Vec<Text> {
    let adoption = input.adoption;
    let name = &input.release.profile.name;
    let mut warnings: Vec<Text> = Vec::new();

    for (kind, _) in &adoption.superseded {
        if *adoption.chosen(*kind) != ChosenSecret::New {
            warnings.push(format!("this replaces the {kind} in the Secret").into());
        }
    }

    for (kind, source) in &adoption.external_sources {
        warnings.push(text![
            format!("mqctl cannot write to {source}, so store the {kind} there yourself"),
            " (",
            mqctl!["credentials", "show", name, "--reveal"],
            ")"
        ]);
    }

    if adoption.has_retired_cookie {
        warnings.push(text![
            "the brokers are still using a retired Erlang cookie; to replace it, run: ",
            mqctl!["credentials", "rotate", name, "--cookie"]
        ]);
    }

    if has_steps && !adoption.booted {
        let warning = "no broker has booted yet, so mqctl could not test the adopted credentials";
        warnings.push(warning.into());
    }

    if has_steps && input.state.image_tag().is_none() {
        let warning = format!(
            "mqctl can't tell which RabbitMQ version wrote the volumes; make sure it matches \
             `image.tag` ({})",
            input.release.profile.image.tag
        );
        warnings.push(warning.into());
    }
    warnings
}

fn describe_sources(adoption: &Adoption, kinds: &[SecretKind]) -> String {
    let source_of = |kind: &SecretKind| describe_source(adoption.chosen(*kind));

    if let [cookie, password] = kinds
        && source_of(cookie) == source_of(password)
    {
        return format!("{cookie} and {password} {}", source_of(cookie));
    }
    kinds.iter().map(|kind| format!("{kind} {}", source_of(kind))).collect::<Vec<_>>().join(", ")
}

fn describe_source(secret: &ChosenSecret) -> String {
    match secret {
        ChosenSecret::New => "generated".to_owned(),
        ChosenSecret::Known(Holder::Cluster) => "from the Secret".to_owned(),
        ChosenSecret::Known(Holder::Local) => "from the profile".to_owned(),
        ChosenSecret::Known(Holder::Chart(secret)) => format!("from Secret {secret}"),
        ChosenSecret::Known(Holder::Values) => "from the release's values".to_owned(),
        ChosenSecret::Known(Holder::Broker(pod)) => format!("from {pod}"),
    }
}
