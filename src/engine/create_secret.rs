//! Creates the first Secret of a release. If two mqctl processes start at the same time, the API
//! server accepts the Secret of only one. Both then use the same Erlang cookie and password,
//! whichever of them continues.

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

/// Creates mqctl's Secret, and the namespace if it is missing. If another process has created the
/// Secret meanwhile, it stays as it is, and its values replace the generated ones.
#[derive(Debug)]
pub(crate) struct CreateSecret {
    pub(crate) with_namespace: bool,
    pub(crate) secret: Vec<StdinPart>,
    /// Secrets that are not stored anywhere yet. They are generated and stored in this Secret
    /// first.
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

        // Another process was faster.
        let name = &run.plan.names.secret;
        let existing = observe::secret_in_cluster(&run.context.tools, &run.plan.target, name)?;
        let mut existing = existing.unwrap_or_default();

        for kind in SecretKind::BOTH {
            let own = run.secrets.get(kind).map(Secret::fingerprint);
            match existing.remove(kind) {
                Some(secret) if self.generate.contains(&kind) => run.secrets.insert(kind, secret),
                Some(secret) if Some(secret.fingerprint()) == own => {}
                _ => return Err(created_with_another(name, kind).into()),
            }
        }
        Ok(())
    }
}

fn created_with_another(name: &str, kind: SecretKind) -> Failure {
    let text =
        format!("another mqctl process has just created the Secret `{name}` with another {kind}");
    Failure::new(ErrorKind::Mismatch, text)
        .hint("run the same command again to compare them")
        .code(ErrorCode::CredMismatch)
}
