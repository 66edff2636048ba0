//! Adds to a rotation of the password what else depends on it: other Secrets, and the values of the chart. Pure.

use serde_json::json;

use crate::cluster::COPIES_ANNOTATION;
use crate::credentials::copies::PasswordCopy;
use crate::plan::{Action, Condition, Plan, Step};
use crate::profile::Release;
use crate::tools::kubectl;
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::secret::{SecretKind, SecretStore};

/// The places that have the password, besides the secrets file, mqctl's Secret and the brokers.
pub(crate) struct Dependents {
    pub(crate) copies: Vec<PasswordCopy>,
    /// The Helm upgrade that renders the new password, if the values of the profile refer to it.
    pub(crate) upgrade: Option<CommandSpec>,
}

impl Dependents {
    /// Adds the steps and the warnings. The steps come before mqctl's Secret drops the old password, so that a run
    /// after an interruption repeats them. `secrets` gets the new contents of the copies.
    pub(crate) fn add_to(self, plan: &mut Plan, release: &Release, secrets: &mut SecretStore) {
        plan.warnings.extend(literal_values_warning(secrets));

        let mut steps = Vec::from_iter(self.upgrade.clone().map(render_again));
        let mut noted = Vec::new();
        for copy in &self.copies {
            let content = copy.with_reference(secrets.get(SecretKind::Password));
            match content.filter(|_| is_own(copy, release)) {
                Some(content) => steps.push(update(copy, release, &secrets.values.add(&copy.id(), &content))),
                None if copy.is_from_chart && self.upgrade.is_some() => continue,
                None if secrets.get(SecretKind::NextPassword).is_some_and(|next| copy.has(next)) => {}
                None => {
                    plan.warnings.push(format!(
                        "Secret `{}` keeps an old password in `{}`: applications that read it can no longer log in",
                        copy.secret, copy.key
                    ));
                    let command = copy.is_plain().then(|| copy.update_command(release));
                    plan.next_steps.extend(command.map(|command| format!("update Secret {}: {command}", copy.secret)));
                }
            }
            noted.push(copy.id());
        }

        let activates = |step: &Step| step.actions.iter().any(|one| matches!(one, Action::ActivateNextSecret { .. }));
        let Some(activation) = plan.steps.iter().position(activates) else { return };
        let later = plan.steps.split_off(activation + 1);
        plan.steps.extend(steps.into_iter().chain(later));
        if !noted.is_empty() {
            let note =
                kubectl::annotate_secret(&release.target, &release.names.secret, COPIES_ANNOTATION, &noted.join(","));
            // The first write creates mqctl's Secret if it is missing.
            let title = format!("Secret {}", release.names.secret);
            if let Some(write) = plan.steps.iter_mut().find(|step| step.title == title) {
                write.actions.push(Action::Run(note));
            }
        }
    }
}

/// Returns whether the chart or the operator has made the Secret for the first user. mqctl writes to no other Secret:
/// another release, or a program that syncs secrets, may depend on its content.
fn is_own(copy: &PasswordCopy, release: &Release) -> bool {
    (copy.is_from_chart && copy.secret == release.names.stateful_set)
        || (release.target.has_operator && copy.secret == format!("{}-default-user", release.name()))
}

fn update(copy: &PasswordCopy, release: &Release, content: &str) -> Step {
    let patch = StdinPart::JsonWithReferences(json!({"stringData": {&copy.key: content}}).to_string());
    Step::changes(format!("Secret {}", copy.secret), format!("`{}` gets the new password, for applications", copy.key))
        .run(kubectl::patch_secret(&release.target, &copy.secret, patch))
        .done(format!("Secret {} has the new password in `{}`", copy.secret, copy.key))
}

fn render_again(upgrade: CommandSpec) -> Step {
    Step::changes("helm upgrade", "the chart's objects get the new password; the chart may restart the pods")
        .run(upgrade)
        .wait(Condition::AllReady)
        .done("the chart's objects have the new password")
}

/// Names the secret values that contain the password itself. mqctl cannot tell whose password it is there.
fn literal_values_warning(secrets: &SecretStore) -> Option<String> {
    let old = secrets.get(SecretKind::Password)?;
    let with_password = secrets.values.reveal_all().filter(|(_, text)| text.contains(old.reveal()));
    let names = with_password.map(|(name, _)| name).collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then(|| {
        format!("these secret values keep the old password, and a broker that imports them may restore it: {names}")
    })
}
