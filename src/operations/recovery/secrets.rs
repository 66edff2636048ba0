//! Restores missing Secrets that pods cannot start without.

use super::Recovery;
use crate::engine::{Step, Verb, kept_secrets};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::target::Target;
use crate::live::references;
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::system::process::StdinPart;
use crate::text::text;

impl Recovery<'_> {
    /// Pods that refer to a missing Secret can't start, so every strategy needs this step.
    ///
    /// # Errors
    /// The pods need more from a missing Secret than the release's credentials.
    pub(super) fn restore_secrets(&self) -> Result<Option<Step>, Failure> {
        let missing = self.input.missing_secrets;
        if missing.is_empty() {
            return Ok(None);
        }
        if let Some(secret) = missing.iter().find(|secret| !self.knows_keys_of(secret)) {
            return Err(unknown_secret(self.target, secret));
        }

        let object = format!("Secret {}", missing.join(", "));
        let mut step = Step::changes(Verb::RESTORE, object, "required for the pods to start");
        for secret in missing {
            step = step.run(kubectl::apply(
                self.target,
                &[Kind::Secret.named(secret)],
                self.secret_named(secret),
            ));
        }
        if let Some(note) = self.record_restored_secrets() {
            step.actions.extend(note.actions);
        }
        Ok(Some(step))
    }

    /// Records the chart's restored Secrets as kept, so that a rotation and a purge find them.
    fn record_restored_secrets(&self) -> Option<Step> {
        let missing = self.input.missing_secrets;
        let annotations = &self.state.secret_annotations;

        let mut chart_secrets = missing.to_vec();
        chart_secrets.retain(|secret| *secret != self.names.secret);
        let own_will_exist = annotations.exists || missing.contains(&self.names.secret);
        if chart_secrets.is_empty() || !own_will_exist {
            return None;
        }

        kept_secrets::keep(&chart_secrets, self.target)
    }

    fn knows_keys_of(&self, secret: &str) -> bool {
        if self.profile.unmanaged().is_some() {
            return false;
        }
        secret == self.names.secret
            || references::needs_only_credentials(self.profile, self.pod_spec(), secret)
    }

    /// The manifest for a copy of mqctl's own Secret under this name.
    fn secret_named(&self, secret: &str) -> Vec<StdinPart> {
        let mut release = self.input.release.clone();
        secret.clone_into(&mut release.names.secret);
        CredentialsSecret::new(&release, self.state).manifest()
    }
}

fn unknown_secret(target: &Target, secret: &str) -> Failure {
    let message = format!(
        "the pods need Secret `{secret}`, but it does not exist and mqctl does not know its \
         contents"
    );
    let create = target.kubectl(&["create", "secret", "generic", secret, "--from-file=KEY=FILE"]);
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(text!["create it, then run the same command again: ", create])
}
