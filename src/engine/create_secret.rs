//! Creates a release's first Secret. If two mqctl processes race, the API server accepts only one
//! of their Secrets, so the Erlang cookie and password are the same whichever process continues.

use anyhow::Result;

use super::execution::Execution;
use super::{StepId, Task};
use crate::chart::ResourceNames;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::observe;
use crate::system::process::StdinPart;
use crate::system::secret::{Secret, SecretKind};

pub(crate) const STEP: StepId = StepId("create the Secret");

/// Creates mqctl's Secret, and the namespace if it's missing. If another process created the Secret
/// in the meantime, it's left alone and its values replace the generated ones.
#[derive(Debug)]
pub(crate) struct CreateSecret {
    pub(crate) with_namespace: bool,
    pub(crate) secret: Vec<StdinPart>,
    /// Secrets that don't exist yet. This Secret is the first place they're stored.
    pub(crate) generate: Vec<SecretKind>,
}

impl Task for CreateSecret {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![kubectl::create(target, Kind::Secret, Vec::new())]
    }

    /// # Errors
    /// Another mqctl process holds the Lease, or the existing Secret does not contain a secret that
    /// the profile provides.
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        for &kind in &self.generate {
            run.secrets.insert(kind, Secret::generate()?);
        }
        let is_created = run.lock.create(self.with_namespace, &self.secret, run.secrets)?;
        if is_created {
            return Ok(());
        }

        // Another process got there first.
        let name = &run.plan.names.secret;
        let existing = observe::secret_in_cluster(&run.context.tools, &run.plan.target, name)?;
        let mut existing = existing.unwrap_or_default();

        for kind in SecretKind::BOTH {
            let own = run.secrets.get(kind).map(Secret::fingerprint);
            match existing.remove(kind) {
                Some(secret) if self.generate.contains(&kind) => run.secrets.insert(kind, secret),
                Some(secret) if Some(secret.fingerprint()) == own => {}
                _ => return Err(secret_mismatch(name, kind).into()),
            }
        }
        Ok(())
    }
}

fn secret_mismatch(name: &str, kind: SecretKind) -> Failure {
    let text =
        format!("another mqctl process just created the Secret `{name}` with a different {kind}");
    Failure::new(ErrorKind::Mismatch, text)
        .hint("run the same command again to compare them")
        .code(ErrorCode::CredMismatch)
}
