//! Creates the first Secret of a release. If two mqctl processes start at the same time, the API server accepts the
//! Secret of only one. Both then use the same Erlang cookie and password, whichever of them continues.

use anyhow::Result;

use crate::cluster::observe;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::Execution;
use crate::tools::process::StdinPart;
use crate::tools::secret::{Secret, SecretKind, SecretStore};

/// Generates the secrets in `generate` and creates the Secret. If another mqctl process has created the Secret in the
/// meantime, its values replace the generated ones.
///
/// # Errors
/// Another mqctl process holds the Lease, or the existing Secret does not contain a secret that the profile provides.
pub(super) fn create(
    run: &mut Execution<'_>,
    with_namespace: bool,
    secret: &[StdinPart],
    generate: &[SecretKind],
) -> Result<()> {
    for &name in generate {
        run.secrets.insert(name, Secret::generate()?);
    }
    if run.lock.create(with_namespace, secret, run.secrets)? {
        return Ok(());
    }
    let existing = observe::secret_in_cluster(&run.context.tools, &run.plan.target, &run.plan.names.secret)?;
    adopt(run, existing.unwrap_or_default(), generate)
}

fn adopt(run: &mut Execution<'_>, mut existing: SecretStore, generated: &[SecretKind]) -> Result<()> {
    for name in SecretKind::BOTH {
        let own = run.secrets.get(name).map(Secret::fingerprint);
        match existing.remove(name) {
            Some(secret) if generated.contains(&name) => run.secrets.insert(name, secret),
            Some(secret) if Some(secret.fingerprint()) == own => {}
            _ => {
                let text = format!(
                    "another mqctl process has just created the Secret `{}` with another {name}",
                    run.plan.names.secret
                );
                let failure = Failure::new(ExitCode::Mismatch, text).code(ErrorCode::CredMismatch);
                return Err(failure.hint("run the same command again to compare them").into());
            }
        }
    }
    Ok(())
}
