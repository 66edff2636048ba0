//! The Secret with the brokers' certificate.

use anyhow::Result;

use super::Existence;
use super::observe::fetch_object;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::tools::kubectl::objects::SecretObject;
use crate::tools::process::CommandRunner;

/// Checks that the Secret in `tls.secret` contains a certificate and a key. Otherwise, an upgrade would replace a
/// running broker with a pod that cannot start.
///
/// # Errors
/// The Secret is missing, incomplete or cannot be read.
pub(crate) fn require_certificate(tools: &CommandRunner, release: &Release, namespace: Existence) -> Result<()> {
    let Some(name) = release.profile.tls_secret() else { return Ok(()) };
    let target = &release.target;
    let refusal = |problem: &str| {
        let text = format!("`tls.secret`: Secret `{name}` in namespace `{}` {problem}", target.namespace);
        Failure::before_changes(ExitCode::Mismatch, text)
    };
    let Some(secret) = fetch_object::<SecretObject>(tools, target, format!("secret/{name}"))? else {
        let mut failure = refusal("does not exist");
        if namespace == Existence::Missing {
            failure = failure.hint(target.kubectl(&format!("create namespace {}", target.namespace)));
        }
        let create = target.kubectl(&format!("create secret tls {name} --cert tls.crt --key tls.key"));
        return Err(failure.hint(create).into());
    };
    for key in ["tls.crt", "tls.key"] {
        if secret.data.get(key).is_none_or(String::is_empty) {
            let describe = target.kubectl(&format!("describe secret {name}   # it needs tls.crt and tls.key"));
            return Err(refusal(&format!("has no `{key}`")).hint(describe).into());
        }
    }
    Ok(())
}
