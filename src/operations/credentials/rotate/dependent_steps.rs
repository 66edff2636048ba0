//! Adds to a rotation of the password what else depends on it: other Secrets, and the values of the
//! chart.

use serde_json::json;

use super::planner::ACTIVATE_STEP;
use crate::engine::{Action, Condition, Plan, Step};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::live::Live;
use crate::live::state::COPIES_ANNOTATION;
use crate::operations::brokers::roll;
use crate::operations::credentials::copies::PasswordCopy;
use crate::operations::credentials::credentials_secret;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{Text, text};

/// The places that have the password, besides the secrets file, mqctl's Secret and the brokers.
pub(crate) struct Dependents {
    pub(crate) copies: Vec<PasswordCopy>,
    /// The Helm upgrade that renders the new password, if the values of the profile refer to it.
    pub(crate) upgrade: Option<Op>,
}

impl Dependents {
    /// Adds the steps and the warnings. The steps come before mqctl's Secret drops the old
    /// password, so that a run after an interruption repeats them. `secrets` gets the new contents
    /// of the copies.
    pub(crate) fn add_to(self, plan: &mut Plan, live: &Live, secrets: &mut SecretStore) {
        let release = live.release();
        plan.warnings.extend(literal_values_warning(secrets));

        let mut steps = Vec::from_iter(self.upgrade.clone().map(|op| render_again(live, op)));
        let mut ids = Vec::new();
        for copy in &self.copies {
            if is_own(copy, release)
                && let Some(content) = copy.with_reference(secrets.get(SecretKind::Password))
            {
                steps.push(update(copy, release, &secrets.values.add(&copy.id(), &content)));
            } else if copy.is_from_chart && self.upgrade.is_some() {
                // Helm renders this Secret again.
                continue;
            } else if !secrets.get(SecretKind::NextPassword).is_some_and(|next| copy.has(next)) {
                warn_of_old_password(plan, copy, release);
            }
            ids.push(copy.id());
        }

        let Some(activation) = plan.steps.iter().position(|step| step.is(ACTIVATE_STEP)) else {
            return;
        };
        let after_activation = activation + 1;
        plan.steps.splice(after_activation..after_activation, steps);

        // The first write creates mqctl's Secret if it is missing.
        let first_write =
            plan.steps.iter_mut().find(|step| step.is(credentials_secret::WRITE_STEP));
        if !ids.is_empty()
            && let Some(write) = first_write
        {
            write.actions.push(Action::Do(kubectl::annotate_secret(
                &release.target,
                &release.names.secret,
                COPIES_ANNOTATION,
                &ids.join(","),
            )));
        }
    }
}

/// Returns whether the chart or the operator has made the Secret for the first user. mqctl writes
/// to no other Secret: another release, or a program that syncs secrets, may depend on its content.
fn is_own(copy: &PasswordCopy, release: &Release) -> bool {
    (copy.is_from_chart && copy.secret == release.names.stateful_set)
        || (release.target.has_operator
            && copy.secret == format!("{}-default-user", release.name()))
}

fn update(copy: &PasswordCopy, release: &Release, content: &str) -> Step {
    let PasswordCopy { secret, key, .. } = copy;
    let patch = StdinPart::JsonWithReferences(json!({"stringData": {key: content}}).to_string());

    let detail = format!("`{key}` gets the new password, for applications");
    Step::changes(format!("Secret {secret}"), detail)
        .run(kubectl::patch_secret(&release.target, secret, patch).or_of_chart())
        .done(format!("Secret {secret} has the new password in `{key}`"))
}

fn warn_of_old_password(plan: &mut Plan, copy: &PasswordCopy, release: &Release) {
    let PasswordCopy { secret, key, .. } = copy;
    let warning = format!(
        "Secret `{secret}` keeps an old password in `{key}`: applications that read it can no \
         longer log in"
    );
    plan.warnings.push(warning.into());

    if copy.is_plain() {
        plan.next_steps.push(text!["update Secret ", secret, ": ", copy.update_command(release)]);
    }
}

fn render_again(live: &Live, upgrade: Op) -> Step {
    let detail = "the chart's objects get the new password; the chart may restart the pods";
    roll::by_controller(live, Step::changes("helm upgrade", detail))
        .run(upgrade.stopping(&live.names().pods))
        .wait(Condition::AllReady)
        .done("the chart's objects have the new password")
}

/// Names the secret values that contain the password itself. mqctl cannot tell whose password it is
/// there.
fn literal_values_warning(secrets: &SecretStore) -> Option<Text> {
    let old = secrets.get(SecretKind::Password)?;
    let with_password = secrets.values.reveal_all().filter(|(_, text)| text.contains(old.reveal()));
    let names = with_password.map(|(name, _)| name).collect::<Vec<_>>().join(", ");
    if names.is_empty() {
        return None;
    }

    let warning = format!(
        "these secret values keep the old password, and a broker that imports them may restore \
         it: {names}"
    );
    Some(warning.into())
}
