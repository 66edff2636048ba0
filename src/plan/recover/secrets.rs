//! Restores missing Secrets that pods cannot start without. Also keeps Helm from deleting Secrets that pods still refer
//! to when a recovery creates a revision. Pure.

use super::Recovery;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::credentials_secret::CredentialsSecret;
use crate::plan::{Action, Step, replaced_secrets};
use crate::tools::secret::KEYS;
use crate::tools::target::Target;
use crate::tools::{kubectl, process};

impl Recovery<'_> {
    /// Returns the step that restores missing Secrets. Pods that refer to a missing Secret cannot start, whatever the
    /// strategy.
    ///
    /// # Errors
    /// The pods need other keys from a missing Secret than those of the release's credentials.
    pub(super) fn restored_secrets(&self) -> Result<Option<Step>, Failure> {
        let (target, missing) = (self.target, self.input.missing_secrets);
        if let Some(secret) = missing.iter().find(|secret| !self.knows_keys_of(secret)) {
            return Err(unknown_secret(target, secret));
        }
        if missing.is_empty() {
            return Ok(None);
        }
        let title = format!("Secret {}", missing.join(", "));
        let step = Step::changes(format!("restore {title}"), "pods cannot start without it");
        let apply = |secret: &String| Action::Run(kubectl::apply(target, self.secret_named(secret)));
        let mut step = missing.iter().map(apply).fold(step, Step::action).done(format!("{title} restored"));
        step.actions.extend(self.noted_outgoing());
        Ok(Some(step))
    }

    /// Returns the action that notes the restored Secrets of the chart. The next upgrade replaces them by mqctl's own
    /// Secret, and then deletes them. A chart that takes the credentials as values keeps its Secret, so there is
    /// nothing to note.
    fn noted_outgoing(&self) -> Option<Action> {
        let (own, missing) = (&self.names.secret, self.input.missing_secrets);
        let others: Vec<String> = missing.iter().filter(|secret| *secret != own).cloned().collect();
        let own_exists = self.input.state.secret_annotations.exists || missing.contains(own);
        let replaced = own_exists && self.input.release.profile.chart.plain_secrets().is_empty();
        (replaced && !others.is_empty()).then(|| {
            let all = [self.input.state.secret_annotations.outgoing.clone(), others].concat();
            Action::Run(replaced_secrets::note(&all, self.input.release))
        })
    }

    fn knows_keys_of(&self, secret: &str) -> bool {
        let own = self.input.release.profile.secret_keys();
        let known = |key: &&str| KEYS.iter().any(|(one, _)| one == key) || own.iter().any(|(one, _)| one == key);
        let keys = self.pod_spec.required_keys(secret).unwrap_or_default();
        *secret == *self.names.secret || (!keys.is_empty() && keys.iter().all(known))
    }

    /// Returns the manifest of a Secret with this name and the content of mqctl's own.
    fn secret_named(&self, secret: &str) -> Vec<process::StdinPart> {
        let mut release = self.input.release.clone();
        secret.clone_into(&mut release.names.secret);
        CredentialsSecret::new(&release, self.input.state).manifest()
    }

    /// Returns the step that keeps Helm from deleting Secrets. It comes before the first revision.
    pub(super) fn kept_secrets(&self) -> Option<Step> {
        replaced_secrets::keep_these(self.input.outgoing, self.input.release)
    }

    /// Returns the step that deletes replaced Secrets. It comes after the last revision, when every pod has been
    /// replaced.
    pub(super) fn deleted_secrets(&self) -> Option<Step> {
        let all = [self.input.state.secret_annotations.outgoing.as_slice(), self.input.outgoing].concat();
        self.uses_chart_value().then(|| replaced_secrets::delete_secrets(all, self.input.release)).flatten()
    }
}

fn unknown_secret(target: &Target, secret: &str) -> Failure {
    let text = format!("pods need Secret `{secret}`, which does not exist, and mqctl does not know its content");
    Failure::before_changes(ExitCode::Mismatch, text).hint(format!(
        "create it, then run the same command again: {}",
        target.kubectl(&["create", "secret", "generic", secret, "--from-file=KEY=FILE"])
    ))
}
