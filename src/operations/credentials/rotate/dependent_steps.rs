//! Extends a password rotation to other Secrets and chart values that depend on the password.

use serde_json::json;

use super::planner::ACTIVATE_STEP;
use crate::engine::regression::Intended;
use crate::engine::{Action, Condition, Deploy, Plan, Step, Verb};
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::state::COPIES_ANNOTATION;
use crate::operations::brokers::guards;
use crate::operations::brokers::rollout::{self, Direction, Rollout};
use crate::operations::credentials::copies::{Maintainer, PasswordCopy};
use crate::operations::credentials::credentials_secret;
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{Text, text};

/// Where the password is stored besides the secrets file, mqctl's Secret and the brokers.
pub(crate) struct Dependents {
    pub(crate) copies: Vec<PasswordCopy>,
    /// The Helm upgrade that renders the new password, if the profile's values refer to it.
    pub(crate) upgrade: Option<Deploy>,
}

impl Dependents {
    /// Adds the steps and warnings. The steps run before the old password is dropped from mqctl's
    /// Secret, so that a resumed run repeats them. The copies' new contents are added to `secrets`.
    pub(crate) fn add_to(self, plan: &mut Plan, live: &Live, secrets: &mut SecretStore) {
        let release = live.release();
        plan.warnings.extend(literal_values_warning(secrets));

        let mut steps = Vec::from_iter(self.upgrade.clone().map(|it| render_again(live, it)));
        let mut ids = Vec::new();
        for copy in &self.copies {
            if copy.maintainer == Maintainer::Mqctl
                && let Some(content) = copy.with_reference(secrets.get(SecretKind::Password))
            {
                steps.push(update(copy, release, &secrets.values.add(&copy.id(), &content)));
            } else if copy.maintainer == Maintainer::Helm && self.upgrade.is_some() {
                // Helm will re-render this Secret.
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

fn update(copy: &PasswordCopy, release: &Release, content: &str) -> Step {
    let PasswordCopy { secret, key, .. } = copy;
    let patch = StdinPart::JsonWithReferences(json!({"stringData": {key: content}}).to_string());

    let detail = format!("puts the new password in `{key}` for applications");
    Step::changes(Verb::UPDATE, format!("Secret {secret}"), detail)
        .run(kubectl::patch_secret(&release.target, secret, patch).or_of_chart())
        .done(format!("Updated `{key}` in Secret {secret}"))
}

fn warn_of_old_password(plan: &mut Plan, copy: &PasswordCopy, release: &Release) {
    let PasswordCopy { secret, key, .. } = copy;
    let warning = format!(
        "Secret `{secret}` will still have an old password in `{key}`, so applications that \
         read it won't be able to log in"
    );
    plan.warnings.push(warning.into());

    let advice = match copy.maintainer {
        Maintainer::Controller => "another controller manages it, so change its source".into(),
        Maintainer::Nobody => "it's immutable, so recreate it with the new password".into(),
        _ if copy.can_be_patched() => copy.update_command(release),
        _ => return,
    };
    plan.next_steps.push(text!["Update Secret ", secret, ": ", advice]);
}

fn render_again(live: &Live, upgrade: Deploy) -> Step {
    let pods = &live.names().pods;
    let keeps_pause = live.stateful_set_spec().is_some_and(|it| it.update_strategy.is_default());
    let is_paced = live.is_rollout_paused() || (keeps_pause && !rollout::has_other_owner(live));
    let rollout = Rollout {
        release: live.release().clone(),
        is_paced,
        announced: if is_paced { pods.clone() } else { Vec::new() },
        was_degraded: false,
        direction: Direction::Forward,
    };

    let detail = "renders the chart with the new password; may restart the pods";
    let mut step = Step::changes(Verb::UPGRADE, "the Helm release", detail);
    step = rollout.measure(guards::announce_lost_data(live, step), Intended::default());
    step = rollout.pause(step).deploy(if is_paced { upgrade } else { upgrade.restarting(pods) });
    rollout.replace_pods(live, step).wait(Condition::AllReady)
}

/// Lists the secret values that contain the literal password. They aren't updated, because mqctl
/// can't tell which user it belongs to there.
fn literal_values_warning(secrets: &SecretStore) -> Option<Text> {
    let old = secrets.get(SecretKind::Password)?;
    let with_password = secrets.values.reveal_all().filter(|(_, text)| text.contains(old.reveal()));
    let names = with_password.map(|(name, _)| name).collect::<Vec<_>>().join(", ");
    if names.is_empty() {
        return None;
    }

    let warning = format!(
        "these secret values will still contain the old password, and a broker that imports \
         them may restore it: {names}"
    );
    Some(warning.into())
}
