//! Stores the secrets that the cluster really uses in the secrets file and in mqctl's Secret. A lost password is
//! replaced by a new one. Pure.

use std::path::PathBuf;
use std::time::Duration;

use super::retire_secrets::retire;
use super::{Action, Plan, Step, rotate};
use crate::cluster::{ClusterState, PodState};
use crate::credentials::adoption::{Adoption, ChosenSecret};
use crate::credentials::broker_check::Holder;
use crate::credentials::rotation::NewSecretSource;
use crate::plan::credentials_secret::CredentialsSecret;
use crate::profile::Release;
use crate::tools::secret::SecretKind;
use crate::tools::{kubectl, secrets_file};

/// The input of the planner.
pub struct AdoptionInput<'a> {
    pub release: &'a Release,
    pub state: &'a ClusterState,
    pub adopted: &'a Adoption,
    /// The secrets file.
    pub file: &'a PathBuf,
    /// The path for a backup of the secrets file, if the plan replaces secrets in it.
    pub backup: Option<PathBuf>,
    /// The time limit for each wait.
    pub timeout: Duration,
}

impl AdoptionInput<'_> {
    fn new_password(&self) -> bool {
        self.adopted.password == ChosenSecret::New
    }
}

/// Plans an adoption, or the rest of an interrupted one.
pub fn adopt(input: &AdoptionInput<'_>) -> Plan {
    let mut steps: Vec<Step> = retire_superseded(input).into_iter().chain(write_file(input)).collect();
    if input.new_password() {
        steps.extend(new_password(input));
    } else if !input.adopted.to_secret.is_empty() {
        steps.push(write_secret(input));
    }
    Plan {
        summary: "store the credentials of the cluster in the secrets file and in the Secret".to_owned(),
        warnings: warnings(input, &steps),
        no_change_message: "nothing to adopt: secrets file, Secret and brokers have the same credentials".to_owned(),
        next_steps: vec![next_step(input)],
        timeout: input.timeout,
        ..Plan::new("credentials adopt", input.release, input.state, steps)
    }
}

fn retire_superseded(input: &AdoptionInput<'_>) -> Option<Step> {
    let mut old = input.adopted.superseded.clone();
    if input.adopted.next == NewSecretSource::Resumed {
        // The interrupted rotation has recorded the old password, and the Secret may contain the new one already.
        old.retain(|(kind, _)| *kind != SecretKind::Password);
    }
    retire(input.release, input.state, &old)
}

fn next_step(input: &AdoptionInput<'_>) -> String {
    let name = &input.release.profile.name;
    if input.adopted.booted {
        return format!("adopted.     mqctl credentials verify {name}");
    }
    let password = if input.new_password() { " and sets the new password" } else { "" };
    format!("adopted; no broker has booted yet.     mqctl install {name}     starts the brokers{password}")
}

/// Returns warnings about replaced secrets (with their fingerprints), about manual steps, and about what could not be
/// proven.
fn warnings(input: &AdoptionInput<'_>, steps: &[Step]) -> Vec<String> {
    let adopted = input.adopted;
    let name = &input.release.profile.name;
    let mut warnings: Vec<String> = Vec::new();
    for (what, print) in &adopted.superseded {
        if adopted.chosen(*what) != &ChosenSecret::New {
            warnings.push(format!("replaces the {what} {} in the Secret", print.long()));
        }
    }
    for (what, source, print) in &adopted.external_sources {
        warnings.push(format!(
            "mqctl cannot write to {source}: store the {what} {} there yourself (mqctl credentials show {name} --reveal)",
            print.long()
        ));
    }
    if adopted.has_retired_cookie {
        warnings.push(format!(
            "the brokers still run with a retired Erlang cookie; replace it: mqctl credentials rotate {name} --cookie"
        ));
    }
    if !adopted.booted && !steps.is_empty() {
        warnings.push("no broker has booted yet, so mqctl could not test the adopted credentials".to_owned());
    }
    if !steps.is_empty() && input.state.image_tag().is_none() {
        let tag = &input.release.profile.image.tag;
        warnings.push(format!(
            "mqctl does not know which RabbitMQ version wrote the volumes: make sure that it was `image.tag` {tag}"
        ));
    }
    warnings
}

fn source(input: &AdoptionInput<'_>, name: SecretKind) -> String {
    match input.adopted.chosen(name) {
        ChosenSecret::New => "generated".to_owned(),
        ChosenSecret::Known(Holder::Cluster) => "from the Secret".to_owned(),
        ChosenSecret::Known(Holder::Local) => "from the profile".to_owned(),
        ChosenSecret::Known(Holder::Chart(secret)) => format!("from Secret {secret}"),
        ChosenSecret::Known(Holder::Values) => "from the release's values".to_owned(),
        ChosenSecret::Known(Holder::Broker(pod)) => format!("from {pod}"),
    }
}

fn sources(input: &AdoptionInput<'_>, names: &[SecretKind]) -> String {
    let words = |name: &SecretKind| format!("{name} {}", source(input, *name));
    match names {
        [cookie, password] if source(input, *cookie) == source(input, *password) => {
            format!("{cookie} and {password} {}", source(input, *cookie))
        }
        _ => names.iter().map(words).collect::<Vec<_>>().join(", "),
    }
}

fn write_file(input: &AdoptionInput<'_>) -> Option<Step> {
    let names = &input.adopted.write_to_file;
    if names.is_empty() {
        return None;
    }
    let mut detail = sources(input, names);
    if let Some(copy) = input.backup.as_ref().and_then(|copy| copy.file_name()) {
        detail += &format!("; backup: {}", copy.to_string_lossy());
    }
    let file = secrets_file::title(input.file, &input.release.profile.path);
    let mut step = Step::changes(&*file, detail).done(format!("{file} written"));
    if input.adopted.cookie == ChosenSecret::New {
        step = step.action(Action::Generate(SecretKind::ErlangCookie));
    }
    if let Some(copy) = input.backup.clone() {
        step = step.action(Action::BackUpSecretsFile { file: input.file.clone(), copy });
    }
    Some(step.action(Action::ReplaceSecrets { file: input.file.clone(), names: names.clone() }))
}

fn write_secret(input: &AdoptionInput<'_>) -> Step {
    let object = CredentialsSecret::new(input.release, input.state);
    note_boot(input, object.write(sources(input, &input.adopted.to_secret)))
}

/// Adds the action that notes on mqctl's Secret which image has booted on the volumes. A lost Secret has lost this note
/// too, and a ready pod proves the boot.
fn note_boot(input: &AdoptionInput<'_>, step: Step) -> Step {
    let mut ready = input.state.pods.iter().filter(|pod| pod.state == PodState::Ready);
    match ready.find_map(|pod| pod.tag()) {
        Some(tag) if input.state.secret_annotations.booted.is_none() => {
            step.run(kubectl::note_boot(&input.release.target, &input.release.names.secret, tag))
        }
        _ => step,
    }
}

fn new_password(input: &AdoptionInput<'_>) -> Vec<Step> {
    let AdoptionInput { release, state, adopted, timeout, .. } = *input;
    let (file, backup) = (Some(input.file.clone()), input.backup.clone());
    let what = SecretKind::Password;
    let rotation =
        rotate::RotationInput { release, state, what, retires: &[], next: adopted.next, file, backup, timeout };
    if !adopted.booted {
        return rotate::store_pending_password(&rotation);
    }
    let mut steps = rotate::new_password(&rotation);
    let login = steps.pop().map(|login| note_boot(input, login));
    steps.extend(login);
    steps
}
